package datanodes

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// firstPenalty is how long a DataNode is left out after its first failure.
const firstPenalty = 10 * time.Second

const maxDoublings = 3 // of the penalty, for a DataNode that fails each new trial

// Record remembers which DataNodes have failed a transfer. Such a node is "bad", and is avoided until it succeeds
// again. From time to time it gets a trial: one chunk with which to show that it has recovered.
type Record struct {
	mu         sync.Mutex
	bad        map[dfs.NodeID]*badNode // guarded by mu
	failures   int                     // how often a node turned bad; guarded by mu
	recoveries int                     // how often a bad node succeeded; guarded by mu
}

type badNode struct {
	penalty time.Duration // doubles when it fails a trial
	trialAt time.Time
}

// NewRecord returns a Record that leaves a node out for a while after its first failure.
func NewRecord() *Record {
	return &Record{bad: make(map[dfs.NodeID]*badNode)}
}

// Fail notes a failure, and returns how long the node is left out from now on.
// Further failures do not raise the penalty, since chunks that are under way together fail together. TakeTrial does.
func (r *Record) Fail(id dfs.NodeID, now time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	node := r.bad[id]
	if node == nil {
		node = &badNode{penalty: firstPenalty}
		r.bad[id] = node
		r.failures++
	}
	node.trialAt = now.Add(node.penalty)
	return node.penalty
}

// Succeed notes that nodes are good.
func (r *Record) Succeed(ids ...dfs.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		if r.bad[id] != nil {
			delete(r.bad, id)
			r.recoveries++
		}
	}
}

// TakeTrial returns the bad nodes whose penalty is over. It doubles their penalty at once, in case the trial fails.
// So only one caller gets each trial.
func (r *Record) TakeTrial(now time.Time) []dfs.NodeID {
	r.mu.Lock()
	defer r.mu.Unlock()
	var due []dfs.NodeID
	for _, id := range slices.Sorted(maps.Keys(r.bad)) {
		if node := r.bad[id]; !now.Before(node.trialAt) {
			node.penalty = min(2*node.penalty, firstPenalty<<maxDoublings)
			node.trialAt = now.Add(node.penalty)
			due = append(due, id)
		}
	}
	return due
}

// Counts returns how often a node turned bad, and good again.
func (r *Record) Counts() (failures, recoveries int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failures, r.recoveries
}

// Failed returns the bad nodes, in the order of their IDs.
func (r *Record) Failed() []dfs.NodeID {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.bad))
}

// AnyFailed tells whether one of the targets is bad.
func (r *Record) AnyFailed(targets []protocol.Target) bool {
	_, bad := r.Split(targets)
	return len(bad) > 0
}

// Split divides targets into the good and the bad nodes, each in their original order.
func (r *Record) Split(targets []protocol.Target) (good, bad []protocol.Target) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, target := range targets {
		if r.bad[target.ID] != nil {
			bad = append(bad, target)
		} else {
			good = append(good, target)
		}
	}
	return good, bad
}
