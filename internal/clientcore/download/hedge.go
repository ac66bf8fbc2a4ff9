package download

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	defaultHedgeAfter = 500 * time.Millisecond
	hedgeFactor       = 4 // times as long as is usual
	maxHedges         = 2 // of a Downloader at once: each takes a buffer, and load that a busy cluster does not need
)

// hedging asks a second replica when a read is late and lags; see datanodes.Transfers.
type hedging struct {
	least time.Duration // the shortest wait before a hedge; negative for no hedging
	local *datanodes.Local
	usual [2]atomic.Int64 // nanoseconds of a small and of a large read, on a moving average
	slots waiting.Semaphore
	reads datanodes.Transfers // the large ones
}

func newHedging(least time.Duration, local *datanodes.Local) *hedging {
	return &hedging{least: least, local: local, slots: make(waiting.Semaphore, maxHedges)}
}

// getter fills a buffer with verified bytes from a replica, and counts them as they arrive.
type getter func(ctx context.Context, from protocol.Target, buffer []byte, received *atomic.Int64) error

// read is one request for a piece.
type read struct {
	datanodes.Transfer
	from protocol.Target
}

func (h *hedging) newRead(from protocol.Target, buffer []byte) *read {
	return &read{datanodes.Transfer{Node: from.ID, Local: h.local.Has(from), Size: int64(len(buffer)), Began: time.Now()}, from}
}

// large tells whether the read's time says something about bandwidth, and not only about latency.
func (r *read) large() bool { return r.Size > dfs.BlockSize }

func (h *hedging) usualOf(r *read) *atomic.Int64 {
	if r.large() {
		return &h.usual[1]
	}
	return &h.usual[0]
}

// fetch fills buffer from the first of the targets and, while that read lags, also asks the others. The faster read
// wins; rescued says that another target has won. An error is always that of the first target.
func (h *hedging) fetch(ctx context.Context, targets []protocol.Target, buffer []byte, get getter) (rescued bool, err error) {
	first := h.newRead(targets[0], buffer)
	usual := h.usualOf(first)
	var spare []byte // the bytes that a hedge has fetched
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
		if took := int64(time.Since(first.Began)); !usual.CompareAndSwap(0, took) {
			usual.Add((took - usual.Load()) / 8)
		}
	case spare != nil:
		copy(buffer, spare)
		return true, nil
	}
	return false, err
}

// run makes a read, and registers a large one so that other reads can be compared with it.
func (h *hedging) run(ctx context.Context, r *read, buffer []byte, get getter) error {
	if r.large() {
		defer h.reads.Track(&r.Transfer)()
	}
	return get(ctx, r.from, buffer, &r.Moved)
}

// watch looks at a late read from time to time, and hedges it for as long as it lags. It returns
// the bytes that a hedge has got, or nil when ctx ends or all other replicas have failed.
func (h *hedging) watch(ctx context.Context, first *read, others []protocol.Target, get getter) []byte {
	var hedge *hedge
	defer func() { hedge.stop() }()
	period, looked, before := h.least, first.Began, int64(0)
	for {
		now, received := time.Now(), first.Moved.Load()
		switch lags := h.reads.Lags(&first.Transfer, received-before, now.Sub(looked), h.least); {
		case lags && hedge == nil:
			hedge = h.begin(ctx, others, first.Size, get)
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

// hedge is the reading of a piece from further replicas. The nil hedge never ends.
type hedge struct {
	cancel context.CancelFunc
	ended  chan struct{}
	data   []byte // set before it ends; nil when nobody has sent the piece
}

// begin starts a hedge, which asks the targets one after the other. It drops their errors: tryReplicas asks each of
// them again if it comes to that.
func (h *hedging) begin(ctx context.Context, targets []protocol.Target, size int64, get getter) *hedge {
	ctx, cancel := context.WithCancel(ctx)
	begun := &hedge{cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(begun.ended)
		if h.slots.Take(ctx) != nil {
			return
		}
		defer h.slots.Give()
		data := make([]byte, size)
		for _, target := range targets {
			if ctx.Err() == nil && h.run(ctx, h.newRead(target, data), data, get) == nil {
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
