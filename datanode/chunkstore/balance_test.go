package chunkstore

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/testhook"
)

// unit is the size of the chunks of fillFiles. The tests give all sizes in units.
const unit = dfs.BlockSize + 1

// sizedDisk makes a directory a file system whose free space follows its chunks. It returns the units
// that other programs use, for the test to change.
func (m *managed) sizedDisk(name string, capacity int64) *atomic.Int64 {
	foreign := new(atomic.Int64)
	m.t.Cleanup(testhook.Mount(m.path(name), func() (int64, int64) {
		return capacity * unit, (capacity - foreign.Load() - m.chunksIn(name)) * unit
	}))
	m.Probe()
	return foreign
}

func (m *managed) chunksIn(name string) (count int64) {
	for _, v := range m.listed() {
		if strings.HasPrefix(v.Dir+"/", m.path(name)+"/") {
			count += m.tally(v.Index).Count
		}
	}
	return count
}

// fillFiles stores the chunks 2, 4, ..., which have files of their own.
func (m *managed) fillFiles(count dfs.ChunkID) {
	for i := range count {
		m.fill(2*i+2, 2*i+2)
	}
}

func (m *managed) expectFiles(count dfs.ChunkID) {
	m.t.Helper()
	for i := range count {
		m.must(m.read(2*i + 2))
	}
	if files, kept := m.glob("*/chunks/*/*"), m.glob("*/quarantine/*"); len(files) != int(count) || len(kept) > 0 {
		m.t.Errorf("%d files for %d chunks, and %q in quarantine", len(files), count, kept)
	}
}

// balance lets the balancer work for some minutes.
func (m *managed) balance() {
	m.Probe()
	m.tidy()
	m.SetBalancing(true)
	time.Sleep(3 * time.Minute)
	synctest.Wait()
}

// withNewDisk has so many chunks on the disk a, and none on the disk b.
func withNewDisk(t *testing.T, chunks dfs.ChunkID, sizeOfA, sizeOfB int64) (m *managed, foreignOnA, foreignOnB *atomic.Int64) {
	m = newManaged(t, "a")
	foreignOnA = m.sizedDisk("a", sizeOfA)
	foreignOnB = m.sizedDisk("b", sizeOfB)
	m.fillFiles(chunks)
	m.must(m.add("b"))
	return m, foreignOnA, foreignOnB
}

func TestDisksAreBalanced(t *testing.T) {
	for name, test := range map[string]struct {
		chunks           dfs.ChunkID
		sizeOfA, sizeOfB int64
		foreignOnA       int64
		foreignOnB       int64
		least, most      int64 // that move
	}{
		"equal disks":               {75, 100, 100, 0, 0, 33, 37},
		"a larger disk":             {75, 100, 400, 0, 0, 52, 60},
		"a smaller disk":            {75, 100, 20, 0, 0, 11, 12},
		"a small difference":        {19, 100, 100, 0, 0, 0, 0},
		"a chunk would overshoot":   {1, 2, 2, 0, 0, 0, 0},
		"full of other data":        {10, 100, 100, 85, 0, 0, 0},
		"the target has other data": {75, 100, 100, 0, 40, 13, 17},
		"the target is as full":     {75, 100, 100, 0, 70, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, onA, onB := withNewDisk(t, test.chunks, test.sizeOfA, test.sizeOfB)
				onA.Store(test.foreignOnA)
				onB.Store(test.foreignOnB)
				m.Acknowledge(m.Report(1000))
				m.balance()
				if moved := m.chunksIn("b"); moved < test.least || moved > test.most {
					t.Errorf("%d chunks have moved, want %d to %d", moved, test.least, test.most)
				}
				m.expectFiles(test.chunks)
				if r := m.Report(1000); len(r.Added)+len(r.Removed)+len(r.Corrupt) > 0 {
					t.Errorf("moving is news: %+v", r)
				}
				if left := m.Volumes()[0].ToBalance; left != 0 {
					t.Errorf("%d bytes are said to be left", left)
				}
			})
		})
	}
}

func TestOtherDataThatComesAndGoesMovesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, onA, onB := withNewDisk(t, 60, 100, 150)
		m.balance()
		before := m.glob("*/chunks/*/*")
		for _, foreign := range []*atomic.Int64{onA, onB, onA} {
			foreign.Store(65)
			m.balance()
			if !slices.Equal(m.glob("*/chunks/*/*"), before) {
				t.Fatal("chunks have moved")
			}
			foreign.Store(0)
		}
	})
}

