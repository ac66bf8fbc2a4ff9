package byterange

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// LocalOpener opens a replica of the DataNode that runs in this process, without a socket. proof
// authorizes the read, and comes from accesstoken.Prove. The call returns when ctx ends, even if the disk hangs.
type LocalOpener func(ctx context.Context, id dfs.ChunkID, proof string) (LocalReplica, error)

// LocalReplica is an open chunk of the DataNode in this process. It verifies nothing, and is for one goroutine.
// After an error, only Close may be called.
type LocalReplica interface {
	// Blocks returns the checksum of each block, as the DataNode has stored it.
	Blocks() []dfs.Checksum
	// WillRead announces the range that the following reads cover, from front to back.
	WillRead(offset, length int64)
	// Read fills p, which has at most byterange.ReplicaStep bytes. It returns when ctx ends, also if the
	// disk hangs, and does not touch p afterwards.
	Read(ctx context.Context, p []byte, offset int64) error
	// ReadCached is like Read, but fails if the bytes are not in memory. That check can block if the disk hangs.
	ReadCached(ctx context.Context, p []byte, offset int64) error
	// Close does not wait for the disk.
	Close()
}
