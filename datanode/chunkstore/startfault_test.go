package chunkstore

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// untidyDir makes a directory in which a start has much to move and to remove. Of six packed
// chunks, 1 and 2 are removed and wanted back, 3 has a damaged header, 4 damaged data, and 5 also
// a damaged file with other content. A temporary file is left, too.
func untidyDir(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	s := openPackedIn(t, nil, testKeep, segmentSize, dir)
	at := make(map[dfs.ChunkID]int64)
	for _, id := range fromTo(1, 6) {
		mustPutBytes(t, s, id, 1000)
		e, _ := s.inventory.Get(id)
		at[id] = int64(e.At)
	}
	other := Info{ID: 5, Size: 5, CRC32C: dfs.ChecksumOf([]byte("other"))}
	if err := errors.Join(s.Remove(1), s.Remove(2), s.volumes()[0].files.Restore(chunkfile.Footer{Info: other, Blocks: []dfs.Checksum{other.CRC32C}}, []byte("wrong"))); err != nil {
		t.Fatal(err)
	}
	shutdown(t, s)
	path := segmentFiles(t, dir, segmentSuffix)[0]
	damageFile(t, path, at[3]+9)
	damageFile(t, path, at[4]+recordHead+50)
	for name, content := range map[string]string{
		"segments/restore":       "0000000000000001\n0000000000000002\n",
		"tmp/0000000000000007-1": "half a chunk",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// Whichever operation of a start fails, the next start has every good chunk, brings back
// what is wanted, and finds all that was damaged in quarantine.
func TestStartFailsAtEachOperation(t *testing.T) {
	ofChunks := regexp.MustCompile(`^/(segments|quarantine|tmp/0|chunks/0[125])`)
	for at := int64(1); ; at += int64(SweepStride()) {
		dir := untidyDir(t)
		var count atomic.Int64
		failed := make(chan string, 1)
		hook := func(op disk.Op, path string) error {
			path = strings.TrimPrefix(path, dir)
			if !ofChunks.MatchString(path) || count.Add(1) != at {
				return nil
			}
			failed <- string(op) + " " + path
			return syscall.ENOMEM
		}
		s, err := Open(Config{Dirs: []string{dir}, NodeID: "dn1", Reserve: testReserve, TrashKeep: testKeep, Hook: hook})
		if err == nil {
			err = errors.Join(s.WaitLoaded(t.Context()), s.Close())
		}
		if len(failed) == 0 {
			if err != nil || at == 1 {
				t.Fatalf("a start of %d operations without a fault: %v", count.Load(), err)
			}
			return
		}
		t.Run(<-failed, func(t *testing.T) {
			if err != nil && !strings.Contains(err.Error(), syscall.ENOMEM.Error()) {
				t.Errorf("the cause is not named: %v", err)
			}
			checkTidied(t, dir)
		})
	}
}

// checkTidied starts in an untidyDir.
func checkTidied(t *testing.T, dir string) {
	t.Helper()
	s := openPackedIn(t, nil, testKeep, segmentSize, dir)
	s.Compact(t.Context())
	for _, id := range ids(1, 2, 5, 6) {
		checkBytes(t, s, id, 1000)
	}
	checkHeld(t, s, 4)
	for pattern, want := range map[string]bool{
		"quarantine/segment-*": true, "quarantine/0000000000000004-*": true, "quarantine/0000000000000005-*": true,
		"segments/restore": false, "tmp/*": false,
	} {
		if found, err := filepath.Glob(filepath.Join(dir, pattern)); err != nil || (len(found) > 0) != want {
			t.Errorf("%s: %q, %v", pattern, found, err)
		}
	}
}
