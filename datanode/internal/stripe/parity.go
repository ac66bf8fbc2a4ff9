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

	headSize      = len(magic) + 4 // the magic, and one byte each for the format, K, M and the parity chunk's number
	chunkHeadSize = 8 + 4          // the ID and the size of a data chunk, which precede its block checksums
)

// coders maps a dfs.Redundancy to its reedsolomon.Encoder. Encoders are reused, because each caches the matrices that
// it has inverted.
var coders sync.Map

// coderOf returns the Reed-Solomon encoder of a code. The choice of a Cauchy matrix is part of the stored format.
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
	if s == nil || !hasValidCode(s) {
		return dfs.Errorf(dfs.Invalid, "the stripe is missing, or has an impossible code")
	}
	for i, shard := range s.Shards {
		switch {
		case shard.ID == 0 || Index(s, shard.ID) != i:
			return dfs.Errorf(dfs.Invalid, "shard %d of the stripe has no ID of its own", i)
		case !hasValidSize(s, i):
			return dfs.Errorf(dfs.Invalid, "shard %s cannot have %d bytes", shard.ID, shard.Size)
		case len(shard.Holders) > protocol.MaxShardHolders:
			return dfs.Errorf(dfs.Invalid, "shard %s has %d holders; at most %d may be named", shard.ID, len(shard.Holders), protocol.MaxShardHolders)
		}
	}
	return nil
}

// hasValidCode tells whether the numbers of data and parity shards make an erasure code.
func hasValidCode(s *protocol.Stripe) bool {
	// The upper bounds come first, because codeOf cuts the numbers to a byte.
	if s.Data < 0 || s.Data > dfs.MaxDataShards {
		return false
	}
	return len(s.Shards) <= s.Data+dfs.MaxParityShards && codeOf(s).Coded()
}

// hasValidSize tells whether a shard has a possible size. The size of the parity follows from the sizes of the data.
func hasValidSize(s *protocol.Stripe, index int) bool {
	size := s.Shards[index].Size
	if index < s.Data {
		return dfs.Codable(size)
	}
	return size == dfs.ParitySize(dataSizes(s))
}

// Index returns the index of a chunk in s.Shards, or -1 if it is no shard of the stripe.
func Index(s *protocol.Stripe, id dfs.ChunkID) int {
	return slices.IndexFunc(s.Shards, func(shard protocol.Shard) bool { return shard.ID == id })
}

// describe returns the description that ends the parity chunk s.Shards[index]. Blocks has the block checksums of
// each data chunk.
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

// parseDescription returns the block checksums of each data chunk from text, the description in the parity chunk
// s.Shards[index]. It fails unless text describes exactly this shard, and the block checksums combine into the chunk
// checksums that the namespace knows.
func parseDescription(s *protocol.Stripe, index int, text []byte) ([][]dfs.Checksum, error) {
	wrong := dfs.Errorf(dfs.Corrupt, "chunk %s does not describe its stripe", s.Shards[index].ID)
	parityBytes := slices.Max(dataSizes(s))
	if int64(len(text)) != s.Shards[index].Size-parityBytes {
		return nil, wrong
	}
	// Only the checksums are parsed. The other fields are skipped here, and verified by the comparison at the end.
	blocks := make([][]dfs.Checksum, s.Data)
	rest := text[headSize:]
	for i, shard := range s.Shards[:s.Data] {
		rest = rest[chunkHeadSize:]
		for range roundUp(shard.Size) / dfs.BlockSize {
			sum := dfs.Checksum(binary.LittleEndian.Uint32(rest))
			blocks[i] = append(blocks[i], sum)
			rest = rest[4:]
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
		sum = dfs.Combine(sum, block, min(size, dfs.BlockSize)) // the last block may be short
		size -= dfs.BlockSize
	}
	return sum
}

// checkBlocks verifies data, which is whole blocks of a chunk from the offset at on. Blocks has the checksums of all
// blocks of that chunk. Errors: dfs.Corrupt.
func checkBlocks(blocks []dfs.Checksum, at int64, data []byte) error {
	for block := range slices.Chunk(data, dfs.BlockSize) {
		if sum, want := dfs.ChecksumOf(block), blocks[at/dfs.BlockSize]; sum != want {
			return dfs.Errorf(dfs.Corrupt, "the block at byte %d has the checksum %s, not %s", at, sum, want)
		}
		at += dfs.BlockSize
	}
	return nil
}
