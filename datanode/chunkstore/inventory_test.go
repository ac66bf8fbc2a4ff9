package chunkstore_test

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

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
	var loaded atomic.Bool
	c := config(l.root)
	c.Hook = func(op disk.Op, path string) error {
		switch {
		case loaded.Load() && closing != nil:
			return closing(op, path)
		case op == disk.OpOpen && path != l.inventory():
			opened.Add(1)
		}
		return nil
	}
	s, err := tryOpen(c)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Wait() // for the inventory that follows loading
	if got := s.List(0, 1<<20); len(got) != len(l.held) || slices.ContainsFunc(got, func(info chunkstore.Info) bool { return l.held[info.ID] != info }) {
		t.Errorf("it holds other chunks than there are: %d of %d", len(got), len(l.held))
	}
	loaded.Store(true)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return int(opened.Load())
}

// withListedStore runs a test in virtual time.
func withListedStore(t *testing.T, test func(t *testing.T, l *listedStore)) {
	synctest.Test(t, func(t *testing.T) { test(t, newListedStore(t)) })
}

// crash keeps a store from writing anything at its end.
func crash(disk.Op, string) error { return syscall.EIO }

func (l *listedStore) remove(t *testing.T, id dfs.ChunkID) {
	delete(l.held, id)
	if err := os.Remove(chunkPath(l.root, id)); err != nil {
		t.Fatal(err)
	}
}

func TestInventorySparesTheScan(t *testing.T) {
	withListedStore(t, func(t *testing.T, l *listedStore) {
		l.plant(t, 7<<8|1, 10)
		l.remove(t, 1<<8) // it would have been the sample
		if opened := l.run(t, crash); opened != 2 {
			t.Errorf("%d files were opened; want the new one and a sample", opened)
		}
		l.remove(t, 7<<8|1)
		l.plant(t, 5000<<8, 10)
		l.run(t, crash)
		for range 2 { // loading has listed the new file, and that inventory outlasts crashes
			if opened := l.run(t, crash); opened != 1 {
				t.Errorf("after a crash, %d files were opened; want a sample", opened)
			}
		}
	})
}

func TestInventoryInDoubt(t *testing.T) {
	withListedStore(t, func(t *testing.T, l *listedStore) {
		for i, spoil := range []func([]byte) []byte{
			func(data []byte) []byte { data[16*9+12]++; return data },
			func(data []byte) []byte { return data[:len(data)-16] },
			func([]byte) []byte { return nil },
			func(data []byte) []byte { // it is of a later run, so of another directory
				data[8]++
				return binary.LittleEndian.AppendUint32(data[:len(data)-4], uint32(dfs.ChecksumOf(data[:len(data)-4])))
			},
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
	})
}

// The process dies before each step of writing in turn, with what the steps before have left.
func TestInventoryAfterACrash(t *testing.T) {
	withListedStore(t, func(t *testing.T, l *listedStore) {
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
			if opened := l.run(t, nil); opened != 1 {
				t.Errorf("after a crash before %q, %d files were opened", last, opened)
			}
		}
	})
}

func TestFooterWinsOverTheInventory(t *testing.T) {
	withListedStore(t, func(t *testing.T, l *listedStore) {
		const id = 3 << 8
		l.plant(t, id, 20)
		s := open(t, config(l.root))
		if err := s.Verify(id); err != nil {
			t.Fatal(err)
		}
		if info, _ := s.Stat(id); info != l.held[id] || s.Quarantined() != 0 || s.Totals().Used != int64(10*len(l.held)+10) {
			t.Errorf("it holds %+v of %+v, and has quarantined %d", info, s.Totals(), s.Quarantined())
		}
	})
}

// Nobody stops the store: what counts is what a crash would find.
func TestInventoryOfARunningStore(t *testing.T) {
	defer chunkstore.SetInventoryEvery(3)()
	withListedStore(t, func(t *testing.T, l *listedStore) {
		var broken atomic.Bool
		c := config(l.root)
		c.Hook = func(op disk.Op, _ string) error {
			if op == disk.OpSyncFile && broken.Load() {
				return syscall.EIO
			}
			return nil
		}
		s := open(t, c)
		for i, want := range []int{0, 0, 3, 3, 3, 6} {
			mustPut(t, s, dfs.ChunkID(i+1), []byte("new"))
			synctest.Wait()
			data, err := os.ReadFile(l.inventory())
			if listed := len(data)/16 - 1 - len(l.held); err != nil || listed != want {
				t.Errorf("of %d new files it lists %d, want %d: %v", i+1, listed, want, err)
			}
		}
		broken.Store(true)
		_, err := s.Put(9, []byte("new"), dfs.ChecksumOf([]byte("new")))
		checkCode(t, err, dfs.Internal)
		synctest.Wait()
		if _, err := os.Stat(l.inventory()); !os.IsNotExist(err) {
			t.Errorf("a disk that has failed keeps its inventory: %v", err)
		}
	})
}
