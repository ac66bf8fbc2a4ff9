package cluster

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// glance is how long a test watches for what must not happen.
const glance = 200 * time.Millisecond

// heldLeader is a group whose leader's fsyncs can be kept from returning.
type heldLeader struct {
	t         *testing.T
	nodes     []*node
	leader    *node
	followers []*node

	waiting  atomic.Bool // an fsync is being held
	released chan struct{}
	release  func()
	before   uint64 // the last index before hold
}

func newHeldLeader(t *testing.T, voters int) *heldLeader {
	t.Helper()
	released := make(chan struct{})
	h := &heldLeader{t: t, released: released, release: sync.OnceFunc(func() { close(released) })}
	h.nodes = newGroup(t, voters)
	t.Cleanup(h.release)
	h.leader = leaderOf(t, h.nodes...)
	h.followers = others(h.nodes, h.leader)
	apply(t, h.nodes, "before")
	awaitEntryOnAll(t, h.nodes, "before")
	return h
}

// hold holds the fsync of the leader's next append.
func (h *heldLeader) hold() {
	h.t.Helper()
	// This empties the journal, so that no checkpoint comes first with an fsync of its own.
	if err := h.leader.dir.Store.DeleteRange(0, 0); err != nil {
		h.t.Fatal(err)
	}
	h.before = h.leader.raft.LastIndex()
	h.leader.onSync(func(committedEarly func() bool) {
		h.waiting.Store(true)
		<-h.released
		if committedEarly() {
			h.t.Error("the leader has committed an entry before the leader's fsync")
		}
	})
}

// begin starts something that appends to the leader's log, and waits until that is held.
func (h *heldLeader) begin(change func() error) <-chan error {
	h.t.Helper()
	done := make(chan error, 1)
	go func() { done <- change() }()
	virtual.Eventually(h.t, "the leader's fsync begins", h.waiting.Load)
	return done
}

func (h *heldLeader) apply() error {
	_, err := h.leader.Apply(h.t.Context(), []byte("held"))
	return err
}

func (h *heldLeader) awaitReplicated(followers ...*node) {
	h.t.Helper()
	for _, n := range followers {
		virtual.Eventually(h.t, "the entry is replicated beside the leader's fsync", func() bool { return n.raft.LastIndex() > h.before })
	}
}

func (h *heldLeader) wantNoCommit() {
	h.t.Helper()
	time.Sleep(glance)
	for _, n := range h.nodes {
		if n.Group != nil && n.CommitIndex() > h.before {
			h.t.Fatalf("%s has committed an entry before the leader's fsync", n.cfg.ID)
		}
	}
}

func (h *heldLeader) releaseAndWant(changes ...<-chan error) {
	h.t.Helper()
	h.release()
	for _, done := range changes {
		if err := <-done; err != nil {
			h.t.Error(err)
		}
	}
}

// TestLeaderSyncsBesideReplication: both followers store an entry during the leader's
// fsync, and even so it is not committed. Reads go on.
func TestLeaderSyncsBesideReplication(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		h := newHeldLeader(t, 3)
		h.hold()
		applied := h.begin(h.apply)
		h.awaitReplicated(h.followers...)
		if err := h.leader.ReadIndex(t.Context()); err != nil {
			t.Error(err)
		}
		h.wantNoCommit()
		h.releaseAndWant(applied)
	})
}

// TestNoCommitByAFollowerThatCatchesUp: raft serves that one without its pipeline.
func TestNoCommitByAFollowerThatCatchesUp(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		h := newHeldLeader(t, 3)
		late := h.followers[0]
		late.stop()
		h.hold()
		applied := h.begin(h.apply)
		h.awaitReplicated(late.start())
		h.wantNoCommit()
		h.releaseAndWant(applied)
	})
}

// TestDeposedLeaderSyncsBeforeTheNextTerm: until then it neither votes nor acknowledges.
func TestDeposedLeaderSyncsBeforeTheNextTerm(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		h := newHeldLeader(t, 2)
		term := h.leader.Term()
		h.hold()
		applied := h.begin(h.apply)
		h.awaitReplicated(h.followers...)
		if err := h.leader.transport.StartElection(t.Context(), h.leader.otherVoters("")[0]); err != nil {
			t.Fatal(err)
		}
		virtual.Eventually(t, "the leader steps down", func() bool { return h.leader.raft.State() != raft.Leader })
		h.wantNoCommit()
		if h.leader.Term() != term {
			t.Error("it has entered the next term with entries that are not durable")
		}
		h.release()
		if err := <-applied; err != nil { // the response may still reach raft first
			wantCode(t, err, dfs.UnknownOutcome)
		}
		awaitEntryOnAll(t, h.nodes, "held")
	})
}

// TestShrinkToOneVoterWaitsForTheSync: the new configuration commits all that raft takes
// for stored, which is an earlier entry or the configuration itself.
func TestShrinkToOneVoterWaitsForTheSync(t *testing.T) {
	t.Parallel()
	for name, withEntry := range map[string]bool{"of an entry": true, "of the configuration": false} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				h := newHeldLeader(t, 2)
				h.hold()
				var changes []<-chan error
				if withEntry {
					changes = append(changes, h.begin(h.apply))
				}
				changes = append(changes, h.begin(func() error { return h.leader.Remove(t.Context(), h.followers[0].cfg.ID) }))
				h.wantNoCommit()
				h.releaseAndWant(changes...)
			})
		})
	}
}

// TestSoleVoterSyncsFirst: it commits without any response, also beside a non-voter.
func TestSoleVoterSyncsFirst(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		h := newHeldLeader(t, 1)
		absent := newNode(t, "nn2")
		if err := h.leader.raft.AddNonvoter("nn2", raft.ServerAddress(absent.cfg.RaftAddr), 0, virtual.Timeout).Error(); err != nil {
			t.Fatal(err)
		}
		h.hold()
		applied := h.begin(h.apply)
		h.wantNoCommit()
		if slices.Contains(h.leader.machine.entries(), "held") {
			t.Error("the entry was applied")
		}
		h.releaseAndWant(applied)
	})
}
