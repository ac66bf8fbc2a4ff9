package plan

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const chunkSize = dfs.DefaultChunkSize

// file is a File that can be written to and compacted.
type file struct {
	FragmentedFile
	sizes     []int64 // by chunk ID
	shared    bool
	rewritten int64
}

func newFile() *file {
	return &file{ChunkSize: chunkSize, sizes: []int64{0}}
}

func (f *file) newChunk(size int64) dfs.ChunkID {
	f.sizes = append(f.sizes, size)
	return dfs.ChunkID(len(f.sizes) - 1)
}

func (f *file) write(offset int64, length int32) {
	f.put(dfs.Extent{Offset: offset, Chunk: f.newChunk(int64(length)), Length: length})
}

func (f *file) put(x dfs.Extent) {
	first, _ := slices.BinarySearchFunc(f.Extents, x.Offset+1, func(e dfs.Extent, end int64) int { return int(e.End() - end) })
	end, parts := first, []dfs.Extent{x}
	for ; end < len(f.Extents) && f.Extents[end].Offset < x.End(); end++ {
		e := f.Extents[end]
		if e.Offset < x.Offset {
			parts = slices.Insert(parts, 0, e.Clip(0, x.Offset))
		}
		if e.End() > x.End() {
			parts = append(parts, e.Clip(x.End(), e.End()))
		}
	}
	f.Extents, f.Size = slices.Replace(f.Extents, first, end, parts...), max(f.Size, x.End())
}

func (f *file) plan() [][]dfs.Extent {
	refs := make(map[dfs.ChunkID]int)
	for _, e := range f.Extents {
		refs[e.Chunk]++
	}
	return Compact(f.FragmentedFile, func(id dfs.ChunkID) CompactedChunk {
		if f.shared {
			return CompactedChunk{Size: f.sizes[id], Refs: refs[id] + 1}
		}
		return CompactedChunk{Size: f.sizes[id], Refs: refs[id]}
	})
}

// compact carries out one plan, and returns how many windows it had.
func (f *file) compact(t *testing.T) int {
	windows := f.plan()
	for i := range windows {
		windows[i] = slices.Clone(windows[i]) // put changes what they are parts of
	}
	for _, window := range windows {
		var runs []dfs.Extent
		size := int32(0)
		for _, r := range window {
			if last := len(runs) - 1; last >= 0 && runs[last].End() == r.Offset {
				runs[last].Length += r.Length
			} else {
				runs = append(runs, dfs.Extent{Offset: r.Offset, Skip: size, Length: r.Length})
			}
			size += r.Length
		}
		if size > chunkSize || len(window) > MaxCompactedRanges {
			t.Fatalf("a window has %d bytes in %d ranges", size, len(window))
		}
		id := f.newChunk(int64(size))
		for _, run := range runs {
			run.Chunk = id
			f.put(run)
		}
		f.rewritten += int64(size)
	}
	return len(windows)
}

func (f *file) stored() (bytes int64) {
	for _, e := range f.Extents {
		bytes += int64(e.Length)
	}
	return bytes
}

func TestLogIsNotRewrittenOverAndOver(t *testing.T) {
	f, most := newFile(), 0
	for i := range 200_000 {
		if f.write(f.Size, 100); i%300 == 0 {
			f.compact(t)
			most = max(most, len(f.Extents))
		}
	}
	if f.rewritten > 6*f.Size || most > 2*manySeams {
		t.Errorf("%d bytes were rewritten for a log of %d, which had up to %d extents", f.rewritten, f.Size, most)
	}
}

func TestCompactionComesToAnEndAndKeepsHoles(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	for range 20 {
		f := newFile()
		for range 1 + random.IntN(2000) {
			f.write(random.Int64N(10*chunkSize), 1+random.Int32N([]int32{100, 10_000, 10_000, 10_000, chunkSize}[random.IntN(5)]))
		}
		before := f.stored()
		if f.shared, f.Idle, f.Noncurrent = true, true, true; f.compact(t) > 0 {
			t.Fatal("chunks that other versions hold were rewritten")
		}
		f.shared, f.Noncurrent = false, false
		for rounds := 0; f.compact(t) > 0; rounds++ {
			if rounds > 30 {
				t.Fatalf("it goes on with %v", f.plan())
			}
		}
		held := make(map[dfs.ChunkID]int64)
		for _, e := range f.Extents {
			held[e.Chunk] += int64(e.Length)
		}
		for id, live := range held {
			if live != f.sizes[id] {
				t.Fatalf("%d of the %d bytes of chunk %d are in use", live, f.sizes[id], id)
			}
		}
		if f.stored() != before {
			t.Fatalf("%d bytes have become %d", before, f.stored())
		}
	}
}

