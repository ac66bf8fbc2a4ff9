package byterange

import (
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ReplicaStep is how many bytes of a local replica are read and verified at a time. It is whole blocks.
const ReplicaStep = readStep

var edgeBlocks = sync.Pool{New: func() any { return new([dfs.BlockSize]byte) }}

// Verifier reads verified bytes of a chunk from a replica. The namespace has one checksum for the
// whole chunk. The checksums of the replica's blocks must combine to it, and then each of them vouches
// for its block. So a reader needs only the blocks that it wants.
type Verifier struct {
	size   int64
	blocks []dfs.Checksum
	read   func(p []byte, offset int64) error
}

// NewVerifier returns a Verifier for a replica of the range's chunk, given the replica's block checksums and a
// function that reads the replica. It fails with dfs.Corrupt unless those checksums combine to the chunk's.
func (p Range) NewVerifier(blocks []dfs.Checksum, read func(p []byte, offset int64) error) (Verifier, error) {
	if want := (p.Size + dfs.BlockSize - 1) / dfs.BlockSize; int64(len(blocks)) != want {
		return Verifier{}, dfs.Errorf(dfs.Corrupt, "its replica has %d blocks, not %d", len(blocks), want)
	}
	var whole dfs.Checksum
	for i, sum := range blocks {
		whole = dfs.Combine(whole, sum, min(dfs.BlockSize, p.Size-int64(i)*dfs.BlockSize))
	}
	if whole != p.CRC32C {
		return Verifier{}, dfs.Errorf(dfs.Corrupt, "its replica has the checksum %s, not %s", whole, p.CRC32C)
	}
	return Verifier{size: p.Size, blocks: blocks, read: read}, nil
}

// Step reads the next bytes from an offset of the chunk into the beginning of buffer, and returns how many:
// at most ReplicaStep. The buffer must end within the chunk. Errors: those of read, and Corrupt.
func (v Verifier) Step(buffer []byte, offset int64) (int, error) {
	skip := offset % dfs.BlockSize
	length := min(int64(len(buffer)), ReplicaStep)
	if offset+length < v.size { // round down to whole blocks; only the chunk's last block may be shorter
		length -= length % dfs.BlockSize
	}
	if skip == 0 && length > 0 {
		return int(length), v.readBlocks(buffer[:length], offset)
	}
	// The range begins or ends inside this block. Only whole blocks can be verified, so read it aside and copy the
	// part.
	edge := edgeBlocks.Get().(*[dfs.BlockSize]byte)
	defer edgeBlocks.Put(edge)
	start := offset - skip
	block := edge[:min(dfs.BlockSize, v.size-start)]
	if err := v.readBlocks(block, start); err != nil {
		return 0, err
	}
	return copy(buffer, block[skip:]), nil
}

func (v Verifier) readBlocks(data []byte, offset int64) error {
	if err := v.read(data, offset); err != nil {
		return err
	}
	for at := 0; at < len(data); at += dfs.BlockSize {
		index := (offset + int64(at)) / dfs.BlockSize
		if sum := dfs.ChecksumOf(data[at:min(len(data), at+dfs.BlockSize)]); sum != v.blocks[index] {
			return dfs.Errorf(dfs.Corrupt, "block %d of its replica has the checksum %s, not %s", index, sum, v.blocks[index])
		}
	}
	return nil
}
