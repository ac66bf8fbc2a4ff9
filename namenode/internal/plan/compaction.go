package plan

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Compaction decides which parts of a fragmented file are rewritten, and how a file with
// extents is cut into whole chunks for clients that know none. It only computes: package leader has
// the DataNodes do the work.
//
// A window is a run of consecutive extents that spans at most one chunk size, and so can become one new chunk.
// Start reading at Compact.

const (
	// MaxCompactedRanges is how many ranges one new chunk is made of at most.
	MaxCompactedRanges = 4096
	// crowded is how many extents a window may have while its file is being written.
	crowded = 256
	// fewAppends is how many short chunks are left alone although they fill a window.
	fewAppends = 8
	// tiny is the size in bytes below which appends are merged even if they are shared.
	tiny = 4 << 10
)

// FragmentedFile is what a plan is made for.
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
// One extent for each full chunk is unavoidable, so only the others count: against a quarter of the limit.
func (f *FragmentedFile) Urgent(extents int) bool {
	return int64(extents)-f.Size/f.ChunkSize > dfs.MaxExtents/4
}

// chunkUse is a chunk, and what the file takes of it.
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
		u.extents, u.live = u.extents+1, u.live+int64(e.Length)
	}
	for window := range p.windows {
		if window = p.choose(window); len(window) > 0 {
			chosen = append(chosen, window)
		}
	}
	slices.SortStableFunc(chosen, func(a, b []dfs.Extent) int { return len(b) - len(a) })
	return chosen
}

// whole tells whether an extent covers its entire chunk.
func (p *compactor) whole(e dfs.Extent) bool { return int64(e.Length) == p.uses[e.Chunk].Size }

// settled tells whether an extent is never rewritten. That holds in three cases:
//   - It is a whole chunk of at least half the file's chunk size.
//   - Its chunk is lost.
//   - It is at least half of a compressed or deduplicated chunk, and at least 1/32 of the chunk size. The default
//     chunk size caps the file's here, because dedup cuts by the default.
func (p *compactor) settled(e dfs.Extent) bool {
	u, length := p.uses[e.Chunk], int64(e.Length)
	return p.whole(e) && 2*length >= p.ChunkSize || u.Lost || u.Reduced && 2*length >= u.Size && 32*length >= min(p.ChunkSize, dfs.DefaultChunkSize)
}

// windows yields the runs of extents that lie within a chunk's size, between the settled ones.
func (p *compactor) windows(yield func([]dfs.Extent) bool) {
	for rest := p.Extents; len(rest) > 0; {
		n := 0
		for n < min(len(rest), MaxCompactedRanges/2) && !p.settled(rest[n]) && rest[n].End()-rest[0].Offset <= p.ChunkSize {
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
	bytes, dead int64 // dead: the window's share of the bytes in its chunks that the file does not use
	seams       int   // boundaries between adjacent extents, which a rewrite removes
	appended    bool  // all are whole chunks
	shared      bool  // with a snapshot or a copy, for which the old chunks would stay
}

func (p *compactor) fragmentationOf(window []dfs.Extent) fragmentation {
	s := fragmentation{appended: true}
	for i, e := range window {
		u := p.uses[e.Chunk]
		s.bytes += int64(e.Length)
		// The extent is charged its proportion of the chunk's unused bytes, rounded up.
		s.dead += (int64(e.Length)*max(0, u.Size-u.live) + u.live - 1) / u.live
		s.appended, s.shared = s.appended && p.whole(e), s.shared || u.Refs > u.extents
		if i > 0 && window[i-1].End() == e.Offset {
			s.seams++
		}
	}
	return s
}

// choose returns the ranges of a window that are to be rewritten, or none. The first case that matches decides,
// and a case without a body rewrites the whole window.
func (p *compactor) choose(window []dfs.Extent) []dfs.Extent {
	s := p.fragmentationOf(window)
	switch urgent := p.Urgent(len(p.Extents)); {
	case len(p.Extents) > dfs.MaxExtents/4*3 && len(window) > 1: // scattered writes merge only if holes are filled
		return withHoles(window)
	case urgent && s.seams > 0: // the file nears its limit of extents
	case s.shared && p.Noncurrent: // each of a log's versions would get a copy of the same lines
		return nil
	case s.shared && s.dead <= s.bytes: // beyond that, the file would keep old chunks alive after each snapshot has gone
		return p.tinyAppends(window)
	case s.dead > s.bytes, p.Idle && (s.seams > 0 || s.dead > 0): // mostly waste, or any gain in an idle file
	case s.appended && s.seams >= fewAppends && 2*s.bytes >= p.ChunkSize && s.seams == len(window)-1: // it will be settled
	case s.seams >= crowded: // too fragmented to wait until the file is idle
		return p.youngTier(window, s.bytes)
	default:
		return nil
	}
	return window
}

// youngTier leaves out the leading chunks that are larger than all that follows them. So a byte of
// a log is rewritten a logarithmic number of times, and not with each few hundred appends.
func (p *compactor) youngTier(window []dfs.Extent, bytes int64) []dfs.Extent {
	for len(window) > 2 && p.whole(window[0]) && 2*int64(window[0].Length) > bytes {
		window, bytes = window[1:], bytes-int64(window[0].Length)
	}
	return window
}

// tinyAppends returns the first long run of tiny whole chunks, or none. Without merging those, a
// versioned log would be read a line at a time. The versions keep the old chunks, so nothing larger is merged.
func (p *compactor) tinyAppends(window []dfs.Extent) []dfs.Extent {
	start := 0
	for i, e := range window {
		adjacent := i == start || window[i-1].End() == e.Offset
		if !adjacent || !p.whole(e) || e.Length >= tiny {
			start = i + 1
		} else if i-start == crowded {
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
