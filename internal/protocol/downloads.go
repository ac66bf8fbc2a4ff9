package protocol

import "github.com/dfs-go/dfs-go/internal/dfs"

// HeaderPins, with any value, says that the caller pins the files that it has open, as a mount does.
// The leader then need not delay the deletion of chunks for the sake of this caller's reads.
const HeaderPins = "X-Dfs-Pins"

// MaxRelocated is how many chunks one RelocateRequest may name.
const MaxRelocated = 1024

// RelocateRequest is the body of POST /files/relocate. A reader sends it to get fresh locations for the chunks of a
// file that is no longer at Path.
type RelocateRequest struct {
	Path   string        `json:"path"`
	Chunks []dfs.ChunkID `json:"chunks"`
}

// RelocateReply has those of the chunks that the caller may still read.
type RelocateReply struct {
	Chunks []LocatedChunk `json:"chunks"`
}
