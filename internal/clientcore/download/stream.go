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
type Stream struct {
	v         *Version
	ctx       context.Context // of the fetching; ends with its first failure
	end       context.CancelFunc
	buffers   *datanodes.Buffers
	only      []part // the parts left, if nothing is fetched ahead; queue and group are then nil
	rejection error  // why the range cannot be read; nil if it can

	queue    chan *Fetched
	group    *errgroup.Group
	appetite appetite
}

// Fetched is a piece on its way: Data is there when ready is closed.
type Fetched struct {
	ready  chan struct{}
	buffer *[]byte
	Data   []byte
}

// Stream begins to fetch the bytes from one offset to another. The caller must
// call Close.
func (v *Version) Stream(ctx context.Context, from, to int64) *Stream {
	return v.streamWithin(ctx, from, to, math.MaxInt)
}

// streamWithin is Stream that holds so many pieces at most.
func (v *Version) streamWithin(ctx context.Context, from, to int64, most int) *Stream {
	if err := v.checkRange(from, to); err != nil {
		return &Stream{v: v, ctx: ctx, end: func() {}, rejection: err}
	}
	list := v.partsOf(from, to)
	var largest int64
	for _, p := range list {
		largest = max(largest, p.length())
	}
	if len(list) < 2 || most == 1 { // as of small files: there is nothing to fetch ahead, and nobody to hand it over to
		return &Stream{v: v, ctx: ctx, end: func() {}, only: list, buffers: v.d.Buffers.Limit(1, largest)}
	}
	v.d.downloads.Add(1)
	s := &Stream{v: v, queue: make(chan *Fetched, v.d.Parallelism)}
	s.appetite.expect(len(list))
	allowed := func() int { return min(v.d.ahead(), most) }
	s.buffers = v.d.Buffers.LimitBy(func() int { return s.appetite.ahead(allowed()) }, largest).Hoard(allowed())
	ctx, s.end = context.WithCancel(ctx)
	s.group, s.ctx = errgroup.WithContext(ctx)
	s.group.Go(func() error {
		defer close(s.queue)
		return s.fetchAll(list)
	})
	return s
}

// ahead is how many chunks each download may hold now. A single download needs read-ahead to be fast. Many
// downloads keep the DataNodes busy anyway, and fresh memory is slow to touch, so together they get the buffers of
// four.
func (d *Downloader) ahead() int {
	const sharers = 4
	share := sharers * d.Parallelism / max(int(d.downloads.Load()), 1)
	return min(d.Parallelism, max(share, 2))
}

// fetchAll starts fetching the pieces in order, as buffers become free, and
// puts them into the queue in that order.
func (s *Stream) fetchAll(list []part) error {
	group, ctx := errgroup.WithContext(s.ctx)
	for _, p := range list {
		buffer, err := s.buffers.Get(ctx)
		if err != nil {
			break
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
		return s.fetchOnly()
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
		s.appetite.took(requestedAt, time.Now())
		return f, nil
	case <-s.ctx.Done():
		return nil, s.failure()
	}
}

func (s *Stream) fetchOnly() (*Fetched, error) {
	if len(s.only) == 0 {
		return nil, cmp.Or(s.rejection, io.EOF)
	}
	p := s.only[0]
	s.only = s.only[1:]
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

// failure is why the context of the fetching has ended.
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
	s.end()
	if s.queue == nil {
		return
	}
	_ = s.group.Wait() // whoever needed to know has been told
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
