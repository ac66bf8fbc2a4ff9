package s3

import (
	"hash"
	"sync"
)

const (
	besideBlock  = 128 << 10 // bytes
	besideBlocks = 3         // how many blocks of one body may wait for the hash
)

var besideBuffers = sync.Pool{New: func() any { return new([besideBlock]byte) }}

// besideHash is a hash.Hash that hashes on another processor while the next bytes arrive, because MD5 takes longer
// than all other work on a large body. Each full block gets a goroutine, which waits only for the goroutine of the
// previous block. Sum waits for the last one.
type besideHash struct {
	inner  hash.Hash
	block  *[besideBlock]byte // being filled; nil when used is 0
	used   int
	queued chan struct{} // holds a token for each block that is not hashed yet
	last   chan struct{} // closed when the latest block has been hashed
}

func hashBeside(inner hash.Hash) *besideHash {
	h := &besideHash{inner: inner, queued: make(chan struct{}, besideBlocks), last: make(chan struct{})}
	close(h.last)
	return h
}

// Write implements hash.Hash. It keeps a copy of p.
func (h *besideHash) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		if h.block == nil {
			h.block = besideBuffers.Get().(*[besideBlock]byte)
		}
		n := copy(h.block[h.used:], rest)
		h.used += n
		rest = rest[n:]
		if h.used == besideBlock {
			h.flush()
		}
	}
	return len(p), nil
}

// flush hands the current block to a new goroutine. It waits while besideBlocks earlier blocks are not hashed yet.
func (h *besideHash) flush() {
	if h.block == nil {
		return
	}
	block, used := h.block, h.used
	h.block, h.used = nil, 0
	previous, done := h.last, make(chan struct{})
	h.last = done
	h.queued <- struct{}{}
	go func() {
		<-previous
		h.inner.Write(block[:used])
		besideBuffers.Put(block)
		<-h.queued
		close(done)
	}()
}

// Sum implements hash.Hash.
func (h *besideHash) Sum(b []byte) []byte {
	h.settle()
	return h.inner.Sum(b)
}

// Reset implements hash.Hash.
func (h *besideHash) Reset() {
	h.settle()
	h.inner.Reset()
}

// Size implements hash.Hash.
func (h *besideHash) Size() int { return h.inner.Size() }

// BlockSize implements hash.Hash.
func (h *besideHash) BlockSize() int { return h.inner.BlockSize() }

// settle waits until all bytes that were written have been hashed.
func (h *besideHash) settle() {
	h.flush()
	<-h.last
}
