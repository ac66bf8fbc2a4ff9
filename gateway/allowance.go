package gateway

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxTransfers      = 128
	narrowBytes       = 1 << 20  // that each of them may have
	wideBytes         = 72 << 20 // that they share beyond that
	wideChunks        = 3        // keep the DataNodes busy
	allowancePatience = 30 * time.Second
)

// Allowance is the memory of one transfer.
type Allowance struct {
	Chunks    int
	ChunkSize int64 // bytes
}

// Bytes returns all of it.
func (a Allowance) Bytes() int64 { return int64(a.Chunks) * a.ChunkSize }

// Shape keeps an upload within the allowance.
func (a Allowance) Shape(options *client.UploadOptions) {
	options.Buffers, options.ChunkSize = a.Chunks, a.ChunkSize
}

// Allowance returns the memory for a transfer of size bytes, -1 for unknown, until the exchange ends.
// The first transfers get several chunks, the next get one, and the rest make do with a smaller
// one. So nobody waits for those who are slow, unless chunks must have more than 1 MiB, which
// least says. Errors: dfs.OverLimit.
func (x *Exchange) Allowance(size, least int64) (Allowance, error) {
	return x.gate.Allowance(x.Context, x.Address, size, least, x.Defer)
}

// Allowance is Exchange.Allowance for a face without HTTP. What later is given must be called when the
// transfer is over, also after an error.
func (g *Gate) Allowance(ctx context.Context, remote string, size, least int64, later func(undo func())) (Allowance, error) {
	chunk := max(dfs.DefaultChunkSize, (least+narrowBytes-1)/narrowBytes*narrowBytes)
	if size >= 0 && size <= dfs.BlockSize {
		return Allowance{1, chunk}, nil
	}
	address := admission.Address(remote)
	if err := g.transfers.Wait(ctx, address, allowancePatience); err != nil {
		return Allowance{}, err
	}
	later(func() { g.transfers.Give(address) })
	allowance := Allowance{1, chunk}
	switch {
	case size >= 0 && size <= narrowBytes:
		return allowance, nil
	case (size < 0 || size > chunk) && g.spare(wideChunks*chunk):
		allowance.Chunks = wideChunks
	case g.spare(chunk):
	case least <= narrowBytes:
		return Allowance{1, narrowBytes}, nil
	default:
		ctx, cancel := context.WithTimeout(ctx, allowancePatience)
		defer cancel()
		if g.wide.Acquire(ctx, chunk) != nil {
			return Allowance{}, dfs.Errorf(dfs.OverLimit, "this gateway has no memory for another large upload; try again, or start a second gateway")
		}
	}
	later(func() { g.wide.Release(allowance.Bytes()) })
	return allowance, nil
}

// spare takes memory if a quarter is left then, for those who cannot make do with less.
func (g *Gate) spare(bytes int64) bool {
	taken := g.wide.TryAcquire(bytes + wideBytes/4)
	if taken {
		g.wide.Release(wideBytes / 4)
	}
	return taken
}
