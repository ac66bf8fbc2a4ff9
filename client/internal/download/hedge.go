package download

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/client/internal/waiting"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/piece"
)

const (
	defaultHedgeAfter = 500 * time.Millisecond
	hedgeFactor       = 4 // times as long as is usual
	maxHedges         = 2 // of a Downloader at once: each takes a buffer, and load that a busy cluster does not need
)

// hedging decides when a second replica is asked, as in Dean and Barroso, "The Tail at Scale", 2013.
type hedging struct {
	least  time.Duration // negative for never
	usual  atomic.Int64  // nanoseconds of a fetch, on a moving average
	places waiting.Turns
}

// hedged fetches a piece from the first of the targets and, when that is slow, also from the
// second. The faster one wins. An error is that of the first.
func (v *Version) hedged(ctx context.Context, targets []protocol.Target, p piece.Piece, buffer []byte) (err error) {
	h, began := &v.d.hedging, time.Now()
	var spare []byte // what the second has sent
	if h.least < 0 || len(targets) == 1 {
		err = v.d.Data.Get(ctx, targets[0], p, buffer)
	} else {
		race, end := context.WithCancel(ctx)
		ended := make(chan struct{})
		timer := time.AfterFunc(max(h.least, hedgeFactor*time.Duration(h.usual.Load())), func() {
			defer close(ended)
			if spare = v.hedge(race, targets[1:], p); spare != nil {
				end()
			}
		})
		err = v.d.Data.Get(race, targets[0], p, buffer)
		if end(); !timer.Stop() {
			<-ended
		}
	}
	switch {
	case err == nil:
		v.nodes.Succeed(targets[0].ID)
		h.usual.Add((int64(time.Since(began)) - h.usual.Load()) / 8)
	case spare != nil:
		v.nodes.Fail(targets[0].ID, time.Now()) // the next pieces ask it last
		v.d.Data.Slow.MarkRead(targets[0].ID)   // and so do other downloads
		copy(buffer, spare)
		return nil
	}
	return err
}

// hedge returns the verified bytes of a piece from the first target that has them, or nil. A
// replica that fails gets its own turn later.
func (v *Version) hedge(ctx context.Context, targets []protocol.Target, p piece.Piece) []byte {
	if v.d.hedging.places.Take(ctx) != nil {
		return nil
	}
	defer v.d.hedging.places.Give()
	data := make([]byte, p.Length())
	for _, target := range targets {
		if ctx.Err() == nil && v.d.Data.Get(ctx, target, p, data) == nil {
			return data
		}
	}
	return nil
}
