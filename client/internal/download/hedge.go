package download

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/client/internal/datanodes"
	"github.com/dfs-go/dfs-go/client/internal/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	defaultHedgeAfter = 500 * time.Millisecond
	hedgeFactor       = 4 // times as long as is usual, and as another DataNode would take
	maxHedges         = 2 // of a Downloader at once: each takes a buffer, and load that a busy cluster does not need
	maxSamples        = 1024
)

// hedging decides when a second replica is asked, as in Dean and Barroso, "The Tail at Scale", 2013.
//
// That a read is late does not suffice: on a full link all are, and a second one makes it worse.
// It must also have stopped, or be much slower than reads from other DataNodes at the same time.
type hedging struct {
	least  time.Duration // negative for never
	local  *datanodes.Local
	usual  [2]atomic.Int64 // nanoseconds of a small and of a large read, on a moving average
	places waiting.Turns

	mu       sync.Mutex
	running  map[*read]struct{}   // large reads; guarded by mu
	finished map[dfs.NodeID]*read // the last large one of each DataNode; guarded by mu
	trial    time.Time            // when a hedge last began without a comparison; guarded by mu
}

func newHedging(least time.Duration, local *datanodes.Local) *hedging {
	return &hedging{
		least: least, local: local, places: make(waiting.Turns, maxHedges),
		running: make(map[*read]struct{}), finished: make(map[dfs.NodeID]*read),
	}
}

// getter fills a buffer with verified bytes from a replica, and counts them as they arrive.
type getter func(ctx context.Context, from protocol.Target, buffer []byte, received *atomic.Int64) error

// read is one request for a piece.
type read struct {
	from     protocol.Target
	size     int64
	received atomic.Int64
	began    time.Time
	ended    time.Time // guarded by the mutex of the hedging
}

func newRead(from protocol.Target, buffer []byte) *read {
	return &read{from: from, size: int64(len(buffer)), began: time.Now()}
}

// large tells whether the read's time says something about bandwidth, and not only about latency.
func (r *read) large() bool { return r.size > dfs.BlockSize }

func (h *hedging) usualOf(r *read) *atomic.Int64 {
	if r.large() {
		return &h.usual[1]
	}
	return &h.usual[0]
}

// fetch fills buffer from the first of the targets and, while that lags, also asks the others.
// The faster one wins; rescued says that it was not the first. An error is that of the first.
func (h *hedging) fetch(ctx context.Context, targets []protocol.Target, buffer []byte, get getter) (rescued bool, err error) {
	first := newRead(targets[0], buffer)
	usual := h.usualOf(first)
	var spare []byte // what another has sent
	if h.least < 0 || len(targets) == 1 {
		err = h.run(ctx, first, buffer, get)
	} else {
		race, end := context.WithCancel(ctx)
		ended := make(chan struct{})
		timer := time.AfterFunc(max(h.least, hedgeFactor*time.Duration(usual.Load())), func() {
			defer close(ended)
			if spare = h.watch(race, first, targets[1:], get); spare != nil {
				end()
			}
		})
		err = h.run(race, first, buffer, get)
		end()
		if !timer.Stop() {
			<-ended
		}
	}
	switch {
	case err == nil:
		if took := int64(time.Since(first.began)); !usual.CompareAndSwap(0, took) {
			usual.Add((took - usual.Load()) / 8)
		}
	case spare != nil:
		copy(buffer, spare)
		return true, nil
	}
	return false, err
}

// run makes a read, which others can be compared with.
func (h *hedging) run(ctx context.Context, r *read, buffer []byte, get getter) error {
	if !r.large() {
		return get(ctx, r.from, buffer, &r.received)
	}
	h.mu.Lock()
	h.running[r] = struct{}{}
	h.mu.Unlock()
	err := get(ctx, r.from, buffer, &r.received)
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.running, r)
	if len(h.finished) >= maxSamples { // DataNodes come and go
		clear(h.finished)
	}
	if r.received.Load() > 0 {
		r.ended = time.Now()
		h.finished[r.from.ID] = r
	}
	return err
}

// watch looks at a late read from time to time, and hedges it for as long as it lags. It returns
// the bytes that a hedge has got, or nil when ctx ends or all other replicas have failed.
func (h *hedging) watch(ctx context.Context, first *read, others []protocol.Target, get getter) []byte {
	var hedge *hedge
	defer func() { hedge.stop() }()
	period, looked, before := h.least, first.began, int64(0)
	for {
		now, received := time.Now(), first.received.Load()
		switch lags := h.lags(first, received-before, now.Sub(looked)); {
		case lags && hedge == nil:
			hedge = h.begin(ctx, others, first.size, get)
		case !lags && hedge != nil:
			hedge.stop()
			hedge, period = nil, 2*period
		}
		looked, before = now, received
		select {
		case <-hedge.done():
			return hedge.data
		case <-ctx.Done():
			return nil
		case <-time.After(period):
		}
	}
}

// lags tells whether another DataNode would send the whole piece much sooner than a read will
// end, which has lately moved so many bytes in a time.
func (h *hedging) lags(r *read, moved int64, within time.Duration) bool {
	if moved == 0 {
		return true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	bytes, took, known := h.others(r)
	if !known { // only a trial tells a slow DataNode from a slow link, and one serves all reads
		if time.Since(h.trial) < h.least {
			return false
		}
		h.trial = time.Now()
		return true
	}
	left := float64(r.size-r.received.Load()) / float64(moved) * within.Seconds()
	return bytes > 0 && left > hedgeFactor*float64(r.size)/float64(bytes)*took.Seconds()
}

// others sums up the reads from other DataNodes that ran at the same time as r. A local one says
// nothing about the link. The caller holds mu.
func (h *hedging) others(r *read) (bytes int64, took time.Duration, known bool) {
	add := func(other *read, until time.Time) {
		if other.from.ID == r.from.ID || until.Before(r.began) || h.local.Has(other.from) && !h.local.Has(r.from) {
			return
		}
		bytes += other.received.Load()
		took += until.Sub(other.began)
		known = true
	}
	for other := range h.running {
		add(other, time.Now())
	}
	for _, other := range h.finished {
		add(other, other.ended)
	}
	return bytes, took, known
}

// hedge is the reading of a piece from further replicas. The nil hedge never ends.
type hedge struct {
	cancel context.CancelFunc
	ended  chan struct{}
	data   []byte // set before it ends; nil when nobody has sent the piece
}

// begin asks the targets in turn. A replica that fails gets its own turn later.
func (h *hedging) begin(ctx context.Context, targets []protocol.Target, size int64, get getter) *hedge {
	ctx, cancel := context.WithCancel(ctx)
	begun := &hedge{cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(begun.ended)
		if h.places.Take(ctx) != nil {
			return
		}
		defer h.places.Give()
		data := make([]byte, size)
		for _, target := range targets {
			if ctx.Err() == nil && h.run(ctx, newRead(target, data), data, get) == nil {
				begun.data = data
				return
			}
		}
	}()
	return begun
}

func (h *hedge) done() <-chan struct{} {
	if h == nil {
		return nil
	}
	return h.ended
}

func (h *hedge) stop() {
	if h != nil {
		h.cancel()
		<-h.ended
	}
}
