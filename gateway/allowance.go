package gateway

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file divides the gateway's memory among uploads, downloads and copies. Every transfer is guaranteed
// leanBytes, so that slow clients take little memory and there can be many. Two pools supply more: Gateway.reserve
// up to mediumBytes, and Gateway.shared beyond that. An upload with less memory writes smaller chunks, which its
// file keeps for good. So uploads are the last to go short:
//
//   - Downloads get only the first half of the reserve.
//   - The first half of the shared memory serves all, also the buffers that only add speed, and chunks
//     of the cluster's chunk-size where that is above the default.
//   - Its third quarter serves the one whole chunk of each upload.
//   - Its last quarter is never held for long, however slow clients are. It serves copies, and uploads that
//     need larger chunks than they can own. Those borrow the buffer of each chunk in turn.
const (
	leanBytes        = admission.TransferBuffer // what every transfer is guaranteed
	mediumBytes      = 1 << 20                  // what a transfer can reach with the reserve
	maxBuffers       = 3                        // of one transfer; they keep the DataNodes busy
	loanTimeout      = 5 * time.Second          // of an upload that waits for borrowed buffers to come back
	allowanceTimeout = 30 * time.Second         // of waiting for a transfer slot or for memory
)

// UnknownSizeChunk is the least size of chunks for an upload that may have any size. It allows 128 GiB.
const UnknownSizeChunk = mediumBytes

var errNoMemory = dfs.Errorf(dfs.OverLimit, "this gateway has no memory for another large transfer; try again, or use another server")

// Allowance is the memory of one upload.
type Allowance struct {
	Chunks    int   // how many chunk buffers the upload owns
	ChunkSize int64 // bytes

	lender     *sharedMemory // lends further buffers; nil if the upload borrows none
	borrowsAll bool          // the upload owns only leanBytes, and borrows the buffer of every chunk
}

// Bytes returns the memory that the upload owns, without what it may borrow.
func (a Allowance) Bytes() int64 {
	if a.borrowsAll {
		return leanBytes
	}
	return int64(a.Chunks) * a.ChunkSize
}

// Shape sets the buffers and the chunk size of an upload, so that it stays within the allowance.
func (a Allowance) Shape(options *client.UploadOptions) {
	options.Buffers, options.ChunkSize = a.Chunks, a.ChunkSize
	if a.lender != nil {
		options.Buffers, options.Borrow = maxBuffers, a.lender.lend
	}
	if a.borrowsAll {
		options.AwaitBuffer = a.lender.awaitInTurn
	}
}

// Allowance is AllowanceFor with the gateway's own client.
func (x *Exchange) Allowance(size, least int64) (Allowance, error) {
	return x.AllowanceFor(x.gateway.Own, size, least)
}

// AllowanceFor reserves the memory for a user's upload of size bytes, -1 for unknown, until the exchange ends.
// Normally that is one chunk of the cluster's chunk size. When memory is short the upload gets a smaller chunk, so
// that it need not wait for slow clients. The parameter least is the smallest chunk size that the upload can use:
// if it cannot own that much, it borrows the buffer of each chunk. Errors: dfs.OverLimit.
func (x *Exchange) AllowanceFor(user User, size, least int64) (Allowance, error) {
	return x.gateway.AllowanceFor(x.Context, user, x.Address, size, least, x.Defer)
}

// Allowance is AllowanceFor with the gateway's own client.
func (g *Gateway) Allowance(ctx context.Context, remote string, size, least int64, later func(undo func())) (Allowance, error) {
	return g.AllowanceFor(ctx, g.Own, remote, size, least, later)
}

