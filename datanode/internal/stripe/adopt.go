package stripe

import (
	"bytes"
	"context"
	"encoding/binary"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// This file recognizes stripes that the namespace does not know, so that the leader can adopt them: take them into
// its state without encoding them again.

// maxCandidates bounds how many occurrences of the magic Described tries.
const maxCandidates = 8

// Described returns the stripe that is described at the end of a parity chunk (see parity.go), or nil. Tail is the
// chunk's last bytes. A user's file can end in the same bytes, so only ComputeParity proves that the chunk is
// parity.
func Described(chunk protocol.ChunkInfo, tail []byte) *protocol.Stripe {
	// The length of the description is unknown, and its own bytes may contain the magic by chance. So try each
	// occurrence of the magic, from the last one backwards.
	marker := append([]byte(magic), format)
	start := len(tail)
	for range maxCandidates {
		start = bytes.LastIndex(tail[:start], marker)
		if start < 0 {
			break
		}
		if s := readDescription(chunk, tail[start:]); s != nil {
			return s
		}
	}
	return nil
}

// readDescription parses text as the description in the given parity chunk. It returns nil if text is not a valid
// description. The parity shards of the result have no checksums.
func readDescription(chunk protocol.ChunkInfo, text []byte) *protocol.Stripe {
	if len(text) < headSize {
		return nil
	}
	// The head ends with K, M and the number of this parity chunk.
	code := dfs.Redundancy{Data: text[headSize-3], Parity: text[headSize-2]}
	number := text[headSize-1]
	if !code.Coded() || number >= code.Parity {
		return nil
	}
	s := &protocol.Stripe{Data: int(code.Data)}
	rest := text[headSize:]
	for range code.Data {
		if len(rest) < chunkHeadSize {
			return nil
		}
		info := protocol.ChunkInfo{
			ID:   dfs.ChunkID(binary.LittleEndian.Uint64(rest)),
			Size: int64(binary.LittleEndian.Uint32(rest[8:])),
		}
		rest = rest[chunkHeadSize:]
		if !dfs.Codable(info.Size) {
			return nil
		}
		blocks := make([]dfs.Checksum, roundUp(info.Size)/dfs.BlockSize)
		n, err := binary.Decode(rest, binary.LittleEndian, blocks)
		if err != nil {
			return nil
		}
		rest = rest[n:]
		info.CRC32C = combined(blocks, info.Size)
		s.Shards = append(s.Shards, protocol.Shard{ChunkInfo: info})
	}
	firstParity := chunk.ID - dfs.ChunkID(number) // the parity chunks of a stripe have consecutive IDs
	for i := range dfs.ChunkID(code.Parity) {
		s.Shards = append(s.Shards, protocol.Shard{ID: firstParity + i, Size: chunk.Size})
	}
	if len(rest) > 0 || Check(s) != nil {
		return nil
	}
	return s
}

// ComputeParity encodes the verified data chunks, and returns the ID, size and checksum that each parity chunk must
// have. It stores nothing. It decodes data chunks that are lost.
func (s *Session) ComputeParity(ctx context.Context) ([]protocol.ChunkInfo, error) {
	const step = window / 4 // bytes of each shard that are encoded at a time
	data := s.stripe.Data
	shards := make([][]byte, len(s.stripe.Shards))
	for i := range shards {
		shards[i] = make([]byte, step)
	}
	parity := make([]protocol.ChunkInfo, len(shards)-data)
	for at := int64(0); at < s.span; at += step {
		for i := range data {
			if err := s.readPadded(ctx, i, at, shards[i]); err != nil {
				return nil, err
			}
		}
		if err := s.coder.Encode(shards); err != nil {
			return nil, dfs.Errorf(dfs.Internal, "stripe %s cannot be encoded: %w", s.stripe.ID(), err)
		}
		for i := range parity {
			piece := shards[data+i][:min(step, s.span-at)] // the last piece may be short
			parity[i].CRC32C = parity[i].CRC32C.Update(piece)
		}
	}
	blocks, err := s.Blocks(ctx)
	if err != nil {
		return nil, err
	}
	for i, shard := range s.stripe.Shards[data:] {
		description := describe(s.stripe, data+i, blocks) // it ends the chunk, so the checksum covers it too
		parity[i] = protocol.ChunkInfo{ID: shard.ID, Size: shard.Size, CRC32C: parity[i].CRC32C.Update(description)}
	}
	return parity, nil
}

// readPadded fills a buffer with a data chunk from an offset on, and with zeros beyond its end.
func (s *Session) readPadded(ctx context.Context, index int, at int64, buffer []byte) error {
	end := min(at+int64(len(buffer)), s.stripe.Shards[index].Size)
	for at < end {
		part, err := s.Read(ctx, index, at, end)
		if err != nil {
			return err
		}
		copied := copy(buffer, part)
		buffer = buffer[copied:]
		at += int64(len(part))
	}
	clear(buffer)
	return nil
}
