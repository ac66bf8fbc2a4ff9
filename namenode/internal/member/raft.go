package member

import (
	"context"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Raft is the Raft group, as a *cluster.Group offers it; package cluster documents each method in full. Tests put a
// group without a log and without a network in its place.
type Raft interface {
	// Apply puts an entry into the log and returns the result of the state machine.
	Apply(ctx context.Context, entry []byte) (any, error)
	// ReadIndex returns nil when the state holds everything that any leader had acknowledged before.
	ReadIndex(ctx context.Context) error
	// CheckSpace returns nil while the disk has space for more log, else the rejection of a request.
	CheckSpace() error
	// StateLimit returns the memory that a majority of the voters has for the state, and the voters that set the limit.
	StateLimit() (bytes int64, setBy []string)
	CommitIndex() uint64
	LastCommitted() cluster.EntryID
	Lacks(cluster.EntryID) bool // this node's log ends before the entry, or has another in its place

	// The leadership.
	Leader() (id dfs.NodeID, raftAddr string, known bool)
	Term() uint64
	LeaderTerm() uint64 // the term in which this node leads; 0 if it does not
	Transfer(ctx context.Context, to dfs.NodeID) error
	Yield(ctx context.Context) error // transfers the leadership to any voter that responds
	HandsOver() bool                 // this leader is about to transfer the leadership to a better voter
	WasHandedOver(term uint64) bool  // this node got the leadership of that term by a transfer

	// The members.
	RaftAddr() string
	Founded() bool // this process has bootstrapped the group
	Members() ([]cluster.Member, error)
	MemberInfos(ctx context.Context) ([]cluster.MemberInfo, error)
	MembersChanged() <-chan struct{}
	Progress() []cluster.Progress
	Probe(ctx context.Context, raftAddr string) (cluster.PeerInfo, error)
	CheckPeers()                    // closes the connections to peers that are no longer trusted
	RetryLinks(ctx context.Context) // probes the members that this node does not reach

	// Changes of the members. CheckSeat verifies that a process may act as a member; with TakeSeat it may even
	// displace a live process. Steady calls do while the members cannot change.
	CheckSeat(ctx context.Context, id dfs.NodeID, instance string, incarnation cluster.Incarnation, raftAddr string) error
	TakeSeat(ctx context.Context, id dfs.NodeID, instance string, incarnation cluster.Incarnation, raftAddr string) error
	Join(ctx context.Context, id dfs.NodeID, raftAddr string) error
	UpdateAddress(ctx context.Context, id dfs.NodeID, raftAddr string) error
	Remove(ctx context.Context, id dfs.NodeID) error
	Steady(ctx context.Context, do func() error) error
}