// AllowanceFor is Exchange.AllowanceFor for a protocol without HTTP. It passes cleanup functions to later. The
// caller must run them when the transfer is over, also after an error.
func (g *Gateway) AllowanceFor(ctx context.Context, user User, remote string, size, least int64, later func(undo func())) (Allowance, error) {
	// The default chunk size, or least rounded up to a multiple of mediumBytes if that is more.
	chunk := max(dfs.DefaultChunkSize, (least+mediumBytes-1)/mediumBytes*mediumBytes)
	whole := Allowance{Chunks: 1, ChunkSize: chunk}
	if size >= 0 && size <= dfs.BlockSize { // so small that it needs no transfer slot
		return whole, nil
	}
	if err := g.admitTransfer(ctx, remote, later); err != nil {
		return Allowance{}, err
	}
	buffer := chunk // the bytes that one chunk of this upload really takes
	if size >= 0 {
		buffer = min(size, chunk)
	}
	if buffer <= leanBytes {
		return whole, nil
	}
	if large := user.chunkSize(); large > chunk && g.ownLargeChunk(ctx, large, size, later) {
		return Allowance{Chunks: 1, ChunkSize: large, lender: g.shared}, nil
	}
	owned := g.ownChunk(ctx, buffer, least, later)
	switch {
	case owned == buffer && buffer <= mediumBytes: // it owns its buffer, and is too small to borrow more
		return whole, nil
	case owned < buffer && owned >= least: // memory is short: smaller chunks
		return Allowance{Chunks: 1, ChunkSize: owned}, nil
	}
	// Otherwise it borrows: further buffers for speed, or every buffer if it could not own one.
	whole.lender = g.shared
	whole.borrowsAll = owned < buffer
	return whole, nil
}

// ownLargeChunk tries to reserve a chunk above the default size for an upload of size bytes, and tells whether it
// has succeeded.
func (g *Gateway) ownLargeChunk(ctx context.Context, chunk, size int64, later func(undo func())) bool {
	if size >= 0 {
		chunk = min(chunk, size)
	}
	if chunk <= dfs.DefaultChunkSize || !g.shared.takeBeforeLoans(ctx, g.shared.size/2, chunk) {
		return false
	}
	later(func() { g.shared.release(chunk) })
	return true
}

// ownChunk reserves memory for an upload that wants buffer bytes, and returns how many the upload owns: buffer,
// mediumBytes or leanBytes. It reserves nothing for chunks that would be smaller than least.
func (g *Gateway) ownChunk(ctx context.Context, buffer, least int64, later func(undo func())) int64 {
	medium := min(buffer, mediumBytes)
	if buffer > dfs.DefaultChunkSize || !g.reserve.takeAny(medium-leanBytes) {
		return leanBytes
	}
	giveReserve := func() { g.reserve.release(medium - leanBytes) }
	switch {
	case buffer == medium: // the reserve covers all of it
	case g.shared.takeBeforeLoans(ctx, g.shared.size/4*3, buffer-medium): // up to the third quarter
		later(func() { g.shared.release(buffer - medium) })
	case least > medium: // a medium chunk would be too small for this upload
		giveReserve()
		return leanBytes
	default: // make do with a medium chunk
		buffer = medium
	}
	later(giveReserve)
	return buffer
}

// ReserveCopy takes the memory for a copy within the cluster, until the exchange ends. Errors: dfs.OverLimit.
func (x *Exchange) ReserveCopy(bytes int64) error {
	if bytes <= dfs.BlockSize {
		return nil
	}
	if err := x.gateway.admitTransfer(x.Context, x.Address, x.Defer); err != nil || bytes <= leanBytes {
		return err
	}
	giveBack, err := x.gateway.shared.awaitInTurn(x.Context, bytes-leanBytes)
	if err == nil {
		x.Defer(giveBack)
	}
	return err
}

// borrowForDownload returns how many bytes a download of size bytes may hold until giveBack is called.
// It does not wait.
func (g *Gateway) borrowForDownload(size int64) (memory int64, giveBack func()) {
	if size <= leanBytes {
		return dfs.DefaultChunkSize, func() {} // the download cannot hold more than its size
	}
	reserved := min(size, mediumBytes) - leanBytes
	if !g.reserve.takeSpare(reserved) {
		return leanBytes, func() {}
	}
	giveReserve := func() { g.reserve.release(reserved) }
	if size <= mediumBytes {
		return dfs.DefaultChunkSize, giveReserve
	}
	// Try for maxBuffers chunks if the download has more than one, and then for a single chunk.
	for _, chunks := range []int64{maxBuffers, 1} {
		bytes := chunks * dfs.DefaultChunkSize
		if (chunks == 1 || size > dfs.DefaultChunkSize) && g.shared.takeSpare(bytes-mediumBytes) {
			return bytes, func() {
				g.shared.release(bytes - mediumBytes)
				giveReserve()
			}
		}
	}
	return mediumBytes, giveReserve
}

