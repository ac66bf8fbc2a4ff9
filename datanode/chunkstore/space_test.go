package chunkstore

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/testhook"
)

// ownDisk makes a directory a file system of 1 GiB, and returns its free bytes for the test to change.
func (m *managed) ownDisk(name string, free int64) *atomic.Int64 {
	available := new(atomic.Int64)
	available.Store(free)
	m.t.Cleanup(testhook.Mount(m.path(name), func() (int64, int64) { return 1 << 30, available.Load() }))
	m.Probe()
	return available
}

func TestOfTwoCopiesThatOnTheEmptierDiskStays(t *testing.T) {
	for name, comeBack := range map[string]func(*managed){
		"while running": func(m *managed) { m.ReattachDirs(m.t.Context()) },
		"at a start":    (*managed).restart,
	} {
		for emptier, fuller := range map[string]string{"a": "b", "b": "a"} {
			t.Run(name+" "+emptier, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					m := twoDisks(t)
					m.ownDisk(emptier, 500<<20)
					m.ownDisk(fuller, 50<<20)
					m.unmount("a")
					m.restart()
					m.fill(1, 6) // repair has brought these back
					m.mount("a")
					comeBack(m)
					m.tidy()
					for range 2 {
						m.expect(6, "a", "b")
						if kept, _, _ := m.Dir(t.Context(), m.path(emptier)); kept.Chunks != 6 || len(m.glob(fuller+"/chunks/*/*")) > 0 {
							t.Errorf("the emptier disk has %d chunks, and the other %q", kept.Chunks, m.glob(fuller+"/chunks/*/*"))
						}
						m.restart()
					}
				})
			})
		}
	}
}

func TestADamagedCopyOnTheEmptierDiskDoesNotReplaceAGoodOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := twoDisks(t)
		m.ownDisk("a", 500<<20)
		m.ownDisk("b", 50<<20)
		m.spoil(1)
		m.spoil(2)
		m.unmount("a")
		m.restart()
		m.fill(1, 6)
		m.mount("a")
		m.tidy()
		for id := range dfs.ChunkID(6) {
			m.must(m.Verify(id + 1))
		}
		if damaged := m.glob("a/quarantine/*"); len(damaged) != 2 {
			t.Errorf("the quarantine has %q", damaged)
		}
	})
}

// peersWithout has copies of all chunks but some.
type peersWithout struct {
	m    *managed
	lack []dfs.ChunkID
}

func (p peersWithout) Lacking(_ context.Context, chunks []Info) []Info {
	return slices.DeleteFunc(slices.Clone(chunks), func(c Info) bool { return !slices.Contains(p.lack, c.ID) })
}

func (p peersWithout) Discard(_ context.Context, chunks []Info) {
	for _, chunk := range chunks {
		if !slices.Contains(p.lack, chunk.ID) {
			p.m.must(p.m.Remove(chunk.ID))
		}
	}
}

// The chunks in the way may be garbage that the leader holds back.
func TestARemovalWithoutRoomAdvisesToReleaseGarbage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := twoDisks(t)
		m.ownDisk("a", 500<<20)
		m.ownDisk("b", (1<<30)/100*drainHeadroomPercent+dfs.BlockSize*3/2)
		if err := m.RemoveDirWith(t.Context(), m.path("a"), false, nil); err == nil || !strings.Contains(err.Error(), "dfs admin release-garbage") {
			t.Fatalf("the refusal is %v", err)
		}
		for id := range dfs.ChunkID(5) {
			m.must(m.Remove(id + 1))
		}
		m.must(m.RemoveDirWith(t.Context(), m.path("a"), false, nil))
	})
}

func TestARemovalThatCannotEndGivesUpNoReplica(t *testing.T) {
	const spare = (1 << 30) / 100 * drainHeadroomPercent
	synctest.Test(t, func(t *testing.T) {
		m := twoDisks(t)
		m.ownDisk("a", 500<<20)
		free := m.ownDisk("b", spare+dfs.BlockSize*3/2) // for one of the two last copies
		m.must(m.RemoveDirWith(t.Context(), m.path("a"), false, peersWithout{m, []dfs.ChunkID{4, 6}}))
		time.Sleep(5 * drainRetry)
		if status := m.Volumes()[0]; status.Chunks != 6 || !strings.Contains(status.DrainProblem, "no replica is given up") {
			t.Fatalf("%+v", status)
		}
		free.Add(dfs.BlockSize)
		time.Sleep(5 * drainRetry)
		if volumes := m.Volumes(); len(volumes) != 1 || volumes[0].Chunks != 2 {
			t.Fatalf("%+v", volumes)
		}
		m.must(m.read(4))
		m.must(m.read(6))
	})
}

func TestADrainNeedsRoomOnlyOnAnotherDisk(t *testing.T) {
	for _, sameDisk := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			const free = 100 << 20
			m := twoDisks(t)
			if sameDisk {
				m.ownDisk("", free)
			} else {
				m.ownDisk("a", free)
				m.ownDisk("b", free)
			}
			m.volumes()[0].SetDraining(true) // and the drain is not woken
			want := free - m.config.Reserve
			if !sameDisk {
				want -= m.Totals().Used
			}
			if space, err := m.Space(); err != nil || space.Free != want {
				t.Errorf("on the same disk: %t; %d bytes are free, want %d: %v", sameDisk, space.Free, want, err)
			}
		})
	}
}

func TestPackedChunksThatMoveWithinADiskDoNotTakeTheirSpaceTwice(t *testing.T) {
	const count, size = 4 * drainStepChunks, 16 << 10
	synctest.Test(t, func(t *testing.T) {
		m := newManaged(t, "a")
		m.ownDisk("", 100<<20)
		data := make([]byte, size)
		for id := range dfs.ChunkID(count) {
			_, err := m.Put(id+1, data, dfs.ChecksumOf(data))
			m.must(err)
		}
		m.must(m.add("b"))
		old := m.volumes()[0]
		old.SetDraining(true) // and the drain is not woken
		for range 3 {
			m.drainStep(t.Context(), old)
		}
		var taken int64
		m.must(filepath.WalkDir(m.path("a/segments"), func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			info, err := os.Stat(path)
			if err == nil {
				taken += info.Size()
			}
			return err
		}))
		if left := m.Volumes()[0].Used; left != count*size/4 || taken > count*size*2/3 {
			t.Errorf("the old directory takes %d bytes for %d", taken, left)
		}
	})
}
