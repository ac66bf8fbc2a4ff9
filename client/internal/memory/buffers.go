package memory

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// smallBuffer is the size, in bytes, of the smallest buffers that are made, so
// that those of small files and pieces do for each other. The end of a small file
// has to be seen, too.
const smallBuffer = dfs.BlockSize + 1

// mediumBuffer is for transfers that were told to do with little memory.
const mediumBuffer = 1<<20 + dfs.BlockSize

// Pool keeps buffers from one transfer to the next: small and large ones
// apart, or small files would throw away what large ones need.
type Pool struct{ small, medium, large sync.Pool }

func (p *Pool) of(size int) *sync.Pool {
	if size <= smallBuffer {
		return &p.small
	}
	if size <= mediumBuffer {
		return &p.medium
	}
	return &p.large
}

// Put keeps a buffer that is not given back to its Buffers. Nothing may use it any more.
func (p *Pool) Put(buffer *[]byte) { p.of(cap(*buffer)).Put(buffer) }

// Buffers are those of one transfer: only so many exist at once, and that bounds
// its memory, whatever the size of the file. One goroutine takes them; any may
// give them back.
type Buffers struct {
	pool  *Pool
	most  func() int // that may exist at once; may change
	size  int        // bytes
	taken atomic.Int32
	freed chan struct{} // has something when one was given back
	spare chan *[]byte  // see Hoard; nil without
}

// Limit allows a transfer count buffers of size bytes at once.
func (p *Pool) Limit(count int, size int64) *Buffers {
	return p.LimitBy(func() int { return count }, size)
}

// LimitBy is Limit for a count that may change.
func (p *Pool) LimitBy(most func() int, size int64) *Buffers {
	return &Buffers{pool: p, most: most, size: int(size), freed: make(chan struct{}, 1)}
}

// Hoard keeps up to count buffers within a long transfer, until Release. The pool would hide one
// for each processor, and as many more would be made.
func (b *Buffers) Hoard(count int) *Buffers {
	b.spare = make(chan *[]byte, count)
	return b
}

// Release is called when nobody takes buffers any more.
func (b *Buffers) Release() {
	for len(b.spare) > 0 {
		buffer := <-b.spare
		b.pool.Put(buffer)
	}
}

// Get waits for a buffer. It fails only when ctx ends.
func (b *Buffers) Get(ctx context.Context) (*[]byte, error) {
	for int(b.taken.Load()) >= b.most() {
		select {
		case <-b.freed:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	b.taken.Add(1)
	if len(b.spare) > 0 {
		return <-b.spare, nil
	}
	if buffer, ok := b.pool.of(b.size).Get().(*[]byte); ok && cap(*buffer) >= b.size {
		*buffer = (*buffer)[:b.size]
		return buffer, nil
	}
	buffer := make([]byte, max(b.size, smallBuffer))[:b.size]
	return &buffer, nil
}

// Put gives a buffer back. Nothing may use it any more.
func (b *Buffers) Put(buffer *[]byte) {
	select {
	case b.spare <- buffer:
	default:
		b.pool.Put(buffer)
	}
	b.taken.Add(-1)
	select {
	case b.freed <- struct{}{}:
	default:
	}
}
