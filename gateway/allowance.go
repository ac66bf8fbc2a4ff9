package gateway

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Each transfer has leanBytes, so that slow clients take little, and there can be many. It takes the
// rest of mediumBytes from the gateway's reserve, and what it wants beyond that from the shared memory. A
// file keeps small chunks for good, so the chunks of uploads shrink last:
//
//   - Downloads get only the first half of the reserve.
//   - The first half of the shared memory serves all, also the buffers that only add speed, and chunks
//     of the cluster's chunk-size where that is above the default.
//   - Its third quarter serves the one whole chunk of each upload.
//   - Its last quarter is never held for long, however slow clients are. It serves copies, and uploads that
//     need larger chunks than they can own. Those borrow the buffer of each chunk in turn.
const (
	leanBytes        = admission.TransferBuffer
	mediumBytes      = 1 << 20
	maxBuffers       = 3               // of one transfer; they keep the DataNodes busy
	loanTimeout      = 5 * time.Second // of an upload that waits for borrowed buffers to come back
	allowanceTimeout = 30 * time.Second
)

// UnknownSizeChunk is the least size of chunks for an upload that may have any size. It allows 128 GiB.
const UnknownSizeChunk = mediumBytes

var errNoMemory = dfs.Errorf(dfs.OverLimit, "this gateway has no memory for another large transfer; try again, or use another server")

// Allowance is the memory of one upload.
type Allowance struct {
	Chunks    int
	ChunkSize int64 // bytes

	lender     *sharedMemory // of further buffers; may be nil
	borrowsAll bool          // it owns only leanBytes
}

// Bytes returns all of it, without what the upload may borrow.
func (a Allowance) Bytes() int64 {
	if a.borrowsAll {
		return leanBytes
	}
	return int64(a.Chunks) * a.ChunkSize
}

// Shape keeps an upload within the allowance.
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

// AllowanceFor returns the memory for a user's upload of size bytes, -1 for unknown, until the exchange ends.
// That is one chunk of the cluster's size, or a smaller one when none is left, so nobody waits for slow
// clients. If least says that chunks must be larger, the upload borrows them. Errors: dfs.OverLimit.
func (x *Exchange) AllowanceFor(user User, size, least int64) (Allowance, error) {
	return x.gateway.AllowanceFor(x.Context, user, x.Address, size, least, x.Defer)
}

// Allowance is AllowanceFor with the gateway's own client.
func (g *Gateway) Allowance(ctx context.Context, remote string, size, least int64, later func(undo func())) (Allowance, error) {
	return g.AllowanceFor(ctx, g.Own, remote, size, least, later)
}

// AllowanceFor is Exchange.AllowanceFor for a protocol without HTTP. What later is given must be called when the
// transfer is over, also after an error.
func (g *Gateway) AllowanceFor(ctx context.Context, user User, remote string, size, least int64, later func(undo func())) (Allowance, error) {
	chunk := max(dfs.DefaultChunkSize, (least+mediumBytes-1)/mediumBytes*mediumBytes)
	whole := Allowance{Chunks: 1, ChunkSize: chunk}
	if size >= 0 && size <= dfs.BlockSize {
		return whole, nil
	}
	if err := g.admitTransfer(ctx, remote, later); err != nil {
		return Allowance{}, err
	}
	buffer := chunk
	if size >= 0 {
		buffer = min(size, chunk)
	}
	if buffer <= leanBytes {
		return whole, nil
	}
	if large := user.chunkSize(); large > chunk && g.ownLargeChunk(ctx, large, size, later) {
		return Allowance{Chunks: 1, ChunkSize: large, lender: g.shared}, nil
	}
	own := g.ownChunk(ctx, buffer, least, later)
	switch {
	case own == buffer && buffer <= mediumBytes:
		return whole, nil
	case own < buffer && own >= least:
		return Allowance{Chunks: 1, ChunkSize: own}, nil
	}
	whole.lender = g.shared
	whole.borrowsAll = own < buffer
	return whole, nil
}

// ownLargeChunk tells whether an upload of size bytes gets to keep a chunk above the default size.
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

// ownChunk returns how many bytes an upload that wants a buffer gets to keep: all, mediumBytes or leanBytes.
// It takes nothing for chunks that would be smaller than least.
func (g *Gateway) ownChunk(ctx context.Context, buffer, least int64, later func(undo func())) int64 {
	medium := min(buffer, mediumBytes)
	if buffer > dfs.DefaultChunkSize || !g.reserve.takeAny(medium-leanBytes) {
		return leanBytes
	}
	giveReserve := func() { g.reserve.release(medium - leanBytes) }
	switch {
	case buffer == medium:
	case g.shared.takeBeforeLoans(ctx, g.shared.size/4*3, buffer-medium):
		later(func() { g.shared.release(buffer - medium) })
	case least > medium:
		giveReserve()
		return leanBytes
	default:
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
		return dfs.DefaultChunkSize, func() {} // it holds no more than it has
	}
	reserved := min(size, mediumBytes) - leanBytes
	if !g.reserve.takeSpare(reserved) {
		return leanBytes, func() {}
	}
	giveReserve := func() { g.reserve.release(reserved) }
	if size <= mediumBytes {
		return dfs.DefaultChunkSize, giveReserve
	}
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

func (g *Gateway) admitTransfer(ctx context.Context, remote string, later func(undo func())) error {
	address := admission.Address(remote)
	if err := g.transfers.Wait(ctx, address, allowanceTimeout); err != nil {
		return err
	}
	later(func() { g.transfers.Give(address) })
	return nil
}

// sharedMemory counts the bytes that transfers hold beyond their own.
type sharedMemory struct {
	size int64
	lock chan struct{} // is full while a caller of awaitInTurn is next

	mu       sync.Mutex // guards what follows
	used     int64
	lent     int64         // of used: it comes back once a chunk is stored, however slow its client is
	released chan struct{} // closed when used shrinks
}

func newSharedMemory(size int64) *sharedMemory {
	return &sharedMemory{size: size, lock: make(chan struct{}, 1), released: make(chan struct{})}
}

// takeSpare takes bytes from the first half.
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

// takeBeforeLoans takes bytes from below a limit, and waits if loans are in the way.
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

// take tries for as long as worthWaiting, which is called with mu held, says.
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
