package stripe

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync"

	"github.com/klauspost/reedsolomon"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// A parity chunk is the parity of the data chunks, each padded with zeros to the size of the largest,
// and then a description of the stripe: magic, format, K, M and the number of this parity chunk, and
// for each data chunk its ID, its size and the checksums of its blocks. A reader of a range needs
// those checksums when the chunk itself is lost.
const (
	magic  = "dfsp"
	format = 1
)

var coders sync.Map // dfs.Redundancy to reedsolomon.Encoder, which keeps the matrices that it has inverted

// coderOf returns the Reed-Solomon code. The matrix is part of the format.
func coderOf(code dfs.Redundancy) (reedsolomon.Encoder, error) {
	if known, ok := coders.Load(code); ok {
		return known.(reedsolomon.Encoder), nil
	}
	coder, err := reedsolomon.New(int(code.Data), int(code.Parity), reedsolomon.WithCauchyMatrix(), reedsolomon.WithMaxGoroutines(1))
	if err != nil {
		return nil, dfs.Errorf(dfs.Internal, "there is no code %s: %w", code, err)
	}
	coders.Store(code, coder)
	return coder, nil
}

func codeOf(s *protocol.Stripe) dfs.Redundancy {
	return dfs.Redundancy{Data: uint8(s.Data), Parity: uint8(len(s.Shards) - s.Data)}
}

func dataSizes(s *protocol.Stripe) []int64 {
	sizes := make([]int64, s.Data)
	for i := range sizes {
		sizes[i] = s.Shards[i].Size
	}
	return sizes
}

// Check finds out whether a stripe makes sense. Errors: dfs.Invalid.
func Check(s *protocol.Stripe) error {
	if s == nil || s.Data < 0 || s.Data > dfs.MaxDataShards || len(s.Shards) > s.Data+dfs.MaxParityShards || !codeOf(s).Coded() {
		return dfs.Errorf(dfs.Invalid, "the stripe is missing, or has an impossible code")
	}
	for i, shard := range s.Shards {
		switch {
		case shard.ID == 0 || Index(s, shard.ID) != i:
			return dfs.Errorf(dfs.Invalid, "shard %d of the stripe has no ID of its own", i)
		// A data chunk has a size that can be encoded; those sizes fix that of the parity.
		case i < s.Data && !dfs.Codable(shard.Size), i >= s.Data && shard.Size != dfs.ParitySize(dataSizes(s)):
			return dfs.Errorf(dfs.Invalid, "shard %s cannot have %d bytes", shard.ID, shard.Size)
		case len(shard.Holders) > protocol.MaxShardHolders:
			return dfs.Errorf(dfs.Invalid, "shard %s has %d holders; at most %d may be named", shard.ID, len(shard.Holders), protocol.MaxShardHolders)
		}
	}
	return nil
}

// Index returns which shard a chunk is, -1 for none.
func Index(s *protocol.Stripe, id dfs.ChunkID) int {
	return slices.IndexFunc(s.Shards, func(shard protocol.Shard) bool { return shard.ID == id })
}

// describe returns what ends the parity chunk that is shard number index. Blocks are the checksums
// of each data chunk.
func describe(s *protocol.Stripe, index int, blocks [][]dfs.Checksum) []byte {
	code := codeOf(s)
	text := append([]byte(magic), format, code.Data, code.Parity, byte(index-s.Data))
	for i, shard := range s.Shards[:s.Data] {
		text = binary.LittleEndian.AppendUint64(text, uint64(shard.ID))
		text = binary.LittleEndian.AppendUint32(text, uint32(shard.Size))
		for _, sum := range blocks[i] {
			text = binary.LittleEndian.AppendUint32(text, uint32(sum))
		}
	}
	return text
}

// parseDescription returns the checksums in what describe has written. It accepts only the
// description of this very shard, with checksums that amount to those of the namespace.
func parseDescription(s *protocol.Stripe, index int, text []byte) ([][]dfs.Checksum, error) {
	// The head is the magic and one byte each for the format, K, M and the number of the parity chunk. Each data
	// chunk has an ID of 8 bytes and a size of 4, before its block checksums of 4 bytes each.
	const head, perChunk = len(magic) + 4, 12
	wrong := dfs.Errorf(dfs.Corrupt, "chunk %s does not describe its stripe", s.Shards[index].ID)
	if int64(len(text)) != s.Shards[index].Size-slices.Max(dataSizes(s)) {
		return nil, wrong
	}
	blocks, rest := make([][]dfs.Checksum, s.Data), text[head:]
	for i, shard := range s.Shards[:s.Data] {
		rest = rest[perChunk:]
		for range roundUp(shard.Size) / dfs.BlockSize {
			blocks[i], rest = append(blocks[i], dfs.Checksum(binary.LittleEndian.Uint32(rest))), rest[4:]
		}
		if combined(blocks[i], shard.Size) != shard.CRC32C {
			return nil, wrong
		}
	}
	if !bytes.Equal(text, describe(s, index, blocks)) {
		return nil, wrong
	}
	return blocks, nil
}

// roundUp rounds a size in bytes up to whole blocks.
func roundUp(size int64) int64 { return (size + dfs.BlockSize - 1) / dfs.BlockSize * dfs.BlockSize }

// combined returns the checksum of a chunk from those of its blocks.
func combined(blocks []dfs.Checksum, size int64) (sum dfs.Checksum) {
	for _, block := range blocks {
		sum, size = dfs.Combine(sum, block, min(size, dfs.BlockSize)), size-dfs.BlockSize
	}
	return sum
}

// checkBlocks compares bytes of a chunk, from the beginning of a block to the end of one, with the
// checksums of all its blocks. Errors: dfs.Corrupt.
func checkBlocks(blocks []dfs.Checksum, at int64, data []byte) error {
	for block := range slices.Chunk(data, dfs.BlockSize) {
		if sum, want := dfs.ChecksumOf(block), blocks[at/dfs.BlockSize]; sum != want {
			return dfs.Errorf(dfs.Corrupt, "the block at byte %d has the checksum %s, not %s", at, sum, want)
		}
		at += dfs.BlockSize
	}
	return nil
}