// Under a schedule, every chunk of a database is shared with some snapshot.
func TestASharedDatabaseKeepsFewOldChunksAlive(t *testing.T) {
	const page, size = 4096, 2 * chunkSize
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	f := newFile()
	f.shared = true
	f.write(0, chunkSize)
	f.write(chunkSize, chunkSize)
	f.write(0, page)
	if f.Idle = true; f.compact(t) > 0 {
		t.Fatal("a shared chunk was rewritten for one page")
	}
	f.Idle = false
	for commit := range 400 {
		const pages = 50
		id := f.newChunk(pages * page)
		for i := range int32(pages) {
			f.put(dfs.Extent{Offset: random.Int64N(size/page) * page, Chunk: id, Skip: i * page, Length: page})
		}
		f.compact(t)
		var alive int64
		seen := make(map[dfs.ChunkID]bool)
		for _, e := range f.Extents {
			if !seen[e.Chunk] {
				alive += f.sizes[e.Chunk]
			}
			seen[e.Chunk] = true
		}
		if alive > 3*size {
			t.Fatalf("after commit %d, a file of %d bytes keeps %d alive", commit, size, alive)
		}
	}
}

func TestDeduplicatedChunksAreKept(t *testing.T) {
	f := newFile()
	for range 3 * manySeams {
		f.write(f.Size, chunkSize/16) // the shortest that is cut
	}
	f.write(f.Size, 100)
	f.Idle = true
	for _, f.ChunkSize = range []int64{chunkSize, 8 * chunkSize} { // the setting does not move the cuts
		if windows := Compact(f.FragmentedFile, func(id dfs.ChunkID) CompactedChunk { return CompactedChunk{Reduced: true, Size: f.sizes[id], Refs: 1} }); len(windows) > 0 {
			t.Errorf("%d windows are planned with chunks of %d bytes", len(windows), f.ChunkSize)
		}
	}
}

func TestNothingIsSparedNearTheBound(t *testing.T) {
	f := newFile()
	for i := range int64(dfs.MaxExtents) {
		f.write(i*64<<10, 4096)
	}
	f.shared = true
	if windows := f.plan(); len(windows) != dfs.MaxExtents/64 || len(windows[0]) != 2*64-1 {
		t.Errorf("%d windows are planned", len(windows))
	}
}

func TestPlainCoversTheFileWithWholeChunks(t *testing.T) {
	f := newFile()
	f.write(100, chunkSize)
	f.write(3*chunkSize, chunkSize)
	f.write(3*chunkSize+5, 5)
	f.put(dfs.Extent{Offset: 5 * chunkSize, Chunk: 1, Length: chunkSize}) // a clone
	f.Size += 7
	done, kept := int64(0), 0
	for _, part := range PlainChunks(f.FragmentedFile, func(id dfs.ChunkID) int64 { return f.sizes[id] }) {
		if part.Keep != 0 {
			part.Ranges, kept = []dfs.Extent{{Offset: done, Chunk: part.Keep, Length: chunkSize}}, kept+1
		}
		began := done
		for _, r := range part.Ranges {
			i := slices.IndexFunc(f.Extents, func(e dfs.Extent) bool { return e.Offset < r.End() && r.Offset < e.End() })
			if r.Offset != done || (i < 0) != (r.Chunk == 0) || i >= 0 && f.Extents[i].Clip(r.Offset, r.End()) != r {
				t.Fatalf("%+v does not follow byte %d", r, done)
			}
			done = r.End()
		}
		if done-began > chunkSize {
			t.Fatalf("a part has %d bytes", done-began)
		}
	}
	if done != f.Size || kept != 1 {
		t.Errorf("the parts have %d of %d bytes, and keep %d chunks", done, f.Size, kept)
	}
}

func TestAVersionedLogIsMergedAtLittleCost(t *testing.T) {
	f := newFile()
	f.shared = true
	for i := range 20_000 {
		f.write(f.Size, 80)
		if i%50 == 0 {
			f.compact(t)
		}
	}
	if len(f.Extents) > 2*manySeams || f.rewritten > f.Size {
		t.Errorf("it has %d extents, and %d bytes were rewritten for %d", len(f.Extents), f.rewritten, f.Size)
	}
}
