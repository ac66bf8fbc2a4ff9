package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MkdirRequest is the body of POST /mkdir. With Parents, missing parents are
// made and a directory that exists is no error. The response is a PathReply.
type MkdirRequest struct {
	Path       string         `json:"path" dfs:"required"`
	Parents    bool           `json:"parents" dfs:"nullable"`
	If         dfs.Condition  `json:"if,omitzero"`
	Attributes dfs.Attributes `json:"attributes,omitzero"`
	// Anchor, unless 0, names an ancestor that must exist: 1 is the parent. The missing parents below that ancestor
	// are made as implicit directories; see Entry.Implicit.
	Anchor uint8 `json:"anchor,omitempty"`
}

// PathReply names the path that a mutation made or changed.
type PathReply struct {
	Path string `json:"path"`
}

// MoveRequest is the body of POST /rename.
type MoveRequest struct {
	RenameRequest
	Trash bool `json:"trash,omitempty"` // what is replaced goes into the trash

	Expendable bool `json:"expendable,omitempty"` // is accepted, and has no effect
}

// RenameRequest is what a rename and a copy have in common. To must not exist, unless it may be replaced.
type RenameRequest struct {
	From string `json:"from" dfs:"required"`
	To   string `json:"to" dfs:"required"`
	dfs.Placing
}

// ReplicationRequest is the body of POST /replication.
type ReplicationRequest struct {
	Path        string `json:"path" dfs:"required"`
	Replication int    `json:"replication" dfs:"required"`
}

// CreateRequest is the body of POST /files: it begins an upload. A nil Replication or ChunkSize takes the default.
// Single says that the file has only one chunk. The leader may then begin no upload, and return a chunk from a pool
// of IDs allocated in advance, to be committed with PUT /files; see Allocation.
type CreateRequest struct {
	Path        string          `json:"path" dfs:"required"`
	NumChunks   int64           `json:"num_chunks" dfs:"nullable"`
	Single      bool            `json:"single,omitempty" dfs:"nullable"`
	Replication *int            `json:"replication,omitempty" dfs:"nullable"`
	ChunkSize   *int64          `json:"chunk_size,omitempty" dfs:"nullable"`
	Overwrite   bool            `json:"overwrite,omitempty" dfs:"nullable"`
	Exclude     []dfs.NodeID    `json:"exclude,omitempty" dfs:"nullable,max=1024"` // DataNodes the caller could not reach
	Conditions  *dfs.Conditions `json:"terms,omitempty"`
	// Editing says that the chunks are for an existing file. The storage policy then does not choose the replication.
	Editing bool `json:"editing,omitempty"`
}

// Target is a DataNode that a chunk should be written to or can be read from.
type Target struct {
	ID     dfs.NodeID  `json:"id"`
	URL    string      `json:"url"`
	Ticket AccessToken `json:"ticket,omitempty"` // the access token for what is to be done there; none in an open cluster
}

// AllocatedChunk is a chunk ID and the DataNodes that should get the chunk, in
// pipeline order.
type AllocatedChunk struct {
	ID      dfs.ChunkID `json:"id"`
	Targets []Target    `json:"targets"`
}

// Allocation answers POST /files and POST /uploads/{id}/chunks. It has either an UploadID or a Pool. With a Pool, no
// upload was begun, and Chunks is a single chunk from that pool. The client stores that chunk, and then commits it
// with a PutRequest that repeats Pool, Base and Claim.
type Allocation struct {
	UploadID    dfs.UploadID     `json:"upload_id,omitempty"`
	Pool        dfs.UploadID     `json:"pool,omitempty"`
	Base        uint64           `json:"base,omitempty"` // the version of the file now at Path; 0 for none
	Path        string           `json:"path"`
	ChunkSize   int64            `json:"chunk_size"`
	Replication int              `json:"replication"`
	MinReplicas int              `json:"min_replicas"` // how many replicas a chunk needs for the commit
	ExpiresIn   int64            `json:"expires_in"`   // seconds after which an idle upload is given up
	Chunks      []AllocatedChunk `json:"chunks"`
	Claim       string           `json:"claim,omitempty"`     // only with a Pool, for a caller with a key
	Reduction   *Reduction       `json:"reduction,omitempty"` // what the storage policy asks for
}

// PutRequest is the body of PUT /files, which commits a file of at most one chunk without an upload. Pool, Base, Claim
// and the ID of Chunk come from an Allocation. An empty file has none of them, and needs no Allocation.
type PutRequest struct {
	Path        string          `json:"path" dfs:"required"`
	Replication *int            `json:"replication,omitempty" dfs:"nullable"`
	ChunkSize   *int64          `json:"chunk_size,omitempty" dfs:"nullable"`
	Overwrite   bool            `json:"overwrite,omitempty" dfs:"nullable"`
	Pool        dfs.UploadID    `json:"pool,omitempty" dfs:"nullable"`
	Base        uint64          `json:"base,omitempty" dfs:"nullable"`
	Chunk       *CommittedChunk `json:"chunk,omitempty" dfs:"nullable"`
	Claim       string          `json:"claim,omitempty"`
	Conditions  *dfs.Conditions `json:"terms,omitempty"`
}

