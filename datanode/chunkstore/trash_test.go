package chunkstore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	testKeep    = time.Hour
	testReserve = 1 // bytes
)

func openTrash(t *testing.T, hook disk.Hook, dirs ...string) *Store {
	t.Helper()
	return openLoaded(t, Config{Dirs: dirs, NodeID: "dn1", Reserve: testReserve, TrashKeep: testKeep, Hook: hook, Unpacked: true})
}

func openLoaded(t testing.TB, config Config) *Store {
	t.Helper()
	s, err := Open(config)
	if err == nil {
		err = s.WaitLoaded(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func checkTrash(t *testing.T, s *Store, sizes ...int64) {
	t.Helper()
	v := s.volumes()[0]
	var bytes int64
	for _, size := range sizes {
		bytes += chunkfile.SizeOf(size)
	}
	entries, err := os.ReadDir(v.TrashDir())
	if err != nil {
		t.Fatal(err)
	}
	status := s.Volumes()[0]
	if len(entries) != len(sizes) || status.TrashFiles != int64(len(sizes)) || status.TrashBytes != bytes {
		t.Errorf("%d files in trash/, %d of %d bytes counted; want %d of %d", len(entries), status.TrashFiles, status.TrashBytes, len(sizes), bytes)
	}
}

func TestTrash(t *testing.T) {
	dir := t.TempDir()
	s := openTrash(t, nil, dir)
	for id := range dfs.ChunkID(4) {
		mustPutBytes(t, s, id+1, 100*int(id+1))
	}
	s.Acknowledge(s.Report(10))
	began := time.Now()
	for _, id := range []dfs.ChunkID{3, 1} {
		if err := s.Remove(id); err != nil {
			t.Fatal(err)
		}
		if err := s.Remove(id); dfs.CodeOf(err) != dfs.NotFound {
			t.Errorf("removed twice: %v", err)
		}
	}
	if r := s.Report(10); len(r.Removed) != 2 || r.Count != 2 || s.Totals().Used != 600 {
		t.Errorf("%+v, %+v", r, s.Totals())
	}
	checkTrash(t, s, 300, 100)
	s.EmptyTrash(began.Add(testKeep - time.Nanosecond))
	checkTrash(t, s, 300, 100)
	mustPutBytes(t, s, 3, 300) // it comes back, and is removed again
	if err := s.Remove(3); err != nil {
		t.Fatal(err)
	}
	checkTrash(t, s, 300, 100, 300)
	s.EmptyTrash(time.Now().Add(testKeep))
	checkTrash(t, s)
	if err := s.Remove(2); err != nil {
		t.Fatal(err)
	}
	checkTrash(t, s, 200)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	began = time.Now()
	s = openTrash(t, nil, dir) // the time begins anew
	checkTrash(t, s, 200)
	s.EmptyTrash(began.Add(testKeep - time.Nanosecond))
	checkTrash(t, s, 200)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(filepath.Join(dir, "trash"))
	if err != nil || len(entries) != 1 || !strings.HasPrefix(entries[0].Name(), "0000000000000002-1-") {
		t.Fatalf("%v, %v", entries, err)
	}
	// What the documentation says of bringing a chunk back.
	if err := os.Rename(filepath.Join(dir, "trash", entries[0].Name()), filepath.Join(dir, "chunks", "02", "0000000000000002")); err != nil {
		t.Fatal(err)
	}
	s = openTrash(t, nil, dir)
	checkTrash(t, s)
	if err := s.Verify(2); err != nil {
		t.Error(err)
	}
}

func TestTrashCountsAsFreeAndMakesRoom(t *testing.T) {
	var removed []string
	s := openTrash(t, func(op disk.Op, path string) error {
		if op == disk.OpRemove && filepath.Base(filepath.Dir(path)) == "trash" {
			removed = append(removed, filepath.Base(path)[:16])
		}
		return nil
	}, t.TempDir())
	v := s.volumes()[0]
	const size = 10_000
	freeSpace := 4 * chunkfile.SizeOf(size)
	v.Ask = func(string) (disk.Figures, error) { // a disk of that size
		var used int64
		for _, dir := range []string{v.TrashDir(), v.files.TempDir(), v.files.ShardOf(1), v.files.ShardOf(2), v.files.ShardOf(3), v.files.ShardOf(4), v.files.ShardOf(5), v.files.ShardOf(6)} {
			entries, err := os.ReadDir(dir)
			if err != nil {
				return disk.Figures{}, err
			}
			used += int64(len(entries)) * chunkfile.SizeOf(size)
		}
		return disk.Figures{Capacity: 1 << 30, Available: freeSpace - used + testReserve}, nil
	}
	free := func(want int64) {
		t.Helper()
		if space, err := s.Space(); err != nil || space.Free != want*chunkfile.SizeOf(size) {
			t.Errorf("%d bytes are free, %v; want %d chunks", space.Free, err, want)
		}
	}
	putChunks(t, s, 4, size)
	free(0)
	if _, err := s.Create(5, size); dfs.CodeOf(err) != dfs.NoSpace {
		t.Errorf("a full disk: %v", err)
	}
	mustRemove(t, s, 2, 4, 1)
	free(3)
	mustPutBytes(t, s, 5, size)
	free(2)
	checkTrash(t, s, size, size)
	mustPutBytes(t, s, 6, size)
	free(1)
	if want := []string{"0000000000000002", "0000000000000004"}; len(removed) != 2 || removed[0] != want[0] || removed[1] != want[1] {
		t.Errorf("removed %v, want %v", removed, want)
	}
}

func TestTrashOnADiskInTrouble(t *testing.T) {
	var fault error
	var which disk.Op
	s := openTrash(t, func(op disk.Op, path string) error {
		if op == which {
			return fault
		}
		return nil
	}, t.TempDir())
	putChunks(t, s, 3, 100)
	which, fault = disk.OpRename, syscall.ENOSPC // no room for the name: it goes at once
	if err := s.Remove(1); err != nil {
		t.Error(err)
	}
	checkTrash(t, s)
	which, fault = disk.OpRemove, syscall.EIO
	if err := s.Remove(2); err != nil {
		t.Error(err)
	}
	s.EmptyTrash(time.Now().Add(2 * testKeep)) // the file stays, and is not asked for again
	if status := s.Volumes()[0]; status.TrashFiles != 0 || status.TrashBytes != 0 {
		t.Errorf("%+v", status)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	fault = nil
	s = openTrash(t, nil, s.volumes()[0].Dir)
	checkTrash(t, s, 100)
	s.volumes()[0].Fail("a test", errors.New("broken"))
	s.EmptyTrash(time.Now().Add(2 * testKeep))
	checkTrash(t, s, 100) // a disk that has failed is left in peace
}

// Somebody may have emptied the trash or the quarantine with rm -r. A chunk that
// is given up must not stay where the next start finds it, least of all a
// damaged one.
func TestDirectoriesForTheGivenUpAreMissing(t *testing.T) {
	dir := t.TempDir()
	s := openTrash(t, nil, dir)
	v := s.volumes()[0]
	putChunks(t, s, 3, 10)
	if err := errors.Join(os.RemoveAll(v.TrashDir()), os.RemoveAll(v.files.QuarantineDir())); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Remove(1), s.Quarantine(2, "a test"), s.Remove(3)); err != nil {
		t.Error(err)
	}
	for id := range dfs.ChunkID(3) {
		if _, err := os.Stat(v.files.Path(id + 1)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("chunk %d: %v", id+1, err)
		}
	}
	checkTrash(t, s, 10, 10)
	checkQuarantined(t, s, 1)
}

// Of two removals that find trash/ missing, one makes it. The chunk of the other goes there too.
func TestTrashIsMadeByAnotherRemoval(t *testing.T) {
	var races atomic.Bool
	s := openTrash(t, func(op disk.Op, path string) error {
		if op == disk.OpMkdir && races.Load() {
			return os.Mkdir(path, 0o700)
		}
		return nil
	}, t.TempDir())
	mustPutBytes(t, s, 1, 10)
	races.Store(true)
	if err := errors.Join(os.Remove(s.volumes()[0].TrashDir()), s.Remove(1)); err != nil {
		t.Fatal(err)
	}
	checkTrash(t, s, 10)
}
