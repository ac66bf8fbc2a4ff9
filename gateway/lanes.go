package gateway

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxTransfers = 128
	narrowBytes  = 1 << 20  // that each of them may have
	wideBytes    = 72 << 20 // that they share beyond that
	wideChunks   = 3        // keep the DataNodes busy
	lanePatience = 30 * time.Second
)

// Lane is the memory of one transfer.
type Lane struct {
	Chunks    int
	ChunkSize int64 // bytes
}

// Bytes returns all of it.
func (l Lane) Bytes() int64 { return int64(l.Chunks) * l.ChunkSize }

// Shape keeps an upload within the lane.
func (l Lane) Shape(options *client.UploadOptions) {
	options.Buffers, options.ChunkSize = l.Chunks, l.ChunkSize
}

// Lane returns the memory for a transfer of size bytes, -1 for unknown, until the exchange ends.
// The first transfers get several chunks, the next get one, and the rest make do with a smaller
// one. So nobody waits for those who are slow, unless chunks must have more than 1 MiB, which
// least says. Errors: dfs.OverLimit.
func (x *Exchange) Lane(size, least int64) (Lane, error) {
	return x.gate.Lane(x.Context, x.Address, size, least, x.Defer)
}

// Lane is Exchange.Lane for a face without HTTP. What later is given must be called when the
// transfer is over, also after an error.
func (g *Gate) Lane(ctx context.Context, remote string, size, least int64, later func(undo func())) (Lane, error) {
	chunk := max(dfs.DefaultChunkSize, (least+narrowBytes-1)/narrowBytes*narrowBytes)
	if size >= 0 && size <= dfs.BlockSize {
		return Lane{1, chunk}, nil
	}
	address := admission.Address(remote)
	if err := g.transfers.Wait(ctx, address, lanePatience); err != nil {
		return Lane{}, err
	}
	later(func() { g.transfers.Give(address) })
	lane := Lane{1, chunk}
	switch {
	case size >= 0 && size <= narrowBytes:
		return lane, nil
	case (size < 0 || size > chunk) && g.wide.TryAcquire(wideChunks*chunk+wideBytes/3):
		g.wide.Release(wideBytes / 3)
		lane.Chunks = wideChunks
	case g.wide.TryAcquire(chunk):
	case least <= narrowBytes:
		return Lane{1, narrowBytes}, nil
	default:
		ctx, cancel := context.WithTimeout(ctx, lanePatience)
		defer cancel()
		if g.wide.Acquire(ctx, chunk) != nil {
			return Lane{}, dfs.Errorf(dfs.OverLimit, "this gateway has no memory for another large upload; try again, or start a second gateway")
		}
	}
	later(func() { g.wide.Release(lane.Bytes()) })
	return lane, nil
}