// PutReply answers PUT /files.
type PutReply struct {
	CommitReply
	Replication int `json:"replication"`
}

// AddChunksRequest is the body of POST /uploads/{id}/chunks. A request for zero chunks only keeps the upload
// from expiring.
type AddChunksRequest struct {
	NumChunks int64        `json:"num_chunks" dfs:"nullable"`
	Exclude   []dfs.NodeID `json:"exclude,omitempty" dfs:"nullable,max=1024"`
}

// CommittedChunk is one chunk of a commit: what was stored, and where.
type CommittedChunk struct {
	ID     dfs.ChunkID  `json:"id" dfs:"required"`
	Size   int64        `json:"size" dfs:"required"`
	CRC32C dfs.Checksum `json:"crc32c" dfs:"required"`
	Nodes  []dfs.NodeID `json:"nodes" dfs:"required,max=64"`
	Form   Form         `json:"form,omitempty"` // plain, compressed, or claimed from another file
}

// CommitRequest is the body of POST /uploads/{id}/commit: the chunks of the
// file in their order. Allocated chunks that it leaves out are given up. Chunks may be
// missing only when none was allocated.
type CommitRequest struct {
	Chunks     []CommittedChunk `json:"chunks" dfs:"nullable,max=131072"`
	Conditions *dfs.Conditions  `json:"terms,omitempty"`
	Adopt      []Adoption       `json:"adopt,omitempty" dfs:"max=16384"` // chunks that are reused from existing files
}

// CommitReply answers a commit.
type CommitReply struct {
	Path      string        `json:"path"`
	Size      int64         `json:"size"`
	Version   uint64        `json:"version,omitempty"`
	VersionID dfs.VersionID `json:"version_id,omitempty"` // in a versioned bucket
}

// File types.
const (
	TypeFile      = "file"
	TypeDirectory = "directory"
	TypeSymlink   = "symlink"
)

// Entry is one name in a directory, and the response of GET /stat.
type Entry struct {
	Name        string         `json:"name"`
	Path        string         `json:"path"`
	Type        string         `json:"type"`
	Size        int64          `json:"size"`
	MTime       time.Time      `json:"mtime"`
	Inode       uint64         `json:"inode"`
	Replication int            `json:"replication,omitempty"`
	ChunkSize   int64          `json:"chunk_size,omitempty"`
	Chunks      int            `json:"chunks,omitempty"`
	Version     uint64         `json:"version,omitempty"`
	Attributes  dfs.Attributes `json:"attributes,omitzero"`
	Implicit    bool           `json:"implicit,omitempty"` // a directory that was made only as a parent
	Closed      bool           `json:"closed,omitempty"`   // it is private, and the caller has no access to it
	Edited
}

// Listing answers GET /list: a page of entries ordered by name. Cursor is
// empty on the last page and goes into the next request otherwise.
type Listing struct {
	Entries []Entry `json:"entries"`
	Cursor  string  `json:"cursor"`
}

// LocatedChunk is one chunk of a file with the DataNodes that can be asked for
// it, best first.
type LocatedChunk struct {
	ID        dfs.ChunkID  `json:"id"`
	Size      int64        `json:"size"`
	CRC32C    dfs.Checksum `json:"crc32c"`
	Locations []Target     `json:"locations"`
	SHA256    dfs.SHA256   `json:"sha256,omitzero"`  // of a deduplicated chunk; batches do not carry it
	Extent    *Extent      `json:"extent,omitempty"` // in a File with a Window
	// NoReplica tells a reader not to wait if the Locations fail. No DataNode has a good replica, and neither a
	// missing disk nor a DataNode that is down could bring the chunk back. Batches do not carry this field.
	NoReplica bool `json:"no_replica,omitempty"`
}

// File answers GET /files: everything needed to read it.
type File struct {
	Path        string         `json:"path"`
	Type        string         `json:"type"`
	Size        int64          `json:"size"`
	MTime       time.Time      `json:"mtime"`
	Inode       uint64         `json:"inode"`
	Replication int            `json:"replication"`
	ChunkSize   int64          `json:"chunk_size"`
	Chunks      []LocatedChunk `json:"chunks"`
	Version     uint64         `json:"version,omitempty"`
	Attributes  dfs.Attributes `json:"attributes,omitzero"`
	Edited
	// If Window is set, Chunks has one element for each extent in that window, in order. A chunk may then occur
	// several times, and there may be holes between the extents.
	Window    *Window `json:"window,omitempty"`
	GrownFrom uint64  `json:"grown_from,omitempty"` // since this content version the file has only grown at its end
}

// Holders answers POST /uploads/{id}/holders, whose body is a CommitRequest. For each chunk of the request, in order,
// it lists those of the chunk's Nodes that confirm that they hold the chunk.
type Holders struct {
	Chunks []LocatedChunk `json:"chunks"`
}
