package dfs

import (
	"slices"
	"strconv"
	"strings"
)

// Bounds of an erasure code.
const (
	MaxDataShards   = 8
	MaxParityShards = 3
	// MaxShardsPerNode is how many shards of a stripe one DataNode may keep, on different disks.
	MaxShardsPerNode = 2
	// MaxCodedChunk is the largest chunk that is coded: its parity, which also describes the
	// stripe, must fit into a chunk.
	MaxCodedChunk = MaxChunkSize - BlockSize
)

// Redundancy says how chunks are stored so that they survive the loss of Parity DataNodes. If Data is 1, there are
// Parity+1 replicas. Otherwise it is an erasure code with Data data shards. The zero value is none.
type Redundancy struct{ Data, Parity uint8 }

// Copies returns the redundancy of so many replicas.
func Copies(replication int) Redundancy { return Redundancy{1, uint8(replication - 1)} }

// ParseRedundancy reads "N" or "K+M". Errors: Invalid.
func ParseRedundancy(text string) (Redundancy, error) {
	first, second, coded := strings.Cut(text, "+")
	data, dataErr := strconv.ParseUint(first, 10, 8)
	parity, parityErr := strconv.ParseUint(second, 10, 8)
	code := Redundancy{uint8(data), uint8(parity)}
	switch {
	case dataErr == nil && !coded && CheckReplication(int(data)) == nil:
		return Copies(int(data)), nil
	case dataErr == nil && parityErr == nil && code.Coded():
		return code, nil
	}
	return Redundancy{}, Errorf(Invalid, "%.40q is not a redundancy: give 1 to %d replicas, or a code like 4+2 with 2 to %d data shards and 1 to %d parity shards",
		text, MaxReplication, MaxDataShards, MaxParityShards)
}

// Coded tells whether it is an erasure code within the bounds.
func (r Redundancy) Coded() bool {
	return r.Data >= 2 && r.Data <= MaxDataShards && r.Parity >= 1 && r.Parity <= MaxParityShards
}

// Replication is the number of replicas that survive as many losses.
func (r Redundancy) Replication() int { return int(r.Parity) + 1 }

// Width is how many DataNodes it takes.
func (r Redundancy) Width() int { return int(r.Data) + int(r.Parity) }

// Cost is the bytes on disk for one byte of a large file.
func (r Redundancy) Cost() float64 { return float64(r.Width()) / float64(r.Data) }

// String writes what ParseRedundancy reads.
func (r Redundancy) String() string {
	if r.Data == 1 {
		return strconv.Itoa(r.Replication())
	}
	return strconv.Itoa(int(r.Data)) + "+" + strconv.Itoa(int(r.Parity))
}

// ShardsPerNode returns the most shards of a stripe that one DataNode may keep, given the number of parity shards.
// The stripe must survive the loss of that DataNode.
func ShardsPerNode(parity int) int { return min(MaxShardsPerNode, parity) }

// Codable tells whether a chunk of this size can be part of a stripe.
func Codable(size int64) bool { return size > BlockSize && size <= MaxCodedChunk }

// ParitySize returns the size of each parity chunk for data chunks of these sizes. A parity chunk is as long as the
// largest data chunk, plus a description of the stripe. docs/dev/disk-formats.md has the layout.
func ParitySize(data []int64) int64 {
	const header, perChunk, perBlock = 8, 12, 4 // bytes: each data chunk has an ID and a size, each block a CRC-32C
	size := slices.Max(data) + header
	for _, chunkSize := range data {
		blocks := (chunkSize + BlockSize - 1) / BlockSize
		size += perChunk + perBlock*blocks
	}
	return size
}
