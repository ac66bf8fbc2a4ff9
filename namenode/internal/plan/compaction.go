package plan

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file decides which parts of a fragmented file are rewritten. It only computes: package leader has the
// DataNodes do the work. Start reading at Compact.
//
// A window is a run of consecutive extents that spans at most one chunk size, and so can become one new chunk.
// A seam is the boundary between two adjacent extents; a rewrite removes it. An append leaves an extent that covers
// a whole, usually short, chunk. A chunk is shared if a snapshot, a version or a copy refers to it too.

const (
	// MaxCompactedRanges is how many ranges one new chunk is made of at most.
	MaxCompactedRanges = 4096
	// manySeams is the number of seams from which a window is rewritten even while its file is being written.
	manySeams = 256
	// minAppendSeams is the number of seams from which appends that fill half a chunk are merged.
	minAppendSeams = 8
	// tinyChunk is the size in bytes below which appends are merged even if they are shared.
	tinyChunk = 4 << 10
)

// FragmentedFile is the file for which Compact or PlainChunks makes a plan.
type FragmentedFile struct {
	Size, ChunkSize int64
	Extents         []dfs.Extent
	Idle            bool // nobody has written to it for a while
	Noncurrent      bool // it is an old version of an object
}

// CompactedChunk is what is known of a chunk of the file.
type CompactedChunk struct {
	Reduced bool // compressed or deduplicated
	Size    int64
	Refs    int  // references to it, from this file and from others
	Lost    bool // it has no replica
}

// Urgent tells whether a file with so many extents nears dfs.MaxExtents. Then even windows with shared chunks are
// rewritten.
func (f *FragmentedFile) Urgent(extents int) bool {
	unavoidable := f.Size / f.ChunkSize // one extent for each full chunk
	return int64(extents)-unavoidable > dfs.MaxExtents/4
}

// chunkUse is a chunk, and how much of it the file uses.
type chunkUse struct {
	CompactedChunk
	extents int   // of the file that lie in the chunk
	live    int64 // bytes of those extents
}

type compactor struct {
	FragmentedFile
	uses map[dfs.ChunkID]*chunkUse
}

// Compact returns the windows of a file that are worth rewriting, the most fragmented first. The ranges
// of each, one after the other, make one new chunk; a range without a chunk is a hole to be filled.
func Compact(f FragmentedFile, chunk func(dfs.ChunkID) CompactedChunk) (chosen [][]dfs.Extent) {
	p := compactor{f, make(map[dfs.ChunkID]*chunkUse)}
	for _, e := range f.Extents {
		if p.uses[e.Chunk] == nil {
			p.uses[e.Chunk] = &chunkUse{CompactedChunk: chunk(e.Chunk)}
		}
		u := p.uses[e.Chunk]
		u.extents++
		u.live += int64(e.Length)
	}
	for window := range p.windows {
		if ranges := p.choose(window); len(ranges) > 0 {
			chosen = append(chosen, ranges)
		}
	}
	slices.SortStableFunc(chosen, func(a, b []dfs.Extent) int { return len(b) - len(a) })
	return chosen
}

// whole tells whether an extent covers its entire chunk.
func (p *compactor) whole(e dfs.Extent) bool { return int64(e.Length) == p.uses[e.Chunk].Size }

// settled tells whether an extent is never rewritten, because its chunk is lost or the extent is large enough.
func (p *compactor) settled(e dfs.Extent) bool {
	u, length := p.uses[e.Chunk], int64(e.Length)
	switch {
	case u.Lost:
		return true
	case p.whole(e) && 2*length >= p.ChunkSize:
		return true
	case u.Reduced:
		// The extent must be at least half of its chunk, and at least 1/32 of the chunk size. The default chunk
		// size caps the file's chunk size here, because deduplication cuts by the default.
		return 2*length >= u.Size && 32*length >= min(p.ChunkSize, dfs.DefaultChunkSize)
	}
	return false
}

// windows cuts the extents into windows, and yields those. It skips settled extents.
func (p *compactor) windows(yield func([]dfs.Extent) bool) {
	const maxExtents = MaxCompactedRanges / 2 // withHoles may add a range for each extent
	for rest := p.Extents; len(rest) > 0; {
		n := 0 // the extents in the next window; 0 if the first extent is to be skipped
		for _, e := range rest[:min(len(rest), maxExtents)] {
			if p.settled(e) || e.End()-rest[0].Offset > p.ChunkSize {
				break
			}
			n++
		}
		if n > 0 && !yield(rest[:n]) {
			return
		}
		rest = rest[max(n, 1):]
	}
}

