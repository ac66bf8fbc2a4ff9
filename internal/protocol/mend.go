package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxLostUses bounds LostChunk.Uses, the extents of files that lie in one lost chunk.
const MaxLostUses = 1024

// LostReply answers GET /chunks/lost with a page of the chunks that files use and that can be neither
// read nor decoded, in the order of their IDs.
type LostReply struct {
	Chunks []LostChunk `json:"chunks"`
	Cursor string      `json:"cursor,omitempty"` // of the next page; "" on the last one

	Snapshots map[uint64]string `json:"snapshots,omitempty"` // "DIR/.snapshot/NAME" for each ID in LostChunk.Snapshots
}

// LostChunk is a chunk that can be neither read nor decoded. Its ChunkInfo describes the stored bytes.
type LostChunk struct {
	ChunkInfo
	Content dfs.Content `json:"content"` // what readers get; it is longer if the chunk is compressed

	// Stripe is the first data chunk of the stripe that protects the chunk, or 0. The chunk can be
	// decoded again once Lacks shards of that stripe are back.
	Stripe dfs.ChunkID `json:"stripe,omitempty"`
	Lacks  int         `json:"lacks,omitempty"`

	Uses     []LostUse `json:"uses"`
	MoreUses int       `json:"more_uses,omitempty"`

	Snapshots []uint64 `json:"snapshots,omitempty"` // the sorted IDs of the snapshots with a file that uses it
}

// LostUse is an extent of a file that lies in a lost chunk.
type LostUse struct {
	// Path is as in GET /fsck: "(snapshot) ", "(trash) " or "(version ID) " comes before a former path.
	Path      string    `json:"path"`
	Inode     uint64    `json:"inode"`
	Version   uint64    `json:"version"`
	GrownFrom uint64    `json:"grown_from,omitempty"` // as in File
	Size      int64     `json:"size"`
	MTime     time.Time `json:"mtime"`
	Extent    Extent    `json:"extent"`

	// KeptAs says where the present content of a current file would survive an edit. Each element is a label to put
	// before Path: "(snapshot) " or "(version ID) ".
	KeptAs []string `json:"kept_as,omitempty"`
}

// MendReply answers POST /chunks/mend, whose body is a ChunkInfo. It has no targets if the chunk has
// a live replica.
type MendReply struct {
	Targets []MendTarget `json:"targets"` // the best first; one of them is enough
}

// MendTarget is a DataNode that takes a lost chunk.
type MendTarget struct {
	Target
	// Grant is the HeaderGrant of one PUT with the chunk's size and checksum. An open cluster has none.
	Grant string `json:"grant,omitempty"`
}
