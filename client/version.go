package client

import (
	"context"
	"sort"
	"sync"

	"github.com/dfs-go/dfs-go/client/internal/datanodes"
	"github.com/dfs-go/dfs-go/client/internal/piece"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// version is one version of a file, as it was when it was opened. Whoever reads
// through it meets no other one, also when the file is replaced meanwhile.
type version struct {
	c       *Client
	path    dfs.Path
	file    protocol.File
	pinned  uint64  // its inode, when a session has pinned it
	unpin   func()  // likewise
	ends    []int64 // of the chunks in the file
	nodes   *datanodes.Record
	reports *reports

	waiting sync.Once // tells the user that a chunk is waited for

	refreshing sync.Mutex // held while the NameNode is asked: one question serves all who wait

	mu        sync.Mutex                        // never held during a call
	locations map[dfs.ChunkID][]protocol.Target // of the chunks that were read; guarded by mu
	gone      map[dfs.ChunkID]bool              // no longer part of the file; guarded by mu
	refreshes int                               // guarded by mu
}

// open finds out what a file consists of. Reading may go on until ctx ends. The
// caller must call close.
func (c *Client) open(ctx context.Context, name string) (*version, error) {
	path, file, err := c.names.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	return c.newVersion(ctx, path, file)
}

func (c *Client) newVersion(ctx context.Context, path dfs.Path, file protocol.File) (*version, error) {
	if err := checkFile(file); err != nil {
		return nil, err
	}
	return &version{
		c:         c,
		path:      path,
		file:      file,
		ends:      endsOf(file.Chunks),
		nodes:     datanodes.NewRecord(c.penalty),
		reports:   newReports(ctx, c),
		locations: make(map[dfs.ChunkID][]protocol.Target),
		gone:      make(map[dfs.ChunkID]bool),
	}, nil
}

func endsOf(chunks []protocol.LocatedChunk) []int64 {
	ends, end := make([]int64, len(chunks)), int64(0)
	for i, chunk := range chunks {
		end += chunk.Size
		ends[i] = end
	}
	return ends
}

// close ends what goes on in the background. Nobody may be reading.
func (v *version) close() {
	if v.reports.wait(); v.unpin != nil {
		v.unpin()
	}
}

// checkFile refuses a description that no buffer should be made for.
func checkFile(file protocol.File) error {
	if file.Type == protocol.TypeDirectory {
		return dfs.Errorf(dfs.IsDirectory, "%s is a directory", file.Path)
	}
	if len(file.Chunks) > dfs.MaxChunksPerFile {
		return dfs.Errorf(dfs.Internal, "%s is said to have %d chunks, which is not possible", file.Path, len(file.Chunks))
	}
	left := file.Size
	seen := make(map[dfs.ChunkID]struct{}, len(file.Chunks))
	for _, chunk := range file.Chunks {
		if chunk.Size <= 0 || chunk.Size > dfs.MaxChunkSize || file.ChunkSize > 0 && chunk.Size > file.ChunkSize {
			return dfs.Errorf(dfs.Internal, "chunk %s of %s is said to be %d bytes long, which is not possible", chunk.ID, file.Path, chunk.Size)
		}
		left -= chunk.Size
		seen[chunk.ID] = struct{}{}
	}
	if len(seen) < len(file.Chunks) {
		return dfs.Errorf(dfs.Internal, "%s is said to have one chunk in two places, which is not possible", file.Path)
	}
	if left != 0 {
		return dfs.Errorf(dfs.Internal, "%s is said to be %d bytes long, but its chunks are not", file.Path, file.Size)
	}
	return nil
}

// pieces cuts the bytes of the file from one offset to another along its chunks.
func (v *version) pieces(from, to int64) []piece.Piece {
	var list []piece.Piece
	for i := sort.Search(len(v.ends), func(i int) bool { return v.ends[i] > from }); from < to; i++ {
		chunk, end := v.file.Chunks[i], v.ends[i]
		start := end - chunk.Size
		list = append(list, piece.New(chunk, from-start, min(to, end)-start))
		from = end
	}
	return list
}

// locate notes where the chunks of pieces lie, unless newer locations are known.
func (v *version) locate(list []piece.Piece) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, p := range list {
		if _, known := v.locations[p.ID]; !known {
			v.locations[p.ID] = p.Locations
		}
	}
}