// fragmentation is how fragmented a window is.
type fragmentation struct {
	bytes    int64 // of its extents
	dead     int64 // its share of the bytes in its chunks that the file does not use
	seams    int
	appended bool // every extent is a whole chunk
	shared   bool // a chunk is shared, and so would stay after a rewrite
}

func (p *compactor) fragmentationOf(window []dfs.Extent) fragmentation {
	s := fragmentation{appended: true}
	for i, e := range window {
		u := p.uses[e.Chunk]
		s.bytes += int64(e.Length)
		// The extent is charged its proportion of the chunk's unused bytes, rounded up.
		s.dead += (int64(e.Length)*max(0, u.Size-u.live) + u.live - 1) / u.live
		if !p.whole(e) {
			s.appended = false
		}
		if u.Refs > u.extents {
			s.shared = true
		}
		if i > 0 && window[i-1].End() == e.Offset {
			s.seams++
		}
	}
	return s
}

// choose returns the ranges of a window that are to be rewritten, or none. The first case that matches decides.
func (p *compactor) choose(window []dfs.Extent) []dfs.Extent {
	s := p.fragmentationOf(window)
	nearlyAtLimit := len(p.Extents) > dfs.MaxExtents/4*3
	urgent := p.Urgent(len(p.Extents))
	mostlyDead := s.dead > s.bytes
	anyGain := s.seams > 0 || s.dead > 0
	contiguousAppends := s.appended && s.seams == len(window)-1
	fillsHalfChunk := 2*s.bytes >= p.ChunkSize
	switch {
	case nearlyAtLimit && len(window) > 1: // scattered writes become one extent only if the holes are filled
		return withHoles(window)
	case urgent && s.seams > 0:
		return window
	// A rewrite of shared chunks takes more space, because the old chunks stay.
	case s.shared && p.Noncurrent: // each version of a log would get its own copy of the same lines
		return nil
	case s.shared && !mostlyDead: // mostly dead chunks are rewritten, or the file keeps them after the snapshots go
		return p.tinyAppends(window)
	case mostlyDead, p.Idle && anyGain:
		return window
	case contiguousAppends && fillsHalfChunk && s.seams >= minAppendSeams: // the new chunk will be settled
		return window
	case s.seams >= manySeams: // too fragmented to wait until the file is idle
		return p.withoutLargeHead(window, s.bytes)
	}
	return nil
}

// withoutLargeHead leaves out each leading whole chunk that is larger than all that follows it in the window. bytes
// is the size of the window. So a byte of a growing log is rewritten a logarithmic number of times, and not after
// every few hundred appends.
func (p *compactor) withoutLargeHead(window []dfs.Extent, bytes int64) []dfs.Extent {
	for len(window) > 2 && p.whole(window[0]) && 2*int64(window[0].Length) > bytes {
		bytes -= int64(window[0].Length)
		window = window[1:]
	}
	return window
}

// tinyAppends returns the first run of adjacent tiny appends that has manySeams seams, or none. Such a run is merged
// although it is shared, because a versioned log would otherwise be read one line at a time. Larger appends are not
// worth the second copy.
func (p *compactor) tinyAppends(window []dfs.Extent) []dfs.Extent {
	start := 0
	for i, e := range window {
		adjacent := i == start || window[i-1].End() == e.Offset
		tinyAppend := p.whole(e) && e.Length < tinyChunk
		if !adjacent || !tinyAppend {
			start = i + 1
		} else if i-start == manySeams {
			return window[start : i+1]
		}
	}
	return nil
}

// withHoles returns the extents of a window, and a range without a chunk for each gap between them.
func withHoles(window []dfs.Extent) (ranges []dfs.Extent) {
	for i, e := range window {
		if i > 0 && window[i-1].End() < e.Offset {
			ranges = append(ranges, dfs.Extent{Offset: window[i-1].End(), Length: int32(e.Offset - window[i-1].End())})
		}
		ranges = append(ranges, e)
	}
	return ranges
}
