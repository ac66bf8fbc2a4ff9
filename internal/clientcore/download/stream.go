package download

import (
	"cmp"
	"context"
	"io"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
)

// Stream gives the bytes of a range in order, verified, in pieces that are
// fetched ahead, several at once. It is for one goroutine.
//
// A Stream of one part, or with one buffer, fetches on demand instead: Next does the work, and no goroutine runs.
type Stream struct {
	v       *Version
	ctx     context.Context // of the fetching; ends with its first failure
	cancel  context.CancelFunc
	buffers *datanodes.Buffers

	// For a Stream that fetches on demand:
	remaining []part
	rejection error // why the range cannot be read; nil if it can

	// For a Stream that fetches ahead; queue and group are nil otherwise:
	queue    chan *Fetched
	group    *errgroup.Group
	appetite appetite
}

// Fetched is a piece of a Stream. When Next returns it, Data holds its bytes.
type Fetched struct {
	ready  chan struct{} // closed when Data is filled; stays open if the fetch fails
	buffer *[]byte
	Data   []byte
}

// Stream begins to fetch the bytes from one offset to another. The caller must
// call Close.
func (v *Version) Stream(ctx context.Context, from, to int64) *Stream {
	return v.streamWithin(ctx, from, to, math.MaxInt)
}

// streamWithin returns a Stream that holds at most maxPieces pieces in memory.
func (v *Version) streamWithin(ctx context.Context, from, to int64, maxPieces int) *Stream {
	if err := v.checkRange(from, to); err != nil {
		return &Stream{v: v, ctx: ctx, cancel: func() {}, rejection: err}
	}
	parts := v.partsOf(from, to)
	var largest int64
	for _, p := range parts {
		largest = max(largest, p.length())
	}
	if len(parts) < 2 || maxPieces == 1 { // nothing can be fetched ahead
		return &Stream{v: v, ctx: ctx, cancel: func() {}, remaining: parts, buffers: v.d.Buffers.Limit(1, largest)}
	}
	v.d.downloads.Add(1)
	s := &Stream{v: v, queue: make(chan *Fetched, v.d.Parallelism)}
	s.appetite.expect(len(parts))
	allowed := func() int { return min(v.d.buffersPerDownload(), maxPieces) }
	useful := func() int { return s.appetite.usefulBuffers(allowed()) }
	s.buffers = v.d.Buffers.LimitBy(useful, largest).Hoard(allowed())
	ctx, s.cancel = context.WithCancel(ctx)
	s.group, s.ctx = errgroup.WithContext(ctx)
	s.group.Go(func() error {
		defer close(s.queue)
		return s.fetchAll(parts)
	})
	return s
}

// buffersPerDownload returns how many buffers each download may hold now. A single download needs read-ahead to be
// fast. Many downloads keep the DataNodes busy anyway, and fresh memory is slow to touch. So all downloads share as
// many buffers as four would have, though each may have two.
func (d *Downloader) buffersPerDownload() int {
	const sharers = 4
	share := sharers * d.Parallelism / max(int(d.downloads.Load()), 1)
	return min(d.Parallelism, max(share, 2))
}

// fetchAll starts fetching the pieces in order, as buffers become free, and
// puts them into the queue in that order.
func (s *Stream) fetchAll(parts []part) error {
	group, ctx := errgroup.WithContext(s.ctx)
	for _, p := range parts {
		buffer, err := s.buffers.Get(ctx)
		if err != nil {
			break // ctx has ended; the cause is returned below
		}
		f := &Fetched{ready: make(chan struct{}), buffer: buffer, Data: (*buffer)[:p.length()]}
		s.queue <- f // has room for all buffers there are
		group.Go(func() error {
			if err := s.v.fetchPart(ctx, p, f.Data); err != nil {
				return err
			}
			close(f.ready)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return s.ctx.Err()
}

// Next waits for the next piece, and returns io.EOF when there is none. The one
// before must have been given back with Done.
func (s *Stream) Next() (*Fetched, error) {
	if s.queue == nil {
		return s.fetchOnDemand()
	}
	requestedAt := time.Now()
	f, more := <-s.queue
	if !more {
		if err := s.group.Wait(); err != nil {
			return nil, err
		}
		return nil, io.EOF
	}
	select {
	case <-f.ready:
		s.appetite.recordWait(requestedAt, time.Now())
		return f, nil
	case <-s.ctx.Done():
		return nil, s.failure()
	}
}

func (s *Stream) fetchOnDemand() (*Fetched, error) {
	if len(s.remaining) == 0 {
		return nil, cmp.Or(s.rejection, io.EOF)
	}
	p := s.remaining[0]
	s.remaining = s.remaining[1:]
	buffer, err := s.buffers.Get(s.ctx)
	if err != nil {
		return nil, err
	}
	data := (*buffer)[:p.length()]
	if err := s.v.fetchPart(s.ctx, p, data); err != nil {
		return nil, err
	}
	return &Fetched{buffer: buffer, Data: data}, nil
}

// failure returns why s.ctx has ended: the error of a failed fetch, or else that of the context.
func (s *Stream) failure() error {
	if s.group != nil {
		if err := s.group.Wait(); err != nil {
			return err
		}
	}
	return s.ctx.Err()
}

// Done gives a piece back. Nothing may use it any more.
func (s *Stream) Done(f *Fetched) { s.buffers.Put(f.buffer) }

// Close ends the fetching, and waits until it has ended.
func (s *Stream) Close() {
	s.cancel()
	if s.queue == nil {
		return
	}
	_ = s.group.Wait() // Next has returned any error that the reader needs
	for f := range s.queue {
		select {
		case <-f.ready:
			s.Done(f)
		default: // it failed, and a goroutine may still be using the buffer
		}
	}
	s.buffers.Release()
	s.v.d.downloads.Add(-1)
}
