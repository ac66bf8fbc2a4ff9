package protocol

import "github.com/dfs-go/dfs-go/internal/dfs"

// IdentityReply answers GET /identity: which process answers, and which levels it supports. To verify an address that
// a daemon has announced, the leader dials that address and compares this reply with the announcement.
type IdentityReply struct {
	ID          dfs.NodeID    `json:"id"`
	Role        dfs.Role      `json:"role"`
	ClusterID   dfs.ClusterID `json:"cluster_id"` // "" while it belongs to none
	Generation  uint64        `json:"generation"`
	Term        uint64        `json:"term,omitempty"` // of the newest leader that a DataNode has accepted
	Instance    string        `json:"instance"`       // a random ID, made with the daemon's directory
	Incarnation uint64        `json:"incarnation"`    // counts the starts from that directory
	Nonce       uint64        `json:"nonce,string"`   // tells apart processes that run from copies of one directory
	Version     string        `json:"version"`
	MinLevel    uint64        `json:"min_level"` // the levels that it reads and writes
	MaxLevel    uint64        `json:"max_level"`
	Time        int64         `json:"time_ms"` // its wall clock, Unix milliseconds
}

// ReachRequest is the body of POST /reach: dial URL and see whether the daemon
// that is meant answers there. An empty Instance, and a Nonce of 0, match any.
type ReachRequest struct {
	ID       dfs.NodeID `json:"id" dfs:"required"`
	Role     dfs.Role   `json:"role" dfs:"required"`
	Instance string     `json:"instance,omitempty"`
	Nonce    uint64     `json:"nonce,omitempty,string"`
	URL      string     `json:"url,omitempty"`
	RaftAddr string     `json:"raft_addr,omitempty"` // of a NameNode, to be dialled besides
}

// ReachReply answers POST /reach. It never repeats the response of the dialled address, so that nobody can use the
// route to probe a network.
type ReachReply struct {
	Reached bool   `json:"reached"`
	Problem string `json:"problem,omitempty"` // one of the Reach constants, when not reached
}

// What may stand in the way of reaching a daemon.
const (
	ReachNobody  = "nobody_answers"
	ReachAnother = "another_answers"
	ReachTimeout = "no_answer_in_time"
)

// ReaddressRequest is the body of POST /cluster/readdress: an operator says
// where a NameNode or DataNode is now. RaftAddr is empty for a DataNode.
type ReaddressRequest struct {
	ID       dfs.NodeID `json:"id" dfs:"required"`
	RaftAddr string     `json:"raft_addr,omitempty"`
	URL      string     `json:"url" dfs:"required"`
}

// ForgetRequest is the body of POST /nodes/forget. A DataNode whose replicas are still needed is forgotten only if
// Lose is exactly the number of chunks that would be lost.
type ForgetRequest struct {
	ID   dfs.NodeID `json:"id" dfs:"required"`
	Lose *int64     `json:"lose,omitempty"`
}

// UpgradeReply answers GET /cluster/upgrade, and POST, which raises the level
// as far as all members allow.
type UpgradeReply struct {
	Level      uint64          `json:"level"`       // of the state
	Next       uint64          `json:"next"`        // the level that all members support; Level if none is higher
	Obstacle   string          `json:"obstacle"`    // what keeps Level below the leader's own level; "" if nothing does
	FinalizeIn int64           `json:"finalize_ms"` // until the leader raises Level by itself; -1 if it will not
	Members    []UpgradeMember `json:"members"`
	DataNodes  []UpgradeMember `json:"datanodes"`
}

// UpgradeMember is a daemon and what it supports.
type UpgradeMember struct {
	ID       dfs.NodeID `json:"id"`
	Version  string     `json:"version"` // "" for an old release that does not report it
	MinLevel uint64     `json:"min_level"`
	MaxLevel uint64     `json:"max_level"`
	Problem  string     `json:"problem,omitempty"` // why it could not be asked
}
