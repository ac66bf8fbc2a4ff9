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
	Anchor     uint8          `json:"anchor,omitempty"` // the directory so many steps up must exist; parents made below it are implicit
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
	Editing     bool            `json:"editing,omitempty"` // it is for a file that exists, so no policy changes the default replication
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

// Allocation answers POST /files and POST /uploads/{id}/chunks. ExpiresIn says
// how many seconds without a sign of life the upload is kept. When there is a
// Pool, no upload was begun: the one chunk is from that pool, and goes with the
// Pool and the Base into PUT /files.
type Allocation struct {
	UploadID    dfs.UploadID     `json:"upload_id,omitempty"`
	Pool        dfs.UploadID     `json:"pool,omitempty"`
	Base        uint64           `json:"base,omitempty"` // version that stands at the path, 0 for none
	Path        string           `json:"path"`
	ChunkSize   int64            `json:"chunk_size"`
	Replication int              `json:"replication"`
	MinReplicas int              `json:"min_replicas"` // that a chunk needs for the commit
	ExpiresIn   int64            `json:"expires_in"`
	Chunks      []AllocatedChunk `json:"chunks"`
	Claim       string           `json:"claim,omitempty"`     // with a Pool, for a caller with a key; it must be sent back in PUT /files
	Reduction   *Reduction       `json:"reduction,omitempty"` // the compression and deduplication that the policy asks for
}

// PutRequest is the body of PUT /files: a whole file at once. Its Chunk was
// stored under an ID that POST /files has given, with the Pool and the Base. An
// empty file has none of the three, and nothing has to be asked for before.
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

// AddChunksRequest is the body of POST /uploads/{id}/chunks. Zero chunks is a
// sign of life.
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
	Implicit    bool           `json:"implicit,omitempty"` // a directory that nobody has made on purpose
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
	SHA256    dfs.SHA256   `json:"sha256,omitzero"`  // of a chunk that files may share; not in batches
	Extent    *Extent      `json:"extent,omitempty"` // in a File with a Window
	// NoReplica says that no DataNode has a good replica, that no disk is away, and that no DataNode which is down
	// could help to reconstruct the chunk. So a reader whom the Locations fail has nobody to wait for. It is not in batches.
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
	// With a Window, Chunks are extents: in order, perhaps of one chunk several times, with holes between.
	Window    *Window `json:"window,omitempty"`
	GrownFrom uint64  `json:"grown_from,omitempty"` // since this content version the file has only grown at its end
}

// Holders answers POST /uploads/{id}/holders, whose body is a CommitRequest: for each chunk,
// in order, those of the named DataNodes that say now that they hold it.
type Holders struct {
	Chunks []LocatedChunk `json:"chunks"`
}
