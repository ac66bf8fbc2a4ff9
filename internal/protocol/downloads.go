package protocol

import "github.com/dfs-go/dfs-go/internal/dfs"

// HeaderPins, with any value, says that the caller pins the files that it has open, as a mount does.
// The leader then holds no garbage back for its reads.
const HeaderPins = "X-Dfs-Pins"

// MaxRelocated is how many chunks one RelocateRequest may name.
const MaxRelocated = 1024

// RelocateRequest is the body of POST /files/relocate. It names chunks that the caller was given
// for a file which has left its path since.
type RelocateRequest struct {
	Path   string        `json:"path"`
	Chunks []dfs.ChunkID `json:"chunks"`
}

// RelocateReply has those of the chunks that the caller may still read.
type RelocateReply struct {
	Chunks []LocatedChunk `json:"chunks"`
}
