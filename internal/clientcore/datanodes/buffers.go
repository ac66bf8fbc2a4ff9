package datanodes

import (
	"context"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// smallBuffer is the size, in bytes, of the smallest buffers that are allocated, so that small files and short
// ranges can reuse each other's buffers. The extra byte lets one read detect the end of a small file.
const smallBuffer = dfs.BlockSize + 1

// These sizes are for transfers that were told to do with little memory.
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

// Put keeps a buffer that is not given back to its Buffers. Nothing may use it any more.
func (p *BufferPool) Put(buffer *[]byte) { p.of(cap(*buffer)).Put(buffer) }

// Buffers hands out the buffers of one transfer. It limits how many exist at once, which bounds the memory of the
// transfer, whatever the size of the file. One goroutine takes the buffers; any may give them back.
type Buffers struct {
	pool  *BufferPool
	most  func() int    // that may exist at once; may change
	size  int           // bytes
	freed chan struct{} // has something when one was given back
	spare chan *[]byte  // see Hoard; nil without

	lender Lender // may be nil

	mu    sync.Mutex // guards what follows
	taken int
	loans []func() // each gives the memory of one buffer back
}

// Lender grants the memory of a buffer until giveBack is called, or returns nil. It does not block.
type Lender func(bytes int64) (giveBack func())

// Limit allows a transfer count buffers of size bytes at once.
func (p *BufferPool) Limit(count int, size int64) *Buffers {
	return p.LimitBy(func() int { return count }, size)
}

// LimitBy is Limit for a count that may change.
func (p *BufferPool) LimitBy(most func() int, size int64) *Buffers {
	return &Buffers{pool: p, most: most, size: int(size), freed: make(chan struct{}, 1)}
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

// Release is called when nobody takes buffers any more. It ends the loans of buffers that were lost.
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

// admit counts one more buffer, if there may be one.
func (b *Buffers) admit() bool {
	most := b.most()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.taken >= most {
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
	if last := len(b.loans) - 1; last >= 0 {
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
