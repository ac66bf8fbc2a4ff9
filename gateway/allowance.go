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
// brings a transfer up to mediumBytes, and Gateway.shared supplies the rest.
//
// An upload with less memory writes smaller chunks, which its file keeps for good. So that uploads are the last to
// go short, each use may take memory only while the pool stays below a limit:
//
//   - Up to half of the reserve: downloads. Uploads may fill the reserve.
//   - Up to half of the shared pool: downloads, the extra buffers that speed an upload up, and chunks above the
//     default size, in a cluster whose chunk-size setting is larger.
//   - Up to three quarters of the shared pool: the one chunk of the default size that an upload owns.
//   - All of the shared pool: copies, and uploads that need larger chunks than they can own, and therefore borrow the
//     buffer of each chunk. Both return the memory soon, so slow clients cannot tie up the last quarter.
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
func (x *Exchange) Allowance(size, minChunk int64) (Allowance, error) {
	return x.AllowanceFor(x.gateway.Own, size, minChunk)
}

// AllowanceFor reserves the memory for a user's upload of size bytes, -1 for unknown, until the exchange ends.
// Normally that is one chunk of the cluster's chunk size. When memory is short the upload gets a smaller chunk, so
// that it need not wait for slow clients. An upload that cannot own a chunk of minChunk bytes borrows the buffer of
// each chunk instead. Errors: dfs.OverLimit.
func (x *Exchange) AllowanceFor(user User, size, minChunk int64) (Allowance, error) {
	return x.gateway.AllowanceFor(x.Context, user, x.Address, size, minChunk, x.Defer)
}

// Allowance is AllowanceFor with the gateway's own client.
func (g *Gateway) Allowance(ctx context.Context, remote string, size, minChunk int64,
	onEnd func(undo func())) (Allowance, error) {
	return g.AllowanceFor(ctx, g.Own, remote, size, minChunk, onEnd)
}

// AllowanceFor is Exchange.AllowanceFor for a protocol without HTTP. It passes cleanup functions to onEnd. The
// caller must run them when the transfer is over, also after an error.
func (g *Gateway) AllowanceFor(ctx context.Context, user User, remote string, size, minChunk int64,
	onEnd func(undo func())) (Allowance, error) {
	roundedUp := (minChunk + mediumBytes - 1) / mediumBytes * mediumBytes
	chunk := max(dfs.DefaultChunkSize, roundedUp)
	normal := Allowance{Chunks: 1, ChunkSize: chunk}
	if size >= 0 && size <= dfs.BlockSize { // so small that it needs no transfer slot
		return normal, nil
	}
	if err := g.admitTransfer(ctx, remote, onEnd); err != nil {
		return Allowance{}, err
	}
	needed := chunk // the bytes that one chunk of this upload really takes
	if size >= 0 {
		needed = min(size, chunk)
	}
	if needed <= leanBytes {
		return normal, nil
	}
	if configured := user.chunkSize(); configured > chunk && g.ownLargeChunk(ctx, configured, size, onEnd) {
		return Allowance{Chunks: 1, ChunkSize: configured, lender: g.shared}, nil
	}
	owned := g.ownChunk(ctx, needed, minChunk, onEnd)
	switch {
	case owned == needed && needed <= mediumBytes: // the whole upload fits into the memory that it owns
		return normal, nil
	case owned == needed: // the upload owns one chunk, and may borrow more buffers for speed
		return Allowance{Chunks: 1, ChunkSize: chunk, lender: g.shared}, nil
	case owned >= minChunk: // memory is short, so the upload writes smaller chunks
		return Allowance{Chunks: 1, ChunkSize: owned}, nil
	}
	// Memory is short, and the upload cannot use smaller chunks.
	return Allowance{Chunks: 1, ChunkSize: chunk, lender: g.shared, borrowsAll: true}, nil
}

// ownLargeChunk tries to reserve a chunk above the default size for an upload of size bytes, and tells whether it
// has succeeded.
func (g *Gateway) ownLargeChunk(ctx context.Context, chunk, size int64, onEnd func(undo func())) bool {
	if size >= 0 {
		chunk = min(chunk, size)
	}
	if chunk <= dfs.DefaultChunkSize || !g.shared.takeAwaitingLoans(ctx, g.shared.size/2, chunk) {
		return false
	}
	onEnd(func() { g.shared.release(chunk) })
	return true
}