// admitTransfer waits for one of the gateway's slots for large transfers, and passes its release to later.
func (g *Gateway) admitTransfer(ctx context.Context, remote string, later func(undo func())) error {
	address := admission.Address(remote)
	if err := g.transfers.Wait(ctx, address, allowanceTimeout); err != nil {
		return err
	}
	later(func() { g.transfers.Give(address) })
	return nil
}

// sharedMemory is a pool of memory. It only counts the bytes that transfers hold beyond their guaranteed leanBytes.
type sharedMemory struct {
	size int64
	lock chan struct{} // held by the caller of awaitInTurn that is first in line

	mu       sync.Mutex // guards what follows
	used     int64
	lent     int64         // the part of used that comes back once a chunk is stored, however slow its client
	released chan struct{} // closed when used shrinks
}

func newSharedMemory(size int64) *sharedMemory {
	return &sharedMemory{size: size, lock: make(chan struct{}, 1), released: make(chan struct{})}
}

// takeSpare takes bytes if the pool is then at most half used. It does not wait.
func (m *sharedMemory) takeSpare(bytes int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.takeWithin(m.size/2, bytes)
}

// takeAny takes bytes if they are free.
func (m *sharedMemory) takeAny(bytes int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.takeWithin(m.size, bytes)
}

// lend is takeSpare for client.UploadOptions.Borrow.
func (m *sharedMemory) lend(bytes int64) (giveBack func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.takeWithin(m.size/2, bytes) {
		return nil
	}
	m.lent += bytes
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.lent -= bytes
		m.shrink(bytes)
	}
}

// takeBeforeLoans takes bytes if the pool then has at most limit bytes in use. It waits only if the bytes would fit
// once the lent buffers have come back.
func (m *sharedMemory) takeBeforeLoans(ctx context.Context, limit, bytes int64) bool {
	return m.take(ctx, loanTimeout, limit, bytes, func() bool { return m.used-m.lent+bytes <= limit })
}

// await takes bytes as soon as they are free.
func (m *sharedMemory) await(ctx context.Context, bytes int64) bool {
	return m.take(ctx, allowanceTimeout, m.size, bytes, func() bool { return true })
}

// awaitInTurn is await in the order of the calls, for work at the speed of the cluster. Errors: dfs.OverLimit.
func (m *sharedMemory) awaitInTurn(ctx context.Context, bytes int64) (giveBack func(), _ error) {
	ctx, cancel := context.WithTimeout(ctx, allowanceTimeout)
	defer cancel()
	select {
	case m.lock <- struct{}{}:
		defer func() { <-m.lock }()
	case <-ctx.Done():
		return nil, errNoMemory
	}
	if !m.await(ctx, bytes) {
		return nil, errNoMemory
	}
	return func() { m.release(bytes) }, nil
}

// take takes bytes if the pool then has at most limit bytes in use. Otherwise it waits for releases, until the
// timeout or until worthWaiting returns false. It calls worthWaiting with mu held.
func (m *sharedMemory) take(ctx context.Context, timeout time.Duration, limit, bytes int64, worthWaiting func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		m.mu.Lock()
		taken := m.takeWithin(limit, bytes)
		wait, released := !taken && worthWaiting(), m.released
		m.mu.Unlock()
		if !wait {
			return taken
		}
		select {
		case <-released:
		case <-ctx.Done():
			return false
		}
	}
}

// takeWithin is called with mu held.
func (m *sharedMemory) takeWithin(limit, bytes int64) bool {
	if m.used+bytes > limit {
		return false
	}
	m.used += bytes
	return true
}

func (m *sharedMemory) release(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.shrink(bytes)
}

// shrink is called with mu held.
func (m *sharedMemory) shrink(bytes int64) {
	m.used -= bytes
	close(m.released)
	m.released = make(chan struct{})
}
