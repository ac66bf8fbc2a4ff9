package backup

import (
	"context"
	"io"
	"sync/atomic"
	"time"
)

// progress is a Shelf that knows when bytes have last moved to or from it.
type progress struct {
	Shelf
	last atomic.Pointer[time.Time]
}

// idle returns for how long no bytes have moved; the longest Duration if none ever have.
func (p *progress) idle() time.Duration {
	if last := p.last.Load(); last != nil {
		return time.Since(*last)
	}
	return time.Since(time.Time{})
}

// Open is part of Shelf.
func (p *progress) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	content, err := p.Shelf.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.TeeReader(content, p), content}, nil
}

// Put is part of Shelf.
func (p *progress) Put(ctx context.Context, name string, write func(io.Writer) error, check func(io.Reader) error) error {
	return p.Shelf.Put(ctx, name,
		func(w io.Writer) error { return write(io.MultiWriter(w, p)) },
		func(r io.Reader) error { return check(io.TeeReader(r, p)) })
}

// Write takes note of bytes that have moved.
func (p *progress) Write(moved []byte) (int, error) {
	p.last.Store(new(time.Now()))
	return len(moved), nil
}