// ownChunk reserves memory for an upload whose chunk takes needed bytes, and returns how many bytes the upload then
// owns: needed, or else mediumBytes, or else only the guaranteed leanBytes. No upload gets more than the default
// chunk size here.
func (g *Gateway) ownChunk(ctx context.Context, needed, minChunk int64, onEnd func(undo func())) int64 {
	medium := min(needed, mediumBytes)
	if needed > dfs.DefaultChunkSize || !g.reserve.takeAny(medium-leanBytes) {
		return leanBytes
	}
	releaseReserve := func() { g.reserve.release(medium - leanBytes) }
	owned := needed
	switch rest := needed - medium; {
	case rest == 0: // the reserve covers the whole chunk
	case g.shared.takeAwaitingLoans(ctx, g.shared.size/4*3, rest):
		onEnd(func() { g.shared.release(rest) })
	case minChunk > medium: // a medium chunk would be too small for this upload
		releaseReserve()
		return leanBytes
	default:
		owned = medium
	}
	onEnd(releaseReserve)
	return owned
}

// ReserveCopy takes the memory for a copy within the cluster, until the exchange ends. Errors: dfs.OverLimit.
func (x *Exchange) ReserveCopy(bytes int64) error {
	if bytes <= dfs.BlockSize {
		return nil
	}
	if err := x.gateway.admitTransfer(x.Context, x.Address, x.Defer); err != nil {
		return err
	}
	if bytes <= leanBytes {
		return nil
	}
	giveBack, err := x.gateway.shared.awaitInTurn(x.Context, bytes-leanBytes)
	if err == nil {
		x.Defer(giveBack)
	}
	return err
}

// borrowForDownload takes spare memory for a download of size bytes, without waiting. It returns how many bytes the
// download may buffer until giveBack is called. A download never buffers more than its size. So if that size is
// covered, the result is simply the size of a whole chunk.
func (g *Gateway) borrowForDownload(size int64) (memory int64, giveBack func()) {
	if size <= leanBytes {
		return dfs.DefaultChunkSize, func() {}
	}
	reserved := min(size, mediumBytes) - leanBytes
	if !g.reserve.takeSpare(reserved) {
		return leanBytes, func() {}
	}
	releaseReserve := func() { g.reserve.release(reserved) }
	if size <= mediumBytes {
		return dfs.DefaultChunkSize, releaseReserve
	}
	for _, chunks := range []int64{maxBuffers, 1} {
		if chunks > 1 && size <= dfs.DefaultChunkSize { // the download has only one chunk
			continue
		}
		bytes := chunks * dfs.DefaultChunkSize
		if g.shared.takeSpare(bytes - mediumBytes) {
			return bytes, func() {
				g.shared.release(bytes - mediumBytes)
				releaseReserve()
			}
		}
	}
	return mediumBytes, releaseReserve
}

// admitTransfer waits for one of the gateway's slots for large transfers, and passes its release to onEnd.
func (g *Gateway) admitTransfer(ctx context.Context, remote string, onEnd func(undo func())) error {
	address := admission.Address(remote)
	if err := g.transfers.Wait(ctx, address, allowanceTimeout); err != nil {
		return err
	}
	onEnd(func() { g.transfers.Give(address) })
	return nil
}

// sharedMemory is a pool of memory. It only counts the bytes that transfers hold beyond their guaranteed leanBytes.
type sharedMemory struct {
	size int64
	turn chan struct{} // a lock, held by the caller of awaitInTurn that is first in line

	mu       sync.Mutex // guards what follows
	used     int64
	lent     int64         // the part of used that lend has given out; it comes back once a chunk is stored
	released chan struct{} // closed when used shrinks
}

func newSharedMemory(size int64) *sharedMemory {
	return &sharedMemory{size: size, turn: make(chan struct{}, 1), released: make(chan struct{})}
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

// lend implements client.UploadOptions.Borrow. It takes bytes as takeSpare does, and counts them as lent. It returns
// nil to refuse.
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

// takeAwaitingLoans takes bytes if the pool then has at most limit bytes in use. It waits only if the bytes would
// fit once the lent buffers have come back.
func (m *sharedMemory) takeAwaitingLoans(ctx context.Context, limit, bytes int64) bool {
	return m.take(ctx, loanTimeout, limit, bytes, func() bool { return m.used-m.lent+bytes <= limit })
}

// await takes bytes as soon as they are free. It returns false after allowanceTimeout, or when ctx ends.
func (m *sharedMemory) await(ctx context.Context, bytes int64) bool {
	return m.take(ctx, allowanceTimeout, m.size, bytes, func() bool { return true })
}

// awaitInTurn is like await, but serves its callers in the order of their arrival. It is for memory that is given
// back soon, however slow the client is. Errors: dfs.OverLimit.
func (m *sharedMemory) awaitInTurn(ctx context.Context, bytes int64) (giveBack func(), _ error) {
	ctx, cancel := context.WithTimeout(ctx, allowanceTimeout)
	defer cancel()
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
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
		wait := !taken && worthWaiting()
		released := m.released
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

// takeWithin takes bytes if the pool then has at most limit bytes in use. The caller holds mu.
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

// shrink returns bytes to the pool and wakes all waiters. The caller holds mu.
func (m *sharedMemory) shrink(bytes int64) {
	m.used -= bytes
	close(m.released)
	m.released = make(chan struct{})
}
