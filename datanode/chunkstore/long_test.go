package chunkstore

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const longSize = 3*dfs.BlockSize + 101

// openLongIn opens a store of a cluster that packs chunks of several blocks.
func openLongIn(t *testing.T, hook disk.Hook, limit int64, dir string) *Store {
	t.Helper()
	s := openPackedIn(t, hook, 0, limit, dir)
	s.volumes()[0].segments.Step = 1 << 20
	s.SetLevel(dfs.Level012)
	return s
}

func mustLocate(t *testing.T, s *Store, id dfs.ChunkID) Location {
	t.Helper()
	at, err := s.Locate(id)
	if err != nil {
		t.Fatal(err)
	}
	return at
}

// Release 0.11.0 refuses a segment of format 2, and would take a long record in any other for damage.
func TestLongRecordsNeedTheLevelAndANewFormat(t *testing.T) {
	dir := t.TempDir()
	s := openPackedIn(t, nil, 0, segmentSize, dir)
	steps := []struct {
		level  uint64
		size   int
		format byte // of the chunk's segment; 0 for a file
	}{
		{0, dfs.BlockSize + 1, 0},
		{dfs.Level011, dfs.BlockSize + 1, 0},
		{dfs.Level011, dfs.BlockSize, 1},
		{dfs.Level012, dfs.BlockSize, 1},
		{dfs.Level012, dfs.BlockSize + 1, 2},
		{dfs.Level012, 10, 2},
		{dfs.Level012, PackLimit, 2},
		{dfs.Level012, PackLimit + 1, 0},
	}
	for i, step := range steps {
		id := dfs.ChunkID(i + 1)
		s.SetLevel(step.level)
		mustPutBytes(t, s, id, step.size)
		at := mustLocate(t, s, id)
		content, err := os.ReadFile(at.File)
		if err != nil || !bytes.HasPrefix(content[at.Offset:], bytesOf(id, step.size)) {
			t.Fatalf("%+v: the chunk is not at %+v: %v", step, at, err)
		}
		if at.Packed != (step.format > 0) || at.Packed && content[8] != step.format {
			t.Errorf("%+v: the chunk is at %+v, whose format is %d", step, at, content[8])
		}
	}
	for range 2 { // by a scan, and then by the index; no level is known
		shutdown(t, s)
		s = openPackedIn(t, nil, 0, segmentSize, dir)
		for i, step := range steps {
			checkBytes(t, s, dfs.ChunkID(i+1), step.size)
		}
		checkCounts(t, s)
		checkQuarantined(t, s, 0)
	}
}

func TestARangeOfALongRecordNeedsNoOtherBlock(t *testing.T) {
	s := openLongIn(t, nil, segmentSize, t.TempDir())
	putChunks(t, s, 2, longSize)
	at, want := mustLocate(t, s, 2), bytesOf(2, longSize)
	damageFile(t, at.File, at.Offset+5)
	c, err := s.OpenChunk(2)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if c.InMemory() || len(c.Blocks()) != 4 || c.Blocks()[3] != dfs.ChecksumOf(want[3*dfs.BlockSize:]) {
		t.Errorf("in memory: %v; blocks: %v", c.InMemory(), c.Blocks())
	}
	mustRemove(t, s, 1, 2)
	s.Compact(t.Context())
	if _, err := os.Stat(at.File); !disk.IsMissing(err) {
		t.Errorf("the segment is still there: %v", err)
	}
	const from, length = 2*dfs.BlockSize - 7, 5000
	var sent bytes.Buffer
	read, cached := make([]byte, length), make([]byte, length)
	if _, err := c.Send(&sent, from, length); err != nil || !bytes.Equal(sent.Bytes(), want[from:][:length]) {
		t.Errorf("other bytes are sent: %v", err)
	}
	if _, err := c.ReadAt(read, from); err != nil || !bytes.Equal(read, want[from:][:length]) {
		t.Errorf("other bytes are read: %v", err)
	}
	if c.ReadCached(cached, from) && !bytes.Equal(cached, read) {
		t.Error("other bytes are cached")
	}
}

// goodBlocks returns which blocks of a chunk the store has left, with checksums that show it.
func goodBlocks(t *testing.T, s *Store, id dfs.ChunkID) (good []int) {
	t.Helper()
	left, err := s.Remains(id, dfs.ChecksumOf(bytesOf(id, longSize)), 0, longSize)
	if err != nil {
		t.Fatal(err)
	}
	for i, block := range slices.Collect(slices.Chunk(left.Data, dfs.BlockSize)) {
		if dfs.ChecksumOf(block) == left.Blocks[i] {
			good = append(good, i)
		}
	}
	return good
}

