//go:build linux

package disks

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/harddisk"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

var wanted = flag.Bool("hard-disk", false, "run the tests on the model of a hard disk")

func TestMain(m *testing.M) {
	harddisk.ServeIfAsked()
	os.Exit(m.Run())
}

func newDisk(t *testing.T) *harddisk.Disk {
	if !*wanted {
		t.Skip("it runs with 'make suite NAME=hard-disk'")
	}
	return harddisk.New(t)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open returns a loaded store, and what ends it like kill -9: nothing is written any more.
func open(t *testing.T, dir string) (s *chunkstore.Store, kill func()) {
	t.Helper()
	var killed atomic.Bool
	s, err := chunkstore.Open(chunkstore.Config{Dirs: []string{dir}, NodeID: "dn1", Hook: func(disk.Op, string) error {
		if killed.Load() {
			return syscall.EIO
		}
		return nil
	}})
	must(t, err)
	kill = sync.OnceFunc(func() {
		killed.Store(true)
		must(t, s.Close())
	})
	t.Cleanup(kill)
	must(t, s.WaitLoaded(t.Context()))
	return s, kill
}

func TestStartAfterACrash(t *testing.T) {
	t.Parallel()
	const files, mostSeeks = 20_000, 2000
	hdd := newDisk(t)
	dir := filepath.Join(hdd.Dir, "data")
	_, kill := open(t, dir)
	kill()
	var ids []dfs.ChunkID
	for id := range dfs.ChunkID(files) {
		ids = append(ids, id+1)
	}
	hdd.PlantChunks(dir, ids)

	_, kill = open(t, dir)
	virtual.Eventually(t, "loading has left an inventory", func() bool {
		_, err := os.Stat(filepath.Join(dir, "inventory"))
		return err == nil
	})
	kill()
	hdd.Remount()

	var s *chunkstore.Store
	counts := hdd.Measure(func() { s, _ = open(t, dir) })
	t.Logf("%+v", counts)
	if held := s.Totals().Count; held != files || counts.Seeks >= mostSeeks {
		t.Errorf("%d chunks after %d seeks; want %d after fewer than %d", held, counts.Seeks, files, mostSeeks)
	}
}

// A reader that seeks after every 128 KiB would make 32 seeks for a chunk.
func TestWholeChunks(t *testing.T) {
	t.Parallel()
	const chunks, size = 8, dfs.DefaultChunkSize
	hdd := newDisk(t)
	s, _ := open(t, filepath.Join(hdd.Dir, "data"))
	if kind := s.Volumes()[0].Kind; kind != disk.HDD {
		t.Fatalf("the disk is taken for %q", kind)
	}
	data := bytes.Repeat([]byte{1}, size)
	for _, step := range []struct {
		name           string
		do             func(dfs.ChunkID) error
		seeks, flushes int64 // for each chunk, at most
	}{
		{"write", func(id dfs.ChunkID) error {
			_, err := s.Put(id, data, dfs.ChecksumOf(data))
			return err
		}, 12, 4},
		{"read", func(id dfs.ChunkID) error { return send(s, id) }, 8, 1},
		{"scrub", s.Verify, 8, 1},
	} {
		hdd.UncacheFiles()
		errs := make([]error, chunks)
		counts := hdd.Measure(func() {
			var all sync.WaitGroup
			for i := range chunks {
				all.Go(func() { errs[i] = step.do(dfs.ChunkID(i + 1)) })
			}
			all.Wait()
		})
		must(t, errors.Join(errs...))
		t.Logf("%s: %+v", step.name, counts)
		if counts.ReadBytes+counts.WrittenBytes < chunks*size || counts.Seeks > chunks*step.seeks || counts.Flushes > chunks*step.flushes {
			t.Errorf("%s of %d chunks at once: %+v; want at most %d seeks and %d flushes for each", step.name, chunks, counts, step.seeks, step.flushes)
		}
	}
}

// send reads a chunk as a DataNode does for a client.
func send(s *chunkstore.Store, id dfs.ChunkID) error {
	const piece = 128 << 10
	c, err := s.OpenChunk(id)
	if err != nil {
		return err
	}
	c.WillSend(0, c.Size)
	for at := int64(0); at < c.Size && err == nil; at += piece {
		_, err = c.Send(io.Discard, at, piece)
	}
	return errors.Join(err, c.Close())
}
