package download

import (
	"context"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
)

// Version is one version of a file, as it was when it was opened. Reads never return the bytes of another version,
// even if the file is replaced meanwhile.
type Version struct {
	Path  dfs.Path // where it was opened
	File  protocol.File
	Ends  []int64 // the offset in the file at which each chunk, or extent, of File.Chunks ends
	Unpin func()  // when set, is called by Close

	Object Object // set if the file was opened by its bucket and key

	d             *Downloader
	pinned        uint64                    // the inode by which the NameNode is asked; 0 to ask by path
	moved         *atomic.Pointer[dfs.Path] // the current path, shared with a Layout; nil to use Path
	tracksChanges bool                      // the reader wants the newest content; see Layout.VersionOf
	made          time.Time
	nodes         *datanodes.Record // the DataNodes that have failed this download
	reports       *reports

	noticed sync.Once // tells the user that a chunk is waited for

	// When no replica of a chunk can be read, a refresh asks the NameNode again where the chunks lie.
	refreshing iolock.Mutex // held during a refresh: one request serves all who wait

	mu         sync.Mutex                        // guards what follows; never held during a request
	locations  map[dfs.ChunkID][]protocol.Target // the newest known locations, noted by locate and refresh
	gone       map[dfs.ChunkID]bool              // chunks that a refresh has no longer found
	noReplica  map[dfs.ChunkID]bool              // chunks of which the last refresh found no good replica
	damaged    map[dfs.ChunkID]time.Time         // since when a chunk has looked damaged
	successor  *Version                          // the file after compaction, with the bytes of the gone chunks; or nil
	superseded bool                              // tracksChanges is set, and the last refresh found that the file exists
	refreshes  int                               // how many have been made
}

// Open finds out what a file consists of. Reading may go on until ctx ends. The
// caller must call Close.
func (d *Downloader) Open(ctx context.Context, name string) (*Version, error) {
	path, file, err := d.Names.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	return d.NewVersion(ctx, path, file)
}

// NewVersion is Open for a file that the NameNode has described already.
func (d *Downloader) NewVersion(ctx context.Context, path dfs.Path, file protocol.File) (*Version, error) {
	if err := checkFile(file); err != nil {
		return nil, err
	}
	return d.newVersion(path, file, datanodes.NewRecord(), newReports(ctx, d)), nil
}

// sibling returns another version of the file, which shares what is known of DataNodes and needs no Close.
func (v *Version) sibling(file protocol.File) (*Version, error) {
	if err := checkFile(file); err != nil {
		return nil, err
	}
	next := v.d.newVersion(v.Path, file, v.nodes, v.reports)
	next.Object = v.Object
	next.pinned, next.moved, next.tracksChanges = v.pinned, v.moved, v.tracksChanges
	return next, nil
}

func (d *Downloader) newVersion(path dfs.Path, file protocol.File, nodes *datanodes.Record, reports *reports) *Version {
	return &Version{
		d:         d,
		Path:      path,
		File:      file,
		Ends:      endsOf(&file),
		made:      time.Now(),
		nodes:     nodes,
		reports:   reports,
		locations: make(map[dfs.ChunkID][]protocol.Target),
		gone:      make(map[dfs.ChunkID]bool),
	}
}

func endsOf(file *protocol.File) []int64 {
	ends := make([]int64, len(file.Chunks))
	var end int64
	for i, chunk := range file.Chunks {
		if file.Window != nil {
			end = chunk.Extent.Offset + chunk.Extent.Length
		} else {
			end += chunk.Size
		}
		ends[i] = end
	}
	return ends
}

// Pin makes later refreshes ask for the file by its inode, and not by its path. A session must have pinned the
// inode.
func (v *Version) Pin(inode uint64) {
	v.refreshing.Lock()
	defer v.refreshing.Unlock()
	v.pinned = inode
}

// Close ends what goes on in the background. Nobody may be reading.
func (v *Version) Close() {
	v.reports.wait()
	if v.Unpin != nil {
		v.Unpin()
	}
}

// checkFile rejects a directory, and a description with impossible sizes, before buffers are allocated by those
// sizes.
func checkFile(file protocol.File) error {
	if file.Type == protocol.TypeDirectory {
		return dfs.Errorf(dfs.IsDirectory, "%s is a directory", file.Path)
	}
	if file.Window != nil {
		return checkExtents(file)
	}
	if len(file.Chunks) > dfs.MaxChunksPerFile {
		return dfs.Errorf(dfs.Internal, "the NameNode reports that %s has %d chunks, which is not possible", file.Path, len(file.Chunks))
	}
	left := file.Size
	seen := make(map[dfs.ChunkID]struct{}, len(file.Chunks))
	for _, chunk := range file.Chunks {
		possibleSize := 0 < chunk.Size && chunk.Size <= dfs.MaxChunkSize
		overChunkSize := file.ChunkSize > 0 && chunk.Size > file.ChunkSize
		if chunk.ID == 0 || !possibleSize || overChunkSize {
			return dfs.Errorf(dfs.Internal, "the NameNode reports that chunk %s of %s is %d bytes long, which is not possible", chunk.ID, file.Path, chunk.Size)
		}
		left -= chunk.Size
		seen[chunk.ID] = struct{}{}
	}
	if len(seen) < len(file.Chunks) {
		return dfs.Errorf(dfs.Internal, "the NameNode reports that %s has the same chunk twice, which is not possible", file.Path)
	}
	if left != 0 {
		return dfs.Errorf(dfs.Internal, "the NameNode reports that %s is %d bytes long, but its chunks do not add up to that", file.Path, file.Size)
	}
	return nil
}

// locate notes where the chunks of pieces lie, unless newer locations are known.
func (v *Version) locate(list []byterange.Range) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, p := range list {
		if _, known := v.locations[p.ID]; !known {
			v.locations[p.ID] = p.Locations
		}
	}
}

// ClosedError is the error of a call on a file that is closed.
func ClosedError(path dfs.Path) error {
	return dfs.Errorf(dfs.Invalid, "%s cannot be read any more: %w", path, fs.ErrClosed)
}
