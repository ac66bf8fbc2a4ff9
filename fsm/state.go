package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/event"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/fsm/request"
	"github.com/dfs-go/dfs-go/fsm/roster"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// State is everything the NameNodes agree on. The records that the trees point
// to are never changed, only replaced, so that a copy of the trees (O(1), copy
// on write) is a copy of the state. Chunks are values in a table that is copied
// likewise.
type State struct {
	clusterID  dfs.ClusterID
	level      uint64
	needs      string // version of this level; "" at the first
	generation uint64 // of the history; see Renew
	applied    uint64 // log index
	clock      int64  // Unix milliseconds, never goes back

	tree     tree.Tree
	leases   lease.Table
	events   event.Feed
	requests request.Memory
	members  *roster.Roster
	keys     *access.Keys
	policy   *access.Policy
	acting   access.Rights // of whoever has asked for the command that is being carried out

	// Each of these answers what it knows alone. Steps that change several are methods of State.
	uploadTable
	replicaTable
	nodeTable
}

// newState returns the state before the first log entry: an empty root.
func newState() *State {
	s := &State{
		level: MinLevel, leases: lease.NewTable(), requests: request.NewMemory(), members: roster.New(),
		keys: access.NewKeys(), policy: new(access.Policy),
		uploadTable: newUploadTable(), replicaTable: newReplicaTable(), nodeTable: newNodeTable(),
	}
	s.tree = tree.New(references{s})
	return s
}

// copy returns a state that later changes of s do not reach. It takes the same
// time whatever the size. Not safe beside any other use of s.
func (s *State) copy() *State {
	c := *s
	c.tree, c.requests, c.members, c.keys = s.tree.Copy(references{&c}), s.requests.Copy(), s.members.Copy(), s.keys.Copy()
	c.uploadTable, c.replicaTable, c.nodeTable = s.uploadTable.copy(), s.replicaTable.copy(), s.nodeTable.copy()
	c.leases, c.events = s.leases.Copy(), s.events.Copy()
	return &c
}
