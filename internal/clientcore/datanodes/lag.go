package datanodes

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	lagFactor  = 4 // times as long as another DataNode would take
	maxSamples = 1024
)

// Transfer is one request that reads or writes a chunk.
type Transfer struct {
	Node  dfs.NodeID // of a pipeline, the first
	Local bool       // its bytes cross no link
	Size  int64
	Began time.Time
	Moved atomic.Int64 // bytes

	ended time.Time // guarded by the mutex of the Transfers
}

// Transfers has the rule by which reads and writes are hedged, after Dean and Barroso, "The Tail at
// Scale", 2013. That a transfer is late does not suffice: on a full link all are, and a second one
// makes it worse. It must also have stopped, or be much slower than those of other DataNodes at the
// same time. One Transfers compares either reads or writes. The zero value is ready.
type Transfers struct {
	mu       sync.Mutex // guards what follows
	running  map[*Transfer]struct{}
	finished map[dfs.NodeID]*Transfer // the last of each DataNode
	trial    time.Time                // when a hedge last began without a comparison
}

// Track registers a transfer, so that Lags can compare other transfers with it. The caller calls end when the
// transfer is over.
func (ts *Transfers) Track(t *Transfer) (end func()) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.running == nil {
		ts.running, ts.finished = make(map[*Transfer]struct{}), make(map[dfs.NodeID]*Transfer)
	}
	ts.running[t] = struct{}{}
	return func() { ts.finish(t) }
}

func (ts *Transfers) finish(t *Transfer) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	delete(ts.running, t)
	if len(ts.finished) >= maxSamples { // DataNodes come and go
		clear(ts.finished)
	}
	if t.Moved.Load() > 0 {
		t.ended = time.Now()
		ts.finished[t.Node] = t
	}
}

// Lags tells whether the transfer t is worth a hedge. Moved is how many bytes t has moved in the recent period
// within. The transfer lags if it has moved nothing, or if its rest would take over lagFactor times as long as the
// other DataNodes need for the whole chunk.
//
// Without another transfer to compare with, only a trial hedge tells a slow DataNode from a slow link. Lags then
// returns true once in each trialPeriod.
func (ts *Transfers) Lags(t *Transfer, moved int64, within, trialPeriod time.Duration) bool {
	if moved == 0 {
		return true
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	bytes, took, known := ts.others(t)
	if !known {
		if time.Since(ts.trial) < trialPeriod {
			return false
		}
		ts.trial = time.Now()
		return true
	}
	left := float64(t.Size-t.Moved.Load()) / float64(moved) * within.Seconds()
	return bytes > 0 && left > lagFactor*float64(t.Size)/float64(bytes)*took.Seconds()
}

// others sums up the transfers of other DataNodes that ran at the same time as t. A local one says
// nothing about the link. The caller holds mu.
func (ts *Transfers) others(t *Transfer) (bytes int64, took time.Duration, known bool) {
	add := func(other *Transfer, until time.Time) {
		if other.Node == t.Node || until.Before(t.Began) || other.Local && !t.Local {
			return
		}
		bytes += other.Moved.Load()
		took += until.Sub(other.Began)
		known = true
	}
	for other := range ts.running {
		add(other, time.Now())
	}
	for _, other := range ts.finished {
		add(other, other.ended)
	}
	return bytes, took, known
}