func TestWhatTheBalancerLeavesAlone(t *testing.T) {
	metaDirOn := func(name string) func(*managed) {
		return func(m *managed) {
			m.metaDir = m.path(name)
			m.restart()
		}
	}
	for name, change := range map[string]func(*managed){
		"another kind":                func(m *managed) { m.must(m.AddDir(m.t.Context(), m.path("b"), disk.HDD)) },
		"from the server's directory": metaDirOn("a"),
		"to the server's directory":   metaDirOn("b"),
		"a failed disk":               func(m *managed) { m.volumes()[1].Fail("write", syscall.EIO) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, _, _ := withNewDisk(t, 15, 20, 20)
				change(m)
				m.balance()
				if moved := m.chunksIn("b"); moved > 0 {
					t.Errorf("%d chunks have moved", moved)
				}
			})
		})
	}
}

func TestBalancingDecryptsNothing(t *testing.T) {
	for encrypted, moves := range map[string]bool{"a": false, "b": true, "ab": true} {
		synctest.Test(t, func(t *testing.T) {
			m, _, _ := withNewDisk(t, 15, 20, 20)
			m.encrypted = func(dir string) bool { return strings.Contains(encrypted, filepath.Base(dir)) }
			m.restart()
			m.balance()
			if moved := m.chunksIn("b"); (moved > 0) != moves {
				t.Errorf("with %s encrypted, %d chunks have moved from a to b", encrypted, moved)
			}
		})
	}
}

func TestBalancingShowsItsProgressAndStopsWhenSwitchedOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _, _ := withNewDisk(t, 500, 600, 600)
		m.tidy()
		time.Sleep(time.Minute)
		if moved := m.chunksIn("b"); moved > 0 {
			t.Fatalf("%d chunks have moved before it was switched on", moved)
		}
		var left atomic.Int64
		m.setHook(func(op disk.Op, _ string) error {
			if op == disk.OpRemove {
				left.Store(m.Volumes()[0].ToBalance)
				m.SetBalancing(false)
			}
			return nil
		})
		m.balance()
		if got := left.Load() / unit; got < 215 || got > 225 {
			t.Errorf("%d chunks were said to be left, want about 220", got)
		}
		if moved := m.chunksIn("b"); moved != drainStepBytes/unit+1 || m.Volumes()[0].ToBalance != 0 {
			t.Errorf("%d chunks have moved, want one step: %+v", moved, m.Volumes()[0])
		}
	})
}

func TestBalancingPassesOverADamagedChunk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _, _ := withNewDisk(t, 16, 20, 20)
		m.spoil(2)
		m.setHook(func(op disk.Op, path string) error {
			if op == disk.OpRead && path == m.volumes()[0].files.Path(4) {
				return syscall.EIO
			}
			return nil
		})
		m.balance()
		if r := m.Report(100); m.chunksIn("b") < 6 || !slices.Equal(r.Corrupt, []dfs.ChunkID{2}) {
			t.Errorf("%d chunks have moved; %+v", m.chunksIn("b"), r)
		}
	})
}

// A power cut loses what was not fsynced, so the old file must stay until the new one is durable.
func TestAMoveDeletesLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _, _ := withNewDisk(t, 2, 5, 5)
		var steps []string
		m.setHook(func(op disk.Op, path string) error {
			name, _, _ := strings.Cut(strings.TrimPrefix(path, m.root+"/"), "/")
			if slices.Contains([]disk.Op{disk.OpSyncFile, disk.OpRename, disk.OpSyncDir, disk.OpRemove}, op) {
				steps = append(steps, name+" "+string(op))
			}
			return nil
		})
		m.must(m.moveFile(m.volumes()[0], 2, m.disks()[1:], moveRule{}))
		m.hook.Store(nil)
		want := []string{"b " + string(disk.OpSyncFile), "b " + string(disk.OpRename), "b " + string(disk.OpSyncDir), "a " + string(disk.OpRemove)}
		if !slices.Equal(steps, want) {
			t.Errorf("%q, want %q", steps, want)
		}
	})
}

// The process dies after each operation of a move in turn.
func TestBalancingSurvivesACrash(t *testing.T) {
	for ops, finished := int64(0), false; !finished && !t.Failed(); ops++ {
		synctest.Test(t, func(t *testing.T) {
			m, _, _ := withNewDisk(t, 3, 5, 5)
			m.tidy()
			died := m.dieAfter(ops)
			m.SetBalancing(true)
			time.Sleep(2 * balanceInterval)
			finished = !died()
			m.restart()
			m.balance()
			m.expectFiles(3)
			if left, err := os.ReadDir(filepath.Join(m.path("b"), "tmp")); m.chunksIn("b") != 1 || len(left) > 0 || err != nil {
				t.Errorf("after %d operations: %d chunks have moved, and tmp has %v: %v", ops, m.chunksIn("b"), left, err)
			}
		})
	}
}
