package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// LogLevelRequest is the body of POST /debug/log-level.
type LogLevelRequest struct {
	Level string `json:"level" dfs:"required"` // trace, debug, info, warn or error
	For   int64  `json:"for_ms,omitempty"`     // how long the level lasts; 0 for ever
}

// LogLevelReply answers GET and POST /debug/log-level.
type LogLevelReply struct {
	Level string `json:"level"`
	Then  string `json:"then,omitempty"`    // the level that follows; "" if Level stays
	Left  int64  `json:"left_ms,omitempty"` // the time until that change
}

// AboutReply answers GET /debug/about.
type AboutReply struct {
	ID       dfs.NodeID        `json:"id"`
	Role     dfs.Role          `json:"role"`
	Version  string            `json:"version"`
	Build    map[string]string `json:"build"` // Go's version, the platform, the commit
	CPUs     int               `json:"cpus"`
	Started  time.Time         `json:"started"`
	Time     time.Time         `json:"time"`
	Settings map[string]string `json:"settings"` // in effect, with their defaults
	Sizes    map[string]int64  `json:"sizes"`    // of its state
}

// Bounds of the requests about chunks.
const (
	MaxScrubChunks   = 1 << 16 // in one ScrubRequest
	MaxScrubFindings = 1000    // that one ScrubReply lists
	MaxLocated       = 512     // chunks in a ReplicasReply, and in a PlacesRequest
	MaxUses          = 100     // files that are listed for a chunk
)

// ScrubRequest is the body of POST /scrubs. It has a DataNode read chunks again and verify their checksums.
type ScrubRequest struct {
	// Name is chosen by the caller, like a request ID: a repeated request begins no second scrub.
	Name   dfs.RequestID `json:"name" dfs:"required"`
	All    bool          `json:"all,omitempty"`                    // every chunk that the DataNode holds
	Chunks []dfs.ChunkID `json:"chunks,omitempty" dfs:"max=65536"` // or these
}

// ScrubReply says how far a scrub has come on one DataNode.
type ScrubReply struct {
	Problem    string         `json:"problem,omitempty"` // a sentence: why a part could not be checked
	Done       bool           `json:"done"`
	Stopped    bool           `json:"stopped,omitempty"` // it is done because an operator said so
	Total      int64          `json:"total"`             // the chunks to check, as of the scrub's start
	Good       int64          `json:"good"`
	Damaged    int64          `json:"damaged"`
	Unreadable int64          `json:"unreadable"` // the disk failed, or did not answer
	Gone       int64          `json:"gone"`       // not held any more when the scrub reached them
	Bytes      int64          `json:"bytes"`      // of the good and the damaged chunks
	Findings   []ScrubFinding `json:"findings"`
}

// ScrubFinding is a replica that is damaged, or could not be read.
type ScrubFinding struct {
	Chunk   dfs.ChunkID `json:"chunk"`
	Damaged bool        `json:"damaged"`
	Problem string      `json:"problem"`
}

// StopScrubsReply answers DELETE /scrubs.
type StopScrubsReply struct {
	Stopped int `json:"stopped"`
}

// PlacesRequest is the body of POST /places, which asks where replicas are on the disks.
type PlacesRequest struct {
	Chunks []dfs.ChunkID `json:"chunks" dfs:"required,max=512"`
}

// PlacesReply lists those of the asked chunks that the DataNode holds.
type PlacesReply struct {
	Locations []ReplicaLocation `json:"places"`
}

// ReplicaLocation is where the data of a replica lies.
type ReplicaLocation struct {
	Chunk  dfs.ChunkID `json:"chunk"`
	Disk   string      `json:"disk"`   // the data directory
	File   string      `json:"file"`   // absolute
	Packed bool        `json:"packed"` // File is a segment, which holds many small chunks
	Offset int64       `json:"offset"` // of the first byte of the data in File
}

// ReplicasReply answers GET /replicas.
type ReplicasReply struct {
	Chunks []ReplicatedChunk `json:"chunks"`
	Cursor string            `json:"cursor"` // of the next page; "" when this is the last
}

// ReplicatedChunk is a chunk with all that the namespace knows of it.
type ReplicatedChunk struct {
	ID       dfs.ChunkID  `json:"id"`
	Size     int64        `json:"size"`
	CRC32C   dfs.Checksum `json:"crc32c"`
	Uses     []Use        `json:"files"`                // the files that use it; if asked by path, that file alone
	MoreUses int          `json:"more_files,omitempty"` // how many more files use it
	Replicas []Replica    `json:"replicas"`

	Code   string        `json:"code,omitempty"`   // the erasure code of the chunk's stripe, like 4+2
	Parity []ParityChunk `json:"parity,omitempty"` // of that stripe
	// Siblings are the other data chunks of that stripe, which are needed to decode this one.
	Siblings []ParityChunk `json:"siblings,omitempty"`
}

// ParityChunk is a shard of a stripe and who holds it. Despite the name, it also serves for data shards.
type ParityChunk struct {
	ID       dfs.ChunkID `json:"id"`
	Replicas []Replica   `json:"replicas"`
}

// Use is the place of a chunk in a file.
type Use struct {
	Path        string `json:"path"`
	Offset      int64  `json:"offset"` // bytes
	Replication int    `json:"replication"`
}

// Replica is a DataNode that holds a chunk, or held it until it was found damaged.
type Replica struct {
	Node      dfs.NodeID `json:"node"`
	Rack      string     `json:"rack"`
	NodeState string     `json:"node_state"` // as in NodeInfo
	Damaged   bool       `json:"damaged,omitempty"`
}
