package dfs

import "slices"

// Limits of files that are edited in place.
const (
	MaxExtents = 1 << 18 // of a file
	MaxEdits   = 1 << 13 // of one write
	MaxLinks   = 1024    // names of a file
)

// Extent maps Length bytes of a file, starting at Offset, to the bytes of Chunk that start at Skip.
// What no extent covers is a hole, and reads as zeros.
type Extent struct {
	Offset       int64
	Chunk        ChunkID
	Skip, Length int32
}

// End returns the file offset just past the extent.
func (e Extent) End() int64 { return e.Offset + int64(e.Length) }

// Clip returns the part of the extent between two offsets, which must overlap it.
func (e Extent) Clip(from, to int64) Extent {
	from, to = max(from, e.Offset), min(to, e.End())
	return Extent{from, e.Chunk, e.Skip + int32(from-e.Offset), int32(to - from)}
}

// InLine tells whether two extents put the same chunk at the same place of the file.
func (e Extent) InLine(other Extent) bool {
	return e.Chunk == other.Chunk && e.Offset-int64(e.Skip) == other.Offset-int64(other.Skip)
}

// EditOp says what an Edit does. The numbers are stored in the Raft log.
type EditOp uint8

// The operations. The payload is the chunks of the write, one after the other.
const (
	OpPut    EditOp = iota // Length bytes of the payload, from From on, go to Offset
	OpAppend               // like OpPut, but the bytes go to the end of the file
	OpClone                // like OpPut, but the bytes come from the source file
	OpPunch                // Length bytes from Offset on become a hole; the size stays
	OpResize               // Offset becomes the size
	OpGrow                 // Offset becomes the size, unless the file is longer
)

var editOps = []string{"put", "append", "clone", "punch", "resize", "grow"}

// MarshalText returns the word of the HTTP API.
func (op EditOp) MarshalText() ([]byte, error) {
	if int(op) >= len(editOps) {
		return nil, Errorf(Invalid, "%d is not an edit", op)
	}
	return []byte(editOps[op]), nil
}

// UnmarshalText reads the word of the HTTP API.
func (op *EditOp) UnmarshalText(text []byte) error {
	i := slices.Index(editOps, string(text))
	if i < 0 {
		return Errorf(Invalid, "%.40q is not an edit; choose one of %q", text, editOps)
	}
	*op = EditOp(i)
	return nil
}

// Edit is one change of a file's bytes or size.
type Edit struct {
	Op     EditOp `json:"op" dfs:"required"`
	Offset int64  `json:"offset,omitempty"`
	Length int64  `json:"length,omitempty"`
	From   int64  `json:"from,omitempty"`
}
