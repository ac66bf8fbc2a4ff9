package raftport

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// View is how a port reads the state of the member that it belongs to. The functions are called at greetings or
// for each message, from several goroutines, and must be quick.
type View struct {
	ID         dfs.NodeID                                // of this node
	Floor      uint64                                    // the feature level that another member must support
	Self       func() member.Info                        // what this node says of itself
	Members    func() []raft.Server                      // the latest configuration, this node included; empty while none is known
	Term       func() uint64                             // of this node
	TermLed    func() uint64                             // the term in which this node leads, 0 when it does not
	Leader     func() dfs.NodeID                         // "" when none is known
	Committed  func() uint64                             // index of the last entry that is known to be committed
	Last       func() uint64                             // index of the last entry
	EntryTerm  func(index uint64) (term uint64, ok bool) // of an entry of the log
	Checksum   func(index, term uint64) uint32           // of that entry's content; 0 when it is not known
	Known      func(id dfs.NodeID) (member.Known, bool)  // what the replicated state says of a member
	CheckEntry func(data []byte) error                   // whether the state machine can read a command

	// These six may be nil.
	Proven       func() uint64 // like Committed, but includes commits known from before a restart
	Contradicted func(error)   // called when the present leader contradicts a committed entry
	Preserved    func() bool   // whether the log must stay as it is, so that all messages are refused
	NewLeader    func()        // called before the first message of a new leader or term is passed to raft
	DoubtsLeader func() bool   // whether the leader's log may have been rolled back, and is still to be compared

	Connected func(member.Info) // called with a member's greeting when this node has dialled it for raft

	// AwaitDurable alone may wait: until the entries up to index are durable on this node.
	// It is nil for a log that stores synchronously.
	AwaitDurable func(ctx context.Context, index uint64) error
}

// noView returns the View of a node without a log, a term or members.
func noView() *View {
	return &View{
		Self:       func() member.Info { return member.Info{} },
		Members:    func() []raft.Server { return nil },
		Term:       func() uint64 { return 0 },
		TermLed:    func() uint64 { return 0 },
		Leader:     func() dfs.NodeID { return "" },
		Committed:  func() uint64 { return 0 },
		Last:       func() uint64 { return 0 },
		EntryTerm:  func(uint64) (uint64, bool) { return 0, false },
		Checksum:   func(uint64, uint64) uint32 { return 0 },
		Known:      func(dfs.NodeID) (member.Known, bool) { return member.Known{}, false },
		CheckEntry: func([]byte) error { return nil },
	}
}

func (v *View) preserved() bool { return v.Preserved != nil && v.Preserved() }

// memberAt tells which member should be at addr; "" when that is not known.
func (v *View) memberAt(addr string) dfs.NodeID {
	for _, s := range v.Members() {
		if string(s.Address) == addr {
			return dfs.NodeID(s.ID)
		}
	}
	return ""
}

// AddressOf returns the configured address of another member. It returns "" for this node and for a non-member.
func (v *View) AddressOf(id dfs.NodeID) string {
	if id == v.ID {
		return ""
	}
	for _, s := range v.Members() {
		if dfs.NodeID(s.ID) == id {
			return string(s.Address)
		}
	}
	return ""
}

// hasMember tells whether the latest configuration has id. known is false while this node has no configuration
// yet, and so cannot tell members from other nodes.
func (v *View) hasMember(id dfs.NodeID) (is, known bool) {
	members := v.Members()
	return isIn(members, id), len(members) > 0
}

// voters returns the members that have a vote, in a new slice.
func (v *View) voters() []raft.Server {
	members := slices.Clone(v.Members())
	return slices.DeleteFunc(members, func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

func isIn(servers []raft.Server, id dfs.NodeID) bool {
	return slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == raft.ServerID(id) })
}

// checkFloor refuses a Raft connection with a member that does not support the feature level v.Floor. That also
// holds for connections that this node dials: such members would elect this node, and then halt at its first
// entry.
func (v *View) checkFloor(other member.Info) error {
	if other.Levels.Max >= v.Floor {
		return nil
	}
	return dfs.Errorf(dfs.Conflict, "%s runs version %q, and %s works only with members that support feature level %d; install version %s on all of them",
		other.ID, other.Version, v.ID, v.Floor, orNewer(v.Self().Version))
}
