package chunkstore_test

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const largeSize = dfs.BlockSize + 1

// openHeldUp opens a store whose loading stops at the operations that holds names, until
// release is called. It must run in a synctest bubble.
func openHeldUp(t *testing.T, c chunkstore.Config, holds func(disk.Op, string) bool) (s *chunkstore.Store, release func()) {
	t.Helper()
	goOn := make(chan struct{})
	release = sync.OnceFunc(func() { close(goOn) })
	c.Hook = func(op disk.Op, path string) error {
		if holds(op, path) {
			<-goOn
		}
		return nil
	}
	s, err := chunkstore.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { release(); shut(t, s) })
	synctest.Wait()
	checkCode(t, s.Ready(), dfs.Unavailable)
	return s, release
}

func checkReadsEarly(t *testing.T, s *chunkstore.Store, id dfs.ChunkID, size int) {
	t.Helper()
	want := content(id, size)
	c, err := s.OpenChunk(id)
	if err != nil {
		t.Fatalf("chunk %s: %v", id, err)
	}
	defer c.Close()
	if got, err := io.ReadAll(io.NewSectionReader(c, 0, c.Size)); err != nil || !bytes.Equal(got, want) {
		t.Errorf("chunk %s: %d bytes, %v", id, len(got), err)
	}
	if info, err := s.Find(id); err != nil || info.CRC32C != dfs.ChecksumOf(want) {
		t.Errorf("chunk %s: %+v, %v", id, info, err)
	}
}

func TestReadsAndWritesBeforeTheFilesAreLoaded(t *testing.T) {
	for _, layout := range []string{packed, severalPacked} {
		synctest.Test(t, func(t *testing.T) {
			root := filepath.Join(t.TempDir(), layout)
			c := config(root)
			s := open(t, c)
			const held, damaged = dfs.ChunkID(1), dfs.ChunkID(4)
			sizes := map[dfs.ChunkID]int{held: largeSize, 2: largeSize, 3: 100, damaged: largeSize}
			for id, size := range sizes {
				mustPut(t, s, id, content(id, size))
			}
			shut(t, s)
			truncate(t, chunkPath(root, damaged), 10)
			s, release := openHeldUp(t, c, func(op disk.Op, path string) bool { return op == disk.OpOpen && filepath.Base(path) == held.String() })

			checkReadsEarly(t, s, 2, sizes[2])
			checkReadsEarly(t, s, 3, sizes[3])
			if _, errs := s.ReadTogether([]dfs.ChunkID{3}, 1000); !errors.Is(errs[0], chunkstore.ErrAlone) {
				t.Errorf("in a batch: %v", errs[0])
			}
			_, err := s.OpenChunk(99)
			checkCode(t, err, dfs.NotFound)

			checkCode(t, s.Writable(), "")
			for id, size := range map[dfs.ChunkID]int{5: largeSize, 6: 100} {
				mustPut(t, s, id, content(id, size))
				mustPut(t, s, id, content(id, size))
				checkCode(t, put(s, id, content(id+1, size)), dfs.Conflict)
				checkReadsEarly(t, s, id, size)
				sizes[id] = size
			}
			for _, id := range []dfs.ChunkID{2, 3} { // nothing replaces what an earlier process has stored
				checkCode(t, put(s, id, content(9, 100)), dfs.Unavailable)
				checkCode(t, s.Remove(id), dfs.Unavailable)
			}
			if r := s.Report(10); r.Count != 0 || len(r.Added) > 0 {
				t.Errorf("a part was reported: %+v", r)
			}

			release()
			checkCode(t, s.WaitLoaded(t.Context()), "")
			r := s.Report(10)
			if r.Count != 5 || r.Digest != s.Totals().Digest || !slices.Equal(r.Added, []dfs.ChunkID{5, 6}) || !slices.Equal(r.Corrupt, []dfs.ChunkID{damaged}) {
				t.Errorf("reported %+v", r)
			}
			delete(sizes, damaged)
			for id, size := range sizes {
				checkHolds(t, s, id, content(id, size))
			}
		})
	}
}

func TestNothingIsDeniedOrWrittenBeforeTheSegmentsAreLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := config(filepath.Join(t.TempDir(), packed))
		s := open(t, c)
		mustPut(t, s, 1, content(1, largeSize))
		mustPut(t, s, 2, content(2, 100))
		shut(t, s)
		s, _ = openHeldUp(t, c, func(op disk.Op, path string) bool {
			return op == disk.OpOpen && strings.HasSuffix(filepath.Dir(path), "segments")
		})
		checkReadsEarly(t, s, 1, largeSize)
		_, err := s.Find(2)
		checkCode(t, err, dfs.Unavailable)
		checkCode(t, s.Writable(), dfs.Unavailable)
		checkCode(t, put(s, 3, content(3, 100)), dfs.Unavailable)
	})
}

// Loading meets the file of a new chunk whose name is not durable yet.
func TestLoadingPassesOverChunksBeingWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := t.TempDir()
		c := config(root)
		s := open(t, c)
		for id := range dfs.ChunkID(64) { // as many directories as keep all readers from reaching that of chunk 255
			mustPut(t, s, id+1, content(id+1, 100))
		}
		shut(t, s)
		var first sync.Once
		synced := make(chan struct{})
		s, release := openHeldUp(t, c, func(op disk.Op, path string) bool {
			if op == disk.OpSyncDir && filepath.Base(path) == "ff" {
				writer := false
				if first.Do(func() { writer = true }); writer {
					<-synced
				}
			}
			return op == disk.OpOpen && filepath.Base(filepath.Dir(path)) <= "40"
		})
		written := make(chan error)
		go func() { written <- put(s, 255, content(255, 100)) }()
		synctest.Wait()
		release()
		checkCode(t, s.WaitLoaded(t.Context()), "")
		if _, held := s.Stat(255); held {
			t.Error("the chunk is held before its writer is done")
		}
		close(synced)
		checkCode(t, <-written, "")
		if r := s.Report(10); r.Count != 65 || !slices.Equal(r.Added, []dfs.ChunkID{255}) {
			t.Errorf("reported %+v", r)
		}
	})
}
