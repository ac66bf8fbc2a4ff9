package plan

import "github.com/dfs-go/dfs-go/internal/dfs"

// FilePart is one chunk of a plain copy, which is a file made of whole chunks for clients that know no extents.
// It is either the existing chunk Keep or, if Keep is 0, a new chunk made of Ranges. A range without a chunk is
// zeros.
type FilePart struct {
	Keep   dfs.ChunkID
	Ranges []dfs.Extent
}

// PlainChunks cuts a file into whole chunks, each of which comes once. The cuts follow from the extents
// alone: a client may name chunks by their positions in a copy that was made again since.
func PlainChunks(f FragmentedFile, size func(dfs.ChunkID) int64) (parts []FilePart) {
	kept := make(map[dfs.ChunkID]bool)
	var open []dfs.Extent
	var freeSpace, done int64
	flush := func() {
		if len(open) > 0 {
			parts = append(parts, FilePart{Ranges: open})
		}
		open, freeSpace = nil, f.ChunkSize
	}
	// take adds the bytes up to an offset, which are those of e, or zeros if it has no chunk.
	take := func(e dfs.Extent, to int64) {
		for done < to {
			n := min(to-done, freeSpace)
			r := dfs.Extent{Offset: done, Length: int32(n)}
			if e.Chunk != 0 {
				r = e.Clip(done, done+n)
			}
			if open, freeSpace, done = append(open, r), freeSpace-n, done+n; freeSpace == 0 || len(open) == MaxCompactedRanges {
				flush()
			}
		}
	}
	flush()
	for _, e := range f.Extents {
		take(dfs.Extent{}, e.Offset)
		if length := int64(e.Length); length == size(e.Chunk) && 2*length >= f.ChunkSize && !kept[e.Chunk] {
			flush()
			parts, kept[e.Chunk], done = append(parts, FilePart{Keep: e.Chunk}), true, e.End()
		}
		take(e, e.End())
	}
	take(dfs.Extent{}, f.Size)
	flush()
	return parts
}
