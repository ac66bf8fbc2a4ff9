package fsm

import (
	"io"

	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/fsm/snapshot"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The names of the two documents of a snapshot.
//
// Deprecated: Use snapshot.Files and snapshot.Nodes.
const (
	FilesDocument = snapshot.Files
	NodesDocument = snapshot.Nodes
)

// Document is one of the two documents of a snapshot.
//
// Deprecated: Use snapshot.Document.
type Document = snapshot.Document

// WriteArchive writes a snapshot from its documents.
//
// Deprecated: Use snapshot.Write.
func WriteArchive(w io.Writer, documents []Document) error { return snapshot.Write(w, documents) }

// VerifyDocument reads a document of size bytes and verifies its checksum.
//
// Deprecated: Use snapshot.VerifyDocument.
func VerifyDocument(r io.Reader, size int64) error { return snapshot.VerifyDocument(r, size) }

// Trashed tells whether there is anything to Purge.
//
// Deprecated: Use Purgeable.
func (s *State) Trashed() bool { return s.Purgeable() }

// TouchedUploads calls fn with each open upload and pool, and the clock of its last
// keepalive in milliseconds.
//
// Deprecated: Use OpenUploads.
func (s *State) TouchedUploads(fn func(id dfs.UploadID, touched int64)) {
	s.OpenUploads(func(open upload.Summary) { fn(open.ID, open.Touched) })
}
