package protocol

import (
	"cmp"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// HeaderExtents, with any value, says that the caller of GET /files understands extents, and that
// the caller of PUT /files follows storage policies.
const HeaderExtents = "X-Dfs-Extents"

// QueryOffset is where the part of a file begins that GET /files describes, with QueryLimit.
const QueryOffset = "offset"

// Extent says that Length bytes of a file, from Offset on, are those of a chunk from Skip on.
type Extent struct {
	Offset int64 `json:"offset"`
	Length int64 `json:"length"`
	Skip   int64 `json:"skip,omitempty"`
}

// Edited is what editing in place adds to an Entry and a File.
type Edited struct {
	// ContentVersion is the version that the file had before compaction changed it, if it has.
	ContentVersion uint64 `json:"content_version,omitempty"`
	Holes          int64  `json:"holes,omitempty"` // bytes
	Links          int    `json:"links,omitempty"` // names of a file with hard links
}

// Content returns the version that changes only with the bytes.
func (e *Entry) Content() uint64 { return cmp.Or(e.ContentVersion, e.Version) }

// Content returns the version that changes only with the bytes.
func (f *File) Content() uint64 { return cmp.Or(f.ContentVersion, f.Version) }

// Window is the bytes of a file that a response with extents describes.
type Window struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// FirstChunk is the number of the first extent's chunk, if the file is a list of whole chunks.
	FirstChunk *int `json:"first_chunk,omitempty"`
}

// FileRef names a file by its path or, with Inode, that very one.
type FileRef struct {
	Path  string `json:"path" dfs:"required"`
	Inode uint64 `json:"inode,omitempty"`
}

// WriteRequest is the body of POST /write. The payload of its edits is one chunk of a Pool, as for
// PUT /files, or the chunks of an Upload, which ends with it; or there is none.
type WriteRequest struct {
	FileRef
	Session    uint64         `json:"session,omitempty"` // a lease that the caller must still hold
	Base       uint64         `json:"base,omitempty"`    // the content version that the caller knows
	Writer     uint64         `json:"writer,omitempty"`  // random, for one open file: in a versioned bucket it replaces its own last version
	If         dfs.Condition  `json:"if,omitzero"`
	Attributes dfs.Attributes `json:"attributes,omitempty"`
	Source     *FileRef       `json:"source,omitempty"` // of a clone
	Edits      []dfs.Edit     `json:"edits" dfs:"required,max=8192"`

	Unfinished bool  `json:"unfinished,omitempty"` // the file is still open, so webhooks are not told
	Finish     bool  `json:"finish,omitempty"`     // the file is whole; the request has no edits
	Late       *Late `json:"late,omitempty"`       // conditions if it is delayed; only with Unfinished, after a KeepOpenReply with a Clock
	// Before are changes that a mount has queued in a subtree delegated to it. They come first, in the same commit.
	Before *Operations `json:"before,omitempty"`

	Upload      dfs.UploadID     `json:"upload,omitempty"`
	Pool        dfs.UploadID     `json:"pool,omitempty"`
	Claim       string           `json:"claim,omitempty"`       // with a Pool, as the Allocation has given it
	Replication *int             `json:"replication,omitempty"` // of the chunk of a pool
	Chunks      []CommittedChunk `json:"chunks,omitempty" dfs:"max=131072"`
}

// Late holds conditions that a write must meet only if it is applied at or after the time From.
type Late struct {
	From    int64  `json:"from_ms,omitempty"` // on the clock of the cluster, in Unix milliseconds
	Version uint64 `json:"version,omitempty"` // of the file; 0 for any
	Named   bool   `json:"named,omitempty"`   // the file is not deleted
}

// WriteReply answers POST /write.
type WriteReply struct {
	Size    int64  `json:"size"`
	Version uint64 `json:"version"`
	Foreign bool   `json:"foreign,omitempty"` // somebody else has changed the file: it was not at the Base before
	Entry   *Entry `json:"entry,omitempty"`   // as it is by now, if the caller can still find it

	AwaitsFinish bool `json:"awaits_finish,omitempty"` // after an unfinished write: a Finish would have an effect

	// These are for a caller that names a session.
	Applied uint64  `json:"applied,omitempty"` // how many operations of its delegation are applied, if it has sent Before
	File    *Inodes `json:"file,omitempty"`    // like Entry
}

// LinkRequest is the body of POST /link.
type LinkRequest struct {
	FileRef
	To string `json:"to" dfs:"required"`
}

// AssembleRequest is the body of POST /assemble: a DataNode is to store a new chunk that is made of
// ranges of others. The offsets of their extents are those in the new chunk, and the rest of it is
// zeros. The response is a ChunkInfo.
type AssembleRequest struct {
	ID     dfs.ChunkID    `json:"id" dfs:"required"`
	Size   int64          `json:"size" dfs:"required"`
	Ranges []LocatedChunk `json:"ranges,omitempty" dfs:"max=4096"`
	// Compress stores it compressed if that pays. Then it is shorter than Size.
	Compress bool `json:"compress,omitempty"`
}
