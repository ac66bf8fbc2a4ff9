package datanodes

import (
	"context"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// smallBuffer is the size, in bytes, of the smallest buffers that are allocated, so that small files and short
// ranges can reuse each other's buffers. The extra byte lets one read detect the end of a small file.
const smallBuffer = dfs.BlockSize + 1

// These are the size classes, in bytes, for transfers that are configured to use little memory.
const (
	leanBuffer   = 256<<10 + dfs.BlockSize
	mediumBuffer = 1<<20 + dfs.BlockSize
)

// BufferPool keeps buffers from one transfer to the next. It has a pool per size class, because otherwise small
// files would use up the buffers that large files need.
type BufferPool struct{ small, lean, medium, large sync.Pool }

func (p *BufferPool) of(size int) *sync.Pool {
	if size <= smallBuffer {
		return &p.small
	}
	if size <= leanBuffer {
		return &p.lean
	}
	if size <= mediumBuffer {
		return &p.medium
	}
	return &p.large
}

// Put keeps a buffer for later transfers. Unlike Buffers.Put, it frees no place within a transfer's limit. Nothing
// may use the buffer any more.
func (p *BufferPool) Put(buffer *[]byte) { p.of(cap(*buffer)).Put(buffer) }

// Buffers hands out the buffers of one transfer. It limits how many exist at once, which bounds the memory of the
// transfer, whatever the size of the file. One goroutine takes the buffers; any may give them back.
type Buffers struct {
	pool  *BufferPool
	limit func() int    // how many buffers may be taken at once; may change
	size  int           // of each buffer, in bytes
	freed chan struct{} // wakes Get after a Put
	spare chan *[]byte  // the returned buffers that Hoard keeps; nil without Hoard

	lender Lender // may be nil

	mu    sync.Mutex // guards what follows
	taken int        // buffers that are handed out
	loans []func()   // each gives the memory of one buffer back to the lender
}

// Lender grants the memory of a buffer until giveBack is called, or returns nil. It does not block.
type Lender func(bytes int64) (giveBack func())

// Limit allows a transfer count buffers of size bytes at once.
func (p *BufferPool) Limit(count int, size int64) *Buffers {
	return p.LimitBy(func() int { return count }, size)
}

// LimitBy is Limit for a count that may change.
func (p *BufferPool) LimitBy(count func() int, size int64) *Buffers {
	return &Buffers{pool: p, limit: count, size: int(size), freed: make(chan struct{}, 1)}
}

// Hoard makes a long transfer keep up to count returned buffers for itself, until Release. A sync.Pool would hold
// back one buffer for each processor, and that many more would have to be allocated.
func (b *Buffers) Hoard(count int) *Buffers {
	b.spare = make(chan *[]byte, count)
	return b
}

// BorrowFrom makes each buffer but the first need a loan of memory from lender. A nil lender changes nothing.
func (b *Buffers) BorrowFrom(lender Lender) *Buffers {
	b.lender = lender
	return b
}

// Release moves the hoarded buffers to the pool, and ends the loans of buffers that were never given back. Call it
// when nobody takes buffers any more.
func (b *Buffers) Release() {
	for len(b.spare) > 0 {
		buffer := <-b.spare
		b.pool.Put(buffer)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, giveBack := range b.loans {
		giveBack()
	}
	b.loans = nil
}

// admit counts one more buffer as taken, and returns false if the limit or the lender does not allow that.
func (b *Buffers) admit() bool {
	limit := b.limit()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.taken >= limit {
		return false
	}
	if b.lender != nil && b.taken > 0 {
		giveBack := b.lender(int64(b.size))
		if giveBack == nil {
			return false
		}
		b.loans = append(b.loans, giveBack)
	}
	b.taken++
	return true
}

// Get waits for a buffer. It fails only when ctx ends.
func (b *Buffers) Get(ctx context.Context) (*[]byte, error) {
	for !b.admit() {
		select {
		case <-b.freed:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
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
	b.mu.Lock()
	defer b.mu.Unlock()
	b.taken--
	if last := len(b.loans) - 1; last >= 0 { // borrowed memory is returned at once, and not hoarded
		b.pool.Put(buffer)
		b.loans[last]()
		b.loans = b.loans[:last]
	} else {
		select {
		case b.spare <- buffer:
		default:
			b.pool.Put(buffer)
		}
	}
	select {
	case b.freed <- struct{}{}:
	default:
	}
}
