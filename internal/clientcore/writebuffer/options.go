package writebuffer

import (
	"io"

	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/clientcore/upload"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Client is the parts of a client that its buffers work with.
type Client struct {
	Session   *clientcore.Session
	Names     *namenodes.Caller
	Uploads   *upload.Uploader
	Downloads *download.Downloader
	Buffers   *datanodes.BufferPool
}

// Options say how a Buffer works. Scratch is required.
type Options struct {
	Scratch *Scratch
	// Shared says that others write to the file as well. The buffer reads what they have committed once it
	// learns of it, Merge commits just the changed bytes, and a rejected commit keeps the changes.
	Shared bool
	// Outages, when set, makes the requests that carry buffered changes retry through an outage, and counts the
	// requests that stall.
	Outages *waiting.OutageMonitor
	// Opened, when set, spares the request for the file's chunks. The buffer closes it, unless New fails.
	Opened *Opened
}

// Opened is a file that is open for reading, as a whole or in part.
type Opened struct {
	File   protocol.File
	Closer io.Closer
}

// Committed is what a Buffer needs to know of a committed version of its file.
type Committed struct {
	Inode       uint64
	Version     uint64 // of the content
	Size        int64
	Holes       int64 // bytes of Size that take no space
	ChunkSize   int64
	Replication int
}

func committedOf(e *protocol.Entry) Committed {
	return Committed{Inode: e.Inode, Version: e.Content(), Size: e.Size, Holes: e.Holes, ChunkSize: e.ChunkSize, Replication: e.Replication}
}

func committedOfFile(f protocol.File) Committed {
	return Committed{Inode: f.Inode, Version: f.Content(), Size: f.Size, Holes: f.Holes, ChunkSize: f.ChunkSize, Replication: f.Replication}
}
