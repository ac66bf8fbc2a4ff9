package plan

import "github.com/dfs-go/dfs-go/internal/dfs"

// FilePart is one chunk of a plain copy, which is a file made of whole chunks for clients that know no extents.
// It is either the existing chunk Keep or, if Keep is 0, a new chunk made of Ranges. A range without a chunk is
// zeros.
type FilePart struct {
	Keep   dfs.ChunkID
	Ranges []dfs.Extent
}

// PlainChunks cuts a file into the parts of a plain copy. An existing chunk is kept if an extent covers all of it, and
// it is at least half the chunk size; a chunk that the file has twice is kept only the first time. All other bytes
// go into new chunks. The cuts depend only on the extents, so a copy that is made again has its chunks in the same
// positions, by which a client may name them.
func PlainChunks(f FragmentedFile, size func(dfs.ChunkID) int64) (parts []FilePart) {
	kept := make(map[dfs.ChunkID]bool)
	var open []dfs.Extent    // the ranges of the new chunk that is being filled
	freeSpace := f.ChunkSize // in that chunk
	var done int64           // the file offset up to which the bytes are in parts or in open
	// flush ends the new chunk, unless it is empty.
	flush := func() {
		if len(open) > 0 {
			parts = append(parts, FilePart{Ranges: open})
		}
		open = nil
		freeSpace = f.ChunkSize
	}
	// copyUpTo puts the bytes from done up to end into new chunks. They come from e, or are zeros if e is a hole.
	copyUpTo := func(e dfs.Extent, end int64) {
		for done < end {
			n := min(end-done, freeSpace)
			r := dfs.Extent{Offset: done, Length: int32(n)}
			if e.Chunk != 0 {
				r = e.Clip(done, done+n)
			}
			open = append(open, r)
			freeSpace -= n
			done += n
			if freeSpace == 0 || len(open) == MaxCompactedRanges {
				flush()
			}
		}
	}
	var hole dfs.Extent
	for _, e := range f.Extents {
		copyUpTo(hole, e.Offset)
		length := int64(e.Length)
		largeWholeChunk := length == size(e.Chunk) && 2*length >= f.ChunkSize
		if largeWholeChunk && !kept[e.Chunk] {
			flush()
			parts = append(parts, FilePart{Keep: e.Chunk})
			kept[e.Chunk] = true
			done = e.End()
		} else {
			copyUpTo(e, e.End())
		}
	}
	copyUpTo(hole, f.Size)
	flush()
	return parts
}
