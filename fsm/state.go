package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/event"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/fsm/request"
	"github.com/dfs-go/dfs-go/fsm/roster"
	"github.com/dfs-go/dfs-go/fsm/storage"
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

	store          storage.Ledger
	storage.Reader // of store: its queries are those of the state, its changes are not
}

// newState returns the state before the first log entry: an empty root.
func newState() *State {
	s := &State{
		level: MinLevel, leases: lease.NewTable(), requests: request.NewMemory(), members: roster.New(),
		keys: access.NewKeys(), policy: new(access.Policy),
		store: storage.NewLedger(),
	}
	s.tree, s.Reader = tree.New(references{s}), s.store.Reader()
	return s
}

// copy returns a state that later changes of s do not reach. It takes the same
// time whatever the size. Not safe beside any other use of s.
func (s *State) copy() *State {
	c := *s
	c.tree, c.requests, c.members, c.keys = s.tree.Copy(references{&c}), s.requests.Copy(), s.members.Copy(), s.keys.Copy()
	c.store, c.Reader = s.store.Copy(), c.store.Reader()
	c.leases, c.events = s.leases.Copy(), s.events.Copy()
	return &c
}

// now tells the ledger where the state stands.
func (s *State) now() storage.Moment {
	return storage.Moment{Index: s.applied, Clock: s.clock, Bounded: s.bounded()}
}
