package chunkstore

import (
	"os"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func lengthOf(t *testing.T, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

// Few small writes change the length of their segment, and larger ones write no zeros.
func TestSmallWritesSyncNoLength(t *testing.T) {
	dir := t.TempDir()
	s := openPackedIn(t, nil, 0, segmentSize, dir)
	const large, small, count = 40 << 10, 1000, 200
	mustPutBytes(t, s, count+1, large)
	path, end := segmentPath(s, 1), segmentHead+recordSize(large)
	if got := lengthOf(t, path); got != end {
		t.Errorf("the segment has %d bytes after a large write, want %d", got, end)
	}
	lengths := make(map[int64]bool)
	for id := dfs.ChunkID(1); id <= count; id++ {
		mustPutBytes(t, s, id, small)
		lengths[lengthOf(t, path)] = true
		end += recordSize(small)
	}
	if len(lengths) > 5 || lengthOf(t, path) <= end { // space is taken in steps of 64 KiB here
		t.Errorf("%d bytes of records were synced with the lengths %v", end, lengths)
	}
	shutdown(t, s)

	s = openPackedIn(t, nil, 0, segmentSize, dir)
	for id := dfs.ChunkID(1); id <= count; id++ {
		checkBytes(t, s, id, small)
	}
	if got := lengthOf(t, path); got != end {
		t.Errorf("the segment has %d bytes after a start, want %d", got, end)
	}
}

// A power cut may undo the truncation of a full segment, and lose its index.
func TestZerosBehindAFullSegmentAreNoDamage(t *testing.T) {
	dir := t.TempDir()
	s := openPackedIn(t, nil, 0, 10<<10, dir)
	const size, count = 3000, 5
	putChunks(t, s, count, size)
	full := segmentPath(s, 1)
	shutdown(t, s)
	content, err := os.ReadFile(full)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(full, append(content, make([]byte, 64<<10)...), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, index := range segmentFiles(t, dir, indexSuffix) {
		if err := os.Remove(index); err != nil {
			t.Fatal(err)
		}
	}
	s = openPackedIn(t, nil, 0, 10<<10, dir)
	for id := dfs.ChunkID(1); id <= count; id++ {
		checkBytes(t, s, id, size)
	}
	checkQuarantined(t, s, 0)
}
