package chunkstore_test

import (
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// listedStore is a data directory with enough chunk files for an inventory, all in one shard.
type listedStore struct {
	root string
	held map[dfs.ChunkID]chunkstore.Info
}

func newListedStore(t *testing.T) *listedStore {
	l := &listedStore{t.TempDir(), make(map[dfs.ChunkID]chunkstore.Info)}
	l.run(t, nil)
	for i := range dfs.ChunkID(chunkfile.MinInventory + 5) {
		l.plant(t, (i+1)<<8, 10)
	}
	l.run(t, nil)
	return l
}

func (l *listedStore) inventory() string { return filepath.Join(l.root, "inventory") }

func (l *listedStore) plant(t *testing.T, id dfs.ChunkID, size int) {
	data := content(id, size)
	l.held[id] = chunkstore.Info{ID: id, Size: int64(size), CRC32C: dfs.ChecksumOf(data)}
	write(t, chunkPath(l.root, id), append(data, chunkfile.Footer{Info: l.held[id], Blocks: []dfs.Checksum{l.held[id].CRC32C}}.Encode()...))
}

// run opens the store, checks what it holds, and closes it with a hook that may be nil. It
// returns how many chunk files were opened.
func (l *listedStore) run(t *testing.T, closing disk.Hook) int {
	t.Helper()
	var opened atomic.Int32
	var loaded, unsynced atomic.Bool
	c := config(l.root)
	c.Hook = func(op disk.Op, path string) error {
		switch {
		case loaded.Load() && closing != nil:
			return closing(op, path)
		case op == disk.OpOpen && path != l.inventory():
			opened.Add(1)
		case op == disk.OpRemove && path == l.inventory(), op == disk.OpSyncDir && path == l.root:
			unsynced.Store(op == disk.OpRemove)
		}
		return nil
	}
	s, err := tryOpen(c)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(l.inventory()); err == nil || unsynced.Load() {
		t.Error("a crash would leave the inventory behind")
	}
	if got := s.List(0, 1<<20); len(got) != len(l.held) || slices.ContainsFunc(got, func(info chunkstore.Info) bool { return l.held[info.ID] != info }) {
		t.Errorf("it holds other chunks than there are: %d of %d", len(got), len(l.held))
	}
	loaded.Store(true)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return int(opened.Load())
}

func TestInventorySparesTheScan(t *testing.T) {
	l := newListedStore(t)
	l.plant(t, 7, 10)
	delete(l.held, 2<<8)
	if err := os.Remove(chunkPath(l.root, 2<<8)); err != nil {
		t.Fatal(err)
	}
	if opened := l.run(t, nil); opened != 2 {
		t.Errorf("%d files were opened; want the new one and a sample", opened)
	}
}

func TestInventoryInDoubt(t *testing.T) {
	l := newListedStore(t)
	for i, spoil := range []func([]byte) []byte{
		func(data []byte) []byte { data[16*9+12]++; return data },
		func(data []byte) []byte { return data[:len(data)-16] },
		func([]byte) []byte { return nil },
		func(data []byte) []byte { l.run(t, nil); return data },        // it is of an earlier run
		func(data []byte) []byte { l.plant(t, 1<<8, 11); return data }, // the sample differs
	} {
		data, err := os.ReadFile(l.inventory())
		if err != nil {
			t.Fatal(err)
		}
		write(t, l.inventory(), spoil(data))
		l.plant(t, 3<<8, 20+i) // only a scan finds this out
		l.run(t, nil)
	}
}

// The process dies before each step of writing in turn, with what the steps before have left.
func TestInventoryAfterACrash(t *testing.T) {
	l := newListedStore(t)
	for _, last := range []disk.Op{disk.OpCreate, disk.OpWrite, disk.OpSyncFile, disk.OpRename, disk.OpSyncDir} {
		var left []byte
		l.run(t, func(op disk.Op, _ string) error {
			if op != last {
				return nil
			}
			left, _ = os.ReadFile(l.inventory() + ".tmp") // nil when there is none
			return syscall.EIO
		})
		if left != nil {
			write(t, l.inventory()+".tmp", left)
		}
		if opened := l.run(t, nil); (opened == 1) != (last == disk.OpSyncDir) {
			t.Errorf("after a crash before %q, %d files were opened", last, opened)
		}
	}
}
