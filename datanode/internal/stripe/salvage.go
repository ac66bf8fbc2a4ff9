package stripe

import (
	"cmp"
	"context"
	"io"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// Salvage writes a data chunk of which no replica is whole. Each block comes from a holder that has it
// right, or is decoded from the same block of the stripe, which may be nil. Where the block checksums
// are lost too, the result is a guess: the caller must compare the checksum of the whole.
func (n *Node) Salvage(ctx context.Context, chunk protocol.Shard, s *protocol.Stripe, to io.Writer) error {
	replicas := n.openRemains(ctx, chunk)
	var shards []*remains
	if s != nil {
		for _, shard := range s.Shards {
			if shard.ID == chunk.ID {
				shards = append(shards, replicas)
			} else {
				shards = append(shards, n.openRemains(ctx, shard))
			}
		}
	}
	for at := int64(0); at < chunk.Size; at += dfs.BlockSize {
		block, trust := replicas.block(ctx, at)
		// Unless a replica has the block verified, try to decode a more trustworthy one: first from verified blocks
		// of the other shards, then from unverified ones.
		for level := verified; s != nil && level > trust; level-- {
			decoded, err := decodeBlock(ctx, s, shards, Index(s, chunk.ID), at, level)
			if err != nil {
				return err
			}
			if decoded != nil {
				block, trust = decoded, level
			}
		}
		if trust == lost {
			return cmp.Or[error](ctx.Err(), dfs.Errorf(dfs.Corrupt, "the block at byte %d of chunk %s is damaged or unreachable on every replica, and cannot be decoded", at, chunk.ID))
		}
		if _, err := to.Write(block[:min(dfs.BlockSize, chunk.Size-at)]); err != nil {
			return err
		}
	}
	return nil
}

// decodeBlock computes the block of one shard at an offset from the blocks of the other shards. It uses only
// blocks with at least the given trust, and returns nil if there are too few.
func decodeBlock(ctx context.Context, s *protocol.Stripe, shards []*remains, index int, at int64, level trust) ([]byte, error) {
	blocks := make([][]byte, len(shards))
	needed := s.Data
	for i := 0; i < len(shards) && needed > 0; i++ {
		if block, trust := shards[i].block(ctx, at); i != index && trust >= level {
			blocks[i] = block
			needed--
		}
	}
	if needed > 0 {
		return nil, nil
	}
	coder, err := coderOf(codeOf(s))
	if err != nil {
		return nil, err
	}
	if err := coder.ReconstructData(blocks); err != nil {
		return nil, dfs.Errorf(dfs.Internal, "chunk %s cannot be decoded: %w", shards[index].ID, err)
	}
	return blocks[index], nil
}

// trust is what is known of the bytes of a block.
type trust int

const (
	lost       trust = iota // no holder has a good copy
	unverified              // no holder has the block checksums
	verified                // it matches its block checksum
)

// remains reads the damaged replicas of one shard block by block, and picks a good copy of each block.
type remains struct {
	protocol.Shard // without the holders that have failed
	node           *Node
	blocks         []dfs.Checksum // nil if no holder has them

	start   int64    // the offset in the shard at which the windows begin
	windows [][]byte // the same range of the shard, as each holder has sent it
}

func (n *Node) openRemains(ctx context.Context, shard protocol.Shard) *remains {
	r := &remains{Shard: shard, node: n}
	r.Holders = slices.Clone(shard.Holders)
	r.load(ctx, 0)
	return r
}

// block returns the block at an offset, padded with zeros. It loads other windows if the offset is outside them.
func (r *remains) block(ctx context.Context, at int64) ([]byte, trust) {
	if at >= r.Size {
		return make([]byte, dfs.BlockSize), verified
	}
	if start := at - at%protocol.MaxSalvageRange; start != r.start {
		r.load(ctx, start)
	}
	for _, data := range r.windows {
		block := data[at-r.start:][:dfs.BlockSize]
		if r.blocks == nil {
			return block, unverified
		}
		if checkBlocks(r.blocks, at, block[:min(dfs.BlockSize, r.Size-at)]) == nil {
			return block, verified
		}
	}
	return nil, lost
}

// load reads the window at start from every holder, and drops the holders that fail.
func (r *remains) load(ctx context.Context, start int64) {
	r.start = start
	r.windows = nil
	length := min(protocol.MaxSalvageRange, r.Size-start)
	r.Holders = slices.DeleteFunc(r.Holders, func(holder protocol.Target) bool {
		data := make([]byte, roundUp(length))
		if r.fetch(ctx, holder, data[:length]) != nil {
			return true
		}
		r.node.Count(int(length))
		r.windows = append(r.windows, data)
		return false
	})
}

// fetch reads the current window from one holder. It keeps the holder's block checksums if they add up to the
// checksum of the shard.
func (r *remains) fetch(ctx context.Context, holder protocol.Target, data []byte) error {
	header := peer.RangeHeader(r.start, len(data))
	header.Set(protocol.HeaderSalvage, r.CRC32C.String())
	download, err := r.node.remote().Get(ctx, holder, r.ID, header)
	if err != nil {
		return err
	}
	defer download.Close()
	blocks, err := protocol.ParseBlocks(download.Response.Header.Get(protocol.HeaderBlocks), r.Size)
	if err == nil && combined(blocks, r.Size) == r.CRC32C {
		r.blocks = blocks
	}
	return download.Fill(data)
}
