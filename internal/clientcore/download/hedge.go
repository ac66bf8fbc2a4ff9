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
	hedgeFactor       = 4 // a read is late when it has taken this many times as long as is usual
	maxHedges         = 2 // at once in a Downloader: each takes a buffer, and adds load to a cluster that may be busy
)

// hedging asks a second replica when a read is late and also lags, which datanodes.Transfers decides.
type hedging struct {
	leastWait time.Duration // before a hedge; negative for no hedging
	local     *datanodes.Local
	usual     [2]atomic.Int64     // nanoseconds of a small and of a large read, on a moving average
	slots     waiting.Semaphore   // for maxHedges hedges
	reads     datanodes.Transfers // only the large reads
}

func newHedging(leastWait time.Duration, local *datanodes.Local) *hedging {
	return &hedging{leastWait: leastWait, local: local, slots: make(waiting.Semaphore, maxHedges)}
}

// getter fills a buffer with verified bytes from a replica, and counts them as they arrive.
type getter func(ctx context.Context, from protocol.Target, buffer []byte, received *atomic.Int64) error

// read is one request for a piece.
type read struct {
	datanodes.Transfer
	from protocol.Target
}

func (h *hedging) newRead(from protocol.Target, buffer []byte) *read {
	return &read{Node: from.ID, Local: h.local.Has(from), Size: int64(len(buffer)), Began: time.Now(), from: from}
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
// wins; hedgeWon says that another target has won. An error is always that of the first target.
func (h *hedging) fetch(ctx context.Context, targets []protocol.Target, buffer []byte, get getter) (hedgeWon bool, err error) {
	first := h.newRead(targets[0], buffer)
	usual := h.usualOf(first)
	var hedgeData []byte // the piece, if a hedge has fetched it
	if h.leastWait < 0 || len(targets) == 1 {
		err = h.run(ctx, first, buffer, get)
	} else {
		raceCtx, endRace := context.WithCancel(ctx)
		watchEnded := make(chan struct{})
		lateAfter := max(h.leastWait, hedgeFactor*time.Duration(usual.Load()))
		timer := time.AfterFunc(lateAfter, func() {
			defer close(watchEnded)
			if hedgeData = h.watch(raceCtx, first, targets[1:], get); hedgeData != nil {
				endRace()
			}
		})
		err = h.run(raceCtx, first, buffer, get)
		endRace()
		if !timer.Stop() {
			<-watchEnded
		}
	}
	switch {
	case err == nil:
		took := int64(time.Since(first.Began))
		if firstSample := usual.CompareAndSwap(0, took); !firstSample {
			usual.Add((took - usual.Load()) / 8)
		}
	case hedgeData != nil:
		copy(buffer, hedgeData)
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
	var running *hedge // nil while the read is not hedged
	defer func() { running.stop() }()
	period := h.leastWait
	lastLook, receivedBefore := first.Began, int64(0)
	for {
		now, received := time.Now(), first.Moved.Load()
		lags := h.reads.Lags(&first.Transfer, received-receivedBefore, now.Sub(lastLook), h.leastWait)
		switch {
		case lags && running == nil:
			running = h.begin(ctx, others, first.Size, get)
		case !lags && running != nil: // the hedge was needless, so look less often
			running.stop()
			running = nil
			period *= 2
		}
		lastLook, receivedBefore = now, received
		select {
		case <-running.done():
			return running.data
		case <-ctx.Done():
			return nil
		case <-time.After(period):
		}
	}
}

// hedge is the reading of a piece from further replicas. A nil *hedge is valid: its done channel is never ready.
type hedge struct {
	cancel context.CancelFunc
	ended  chan struct{}
	data   []byte // set before it ends; nil when nobody has sent the piece
}

// begin starts a hedge, which asks the targets one after the other. It drops their errors, because tryReplicas asks
// each of these targets again if the first read fails.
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
			if ctx.Err() != nil {
				return
			}
			if err := h.run(ctx, h.newRead(target, data), data, get); err == nil {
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
