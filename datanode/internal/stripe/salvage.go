package stripe

import (
	"context"
	"io"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// Salvage rebuilds a data chunk of which no replica is intact, and writes it to the writer. Each block comes from a
// holder that has a good copy of the block, or is decoded from the other shards of the stripe s. S is nil if the
// chunk is in no stripe. If the block checksums are lost too, the result is a guess, so the caller must verify the
// checksum of the whole chunk.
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
		block, best := replicas.block(ctx, at)
		// Unless a replica has the block verified, try to decode a more trustworthy one: first from verified blocks
		// of the other shards, then from unverified ones.
		for level := verified; s != nil && level > best; level-- {
			decoded, err := decodeBlock(ctx, s, shards, Index(s, chunk.ID), at, level)
			if err != nil {
				return err
			}
			if decoded != nil {
				block, best = decoded, level
				break
			}
		}
		if best == lost {
			if err := ctx.Err(); err != nil {
				return err // the reads may have failed only because ctx has ended
			}
			return dfs.Errorf(dfs.Corrupt, "the block at byte %d of chunk %s is damaged or unreachable on every replica, and cannot be decoded", at, chunk.ID)
		}
		if _, err := to.Write(block[:min(dfs.BlockSize, chunk.Size-at)]); err != nil {
			return err
		}
	}
	return nil
}

// decodeBlock computes the block at an offset of shards[index] from the blocks of the other shards. It uses only
// blocks with at least minTrust, and returns nil if there are too few.
func decodeBlock(ctx context.Context, s *protocol.Stripe, shards []*remains, index int, at int64, minTrust trust) ([]byte, error) {
	blocks := make([][]byte, len(shards))
	needed := s.Data
	for i := 0; i < len(shards) && needed > 0; i++ {
		block, level := shards[i].block(ctx, at)
		if i != index && level >= minTrust {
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

// trust is how far the bytes of a block can be trusted. A higher value is better.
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
	blocks         []dfs.Checksum // the block checksums; nil if no holder has them

	start   int64    // the offset in the shard at which the windows begin
	windows [][]byte // the same range of the shard, as each holder has sent it
}

func (n *Node) openRemains(ctx context.Context, shard protocol.Shard) *remains {
	r := &remains{Shard: shard, node: n}
	r.load(ctx, 0)
	return r
}

// block returns the block at an offset, padded with zeros. It loads other windows if the offset is outside them.
func (r *remains) block(ctx context.Context, at int64) ([]byte, trust) {
	if at >= r.Size {
		return make([]byte, dfs.BlockSize), verified // beyond its end, a shard is all padding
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
	var working []protocol.Target
	for _, holder := range r.Holders {
		data := make([]byte, roundUp(length)) // padded with zeros to whole blocks
		if r.fetch(ctx, holder, data[:length]) != nil {
			continue
		}
		r.node.Count(int(length))
		r.windows = append(r.windows, data)
		working = append(working, holder)
	}
	r.Holders = working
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
