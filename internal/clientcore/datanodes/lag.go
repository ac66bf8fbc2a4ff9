package datanodes

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	lagFactor  = 4    // a transfer lags if it needs this many times as long as other DataNodes would
	maxSamples = 1024 // entries of Transfers.finished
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

// Transfers compares concurrent transfers, to decide which are worth a hedge (after Dean and Barroso, "The Tail at
// Scale", 2013). Being late is not enough: on a saturated link all transfers are late, and a hedge makes that worse.
// A transfer must also have stopped, or be much slower than the transfers of other DataNodes at the same time.
// One Transfers compares either reads or writes. The zero value is ready.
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

// Lags tells whether the transfer t is worth a hedge, given that it has moved recentBytes in the last recentTime.
// The transfer lags if it has moved nothing, or if at that speed its remaining bytes would take over lagFactor times
// as long as the other DataNodes need for the whole chunk.
//
// Without another transfer to compare with, only a trial hedge tells a slow DataNode from a slow link. Lags then
// returns true once in each trialPeriod.
func (ts *Transfers) Lags(t *Transfer, recentBytes int64, recentTime, trialPeriod time.Duration) bool {
	if recentBytes == 0 {
		return true
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	othersBytes, othersTime, known := ts.others(t)
	if !known {
		if time.Since(ts.trial) < trialPeriod {
			return false
		}
		ts.trial = time.Now()
		return true
	}
	if othersBytes <= 0 { // the others are stuck too
		return false
	}
	secondsLeft := float64(t.Size-t.Moved.Load()) / float64(recentBytes) * recentTime.Seconds()
	secondsElsewhere := float64(t.Size) / float64(othersBytes) * othersTime.Seconds()
	return secondsLeft > lagFactor*secondsElsewhere
}

// others sums up the bytes and the durations of the transfers of other DataNodes that ran at the same time as t.
// The result known is false if there are none. The caller holds mu.
func (ts *Transfers) others(t *Transfer) (bytes int64, took time.Duration, known bool) {
	add := func(other *Transfer, until time.Time) {
		endedEarlier := until.Before(t.Began)
		bypassesLink := other.Local && !t.Local // so it says nothing about the link that t uses
		if other.Node == t.Node || endedEarlier || bypassesLink {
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
