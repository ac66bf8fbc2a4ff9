package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The leader converts replicated chunks to erasure coding with these commands. A stripe is Encoding while DataNodes
// compute its parity, and Sealed once that is proved right, so that extra replicas can go. It is Dissolving while its
// chunks get their replicas back. Its data and parity chunks are its shards.

// Stripe is data chunks and the parity chunks over them.
type Stripe = storage.Stripe

// The phases of a stripe.
const Encoding, Sealed, Dissolving = storage.Encoding, storage.Sealed, storage.Dissolving

// BeginStripe allocates Parity chunks for data chunks. Result.First is the ID of the stripe. Only the
// leader that began a stripe can seal it; a later leader drops it.
type BeginStripe struct {
	Data   []dfs.ChunkID
	Parity uint8
}

func (c *BeginStripe) code(x *codec.Coder) {
	x.ChunkIDs(&c.Data)
	codec.UpTo(x, &c.Parity, dfs.MaxParityShards)
}

func (c *BeginStripe) apply(tx *transaction) (Result, error) {
	id, err := tx.store.BeginStripe(c.Data, c.Parity)
	return Result{First: id}, err
}

// ReplaceStripe is BeginStripe for Data, the chunks of a stripe that are still in use. Sealing the
// new stripe frees the deleted chunks and the parity of the old one; no replica is made for that.
type ReplaceStripe struct {
	Stripe dfs.ChunkID // the ID of the old stripe
	Data   []dfs.ChunkID
}

func (c *ReplaceStripe) code(x *codec.Coder) {
	x.ChunkID(&c.Stripe)
	x.ChunkIDs(&c.Data)
}

func (c *ReplaceStripe) apply(tx *transaction) (Result, error) {
	id, err := tx.store.ReplaceStripe(c.Stripe, c.Data)
	return Result{First: id}, err
}

// SealStripe takes note that the parity was proved. The Retained nodes hold the shards, and Checksums are
// those of the parity chunks.
type SealStripe struct {
	Stripe    dfs.ChunkID
	Retained  []NodeNum
	Checksums []dfs.Checksum
}

func (c *SealStripe) code(x *codec.Coder) {
	x.ChunkID(&c.Stripe)
	codec.Nodes(x, &c.Retained)
	codec.List(x, &c.Checksums, func(sum *dfs.Checksum, x *codec.Coder) { x.Uint32((*uint32)(sum)) })
}

func (c *SealStripe) apply(tx *transaction) (Result, error) {
	return Result{}, tx.store.SealStripeAt(tx.now(), c.Stripe, c.Retained, c.Checksums)
}

// DissolveStripe says that the chunks of a sealed stripe are to get their replicas back.
type DissolveStripe struct{ Stripe dfs.ChunkID }

func (c *DissolveStripe) code(x *codec.Coder) { x.ChunkID(&c.Stripe) }

func (c *DissolveStripe) apply(tx *transaction) (Result, error) {
	return Result{}, tx.store.DissolveStripe(c.Stripe)
}

// DropStripe frees the parity of a stripe that was never sealed, or, with Wanted, of a dissolving
// one whose data chunks have that many replicas each.
type DropStripe struct {
	Stripe dfs.ChunkID
	Wanted []uint8
}

func (c *DropStripe) code(x *codec.Coder) {
	x.ChunkID(&c.Stripe)
	codec.List(x, &c.Wanted, func(count *uint8, x *codec.Coder) { codec.UpTo(x, count, dfs.MaxReplication) })
}

func (c *DropStripe) apply(tx *transaction) (Result, error) {
	return Result{}, tx.store.DropStripe(tx.now(), c.Stripe, c.Wanted)
}

// readable shows a chunk to a reader, with the DataNodes that can reconstruct it.
func (s *State) readable(id dfs.ChunkID, c *chunk.Chunk) Chunk {
	view := storage.ChunkOf(id, c, c.Replicas())
	view.Parity = s.ParityHolders(id)
	return view
}