// The damaged chunk is the last that was written, so no other record says that it was durable.
func TestADamagedLongRecordKeepsItsGoodBlocks(t *testing.T) {
	for name, test := range map[string]struct {
		offset  int64 // from the data
		restart bool
		good    []int
	}{
		"a block":                   {dfs.BlockSize + 9, false, []int{0, 2, 3}},
		"a block, while stopped":    {dfs.BlockSize + 9, true, []int{0, 2, 3}},
		"a checksum":                {-1, false, []int{0, 1, 2}},
		"a checksum, while stopped": {-1, true, []int{0, 1, 2}},
		"the header":                {-20, false, []int{0, 1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			s := openLongIn(t, nil, segmentSize, dir)
			putChunks(t, s, 2, longSize)
			at := mustLocate(t, s, 2)
			damageFile(t, at.File, at.Offset+test.offset)
			if good := goodBlocks(t, s, 2); !slices.Equal(good, test.good) {
				t.Errorf("the held chunk has the good blocks %v", good)
			}
			if test.restart {
				shutdown(t, s)
				s = openLongIn(t, nil, segmentSize, dir)
			} else if err := s.Verify(2); dfs.CodeOf(err) != dfs.Corrupt {
				t.Errorf("verifying gives %v", err)
			}
			if r := s.Report(10); !slices.Equal(r.Corrupt, ids(2)) {
				t.Errorf("reported %+v", r)
			}
			checkQuarantined(t, s, 1)
			if good := goodBlocks(t, s, 2); !slices.Equal(good, test.good) {
				t.Errorf("the quarantine has the good blocks %v", good)
			}
			checkBytes(t, s, 1, longSize)
		})
	}
}

func TestABadSectorCostsALongRecordOneBlock(t *testing.T) {
	var reads atomic.Int64
	s := openLongIn(t, func(op disk.Op, path string) error {
		if op != disk.OpRead || filepath.Ext(path) != segmentSuffix {
			return nil
		}
		if n := reads.Add(1); n == 1 || n == 4 { // of the whole record; then its head, and the first block, succeed
			return syscall.EIO
		}
		return nil
	}, segmentSize, t.TempDir())
	mustPutBytes(t, s, 1, longSize)
	if err := s.Quarantine(1, "it cannot be read"); err != nil {
		t.Fatal(err)
	}
	if good := goodBlocks(t, s, 1); !slices.Equal(good, []int{0, 2, 3}) {
		t.Errorf("the good blocks are %v", good)
	}
}

func TestALongRecordIsBroughtBack(t *testing.T) {
	dir := t.TempDir()
	s := openLongIn(t, nil, segmentSize, dir)
	putChunks(t, s, 2, longSize)
	mustRemove(t, s, 1)
	shutdown(t, s)
	if err := os.WriteFile(filepath.Join(dir, "segments", "restore"), []byte(dfs.ChunkID(1).String()), 0o600); err != nil {
		t.Fatal(err)
	}
	checkBytes(t, openLongIn(t, nil, segmentSize, dir), 1, longSize)
}

// The code 2+1 removes half of the replicas, and fewer from some segments.
func TestSpaceOfLongRecordsComesBackInOneCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 24
		s := openLongIn(t, nil, 6*(longSize+100), t.TempDir())
		putChunks(t, s, count+1, longSize)
		for id := dfs.ChunkID(1); id < count; id += 3 {
			mustRemove(t, s, id)
		}
		s.Compact(t.Context())
		if dead := s.Volumes()[0].DeadBytes; dead > 0 {
			t.Errorf("%d bytes are dead", dead)
		}
		for _, info := range s.List(0, count) {
			checkBytes(t, s, info.ID, longSize)
		}
		checkHeld(t, s, 2*count/3+1)
		checkCounts(t, s)
	})
}

func TestPackedPairsAreSeparated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := withPairs(t, 8, "a", "b")
		m.SetLevel(dfs.Level012)
		m.putOn("a", 2, 4, 6, 8)
		if files := m.glob("*/chunks/*/*"); len(files) > 0 {
			t.Fatalf("%q are not packed", files)
		}
		m.expectPairs(m.beatFor(5*time.Second), true)
		m.restart()
		for _, id := range ids(2, 6) {
			if m.shareADisk(id, id+2) || m.volumes()[0].hasSpares.Load() || m.volumes()[1].hasSpares.Load() {
				t.Errorf("the pair of chunk %s is on one disk, or has a second copy", id)
			}
			m.must(m.read(id))
			m.must(m.read(id + 2))
		}
	})
}

func TestADrainKeepsPackedPairsApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const last = 40
		m, _ := withPairs(t, last, "a", "b", "c")
		m.SetLevel(dfs.Level012)
		for id := dfs.ChunkID(2); id < last; id += 4 {
			m.putOn("a", id)
			m.putOn("b", id+2)
		}
		m.must(m.remove("a"))
		for id := dfs.ChunkID(2); id < last; id += 4 {
			if name := m.diskOf(id); name != "c" {
				t.Errorf("chunk %s is on %s", id, name)
			}
		}
		if left := m.glob("a/*"); len(left) > 0 {
			t.Errorf("%q are left", left)
		}
	})
}

func TestLongRecordsAreBalanced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 75
		m := newManaged(t, "a")
		m.sizedDisk("a", 100)
		m.sizedDisk("b", 100)
		m.SetLevel(dfs.Level012)
		m.fillFiles(count)
		if files := m.glob("*/chunks/*/*"); len(files) > 0 {
			t.Fatalf("%q are not packed", files)
		}
		m.must(m.add("b"))
		m.balance()
		m.Compact(t.Context())
		if moved, dead := m.chunksIn("b"), m.Volumes()[0].DeadBytes; moved < 33 || moved > 37 || dead > 0 {
			t.Errorf("%d chunks have moved, and %d bytes are dead", moved, dead)
		}
		for i := range dfs.ChunkID(count) {
			m.must(m.read(2*i + 2))
		}
	})
}
