package chunkstore

import (
	"context"
	"errors"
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
)

// twoDisks returns a store with the chunks 1 to 6 in a, and an empty b.
func twoDisks(t *testing.T) *managed {
	m := newManaged(t, "a")
	m.fill(1, 6)
	m.must(m.add("b"))
	return m
}

func (m *managed) unmount(name string) { m.must(os.Rename(m.path(name), m.path(name+".away"))) }
func (m *managed) mount(name string)   { m.must(os.Rename(m.path(name+".away"), m.path(name))) }

// tidy does what the maintenance of a DataNode does every few seconds.
func (m *managed) tidy() {
	m.Probe()
	m.ReattachDirs(m.t.Context())
	m.Compact(m.t.Context())
	synctest.Wait()
}

func (m *managed) glob(pattern string) []string {
	names, err := filepath.Glob(m.path(pattern))
	m.must(err)
	return names
}

// spoil changes the first byte of a chunk where it is held.
func (m *managed) spoil(id dfs.ChunkID) {
	at, err := m.Locate(id)
	m.must(err)
	f, err := os.OpenFile(at.File, os.O_WRONLY, 0)
	m.must(err)
	_, err = f.WriteAt([]byte{0xff}, at.Offset)
	m.must(errors.Join(err, f.Close()))
}

// readOnly has the hook refuse all changes in some directories.
func (m *managed) readOnly(names ...string) disk.Hook {
	return func(op disk.Op, path string) error {
		inside := func(name string) bool { return strings.HasPrefix(path+"/", m.path(name)+"/") }
		if slices.ContainsFunc(names, inside) && !slices.Contains([]disk.Op{disk.OpOpen, disk.OpRead, disk.OpStat, "save the registry"}, op) {
			return syscall.EROFS
		}
		return nil
	}
}

func TestDiskThatReturnsCostsNoSpaceAndNoChunk(t *testing.T) {
	for name, c := range map[string]struct{ leave, comeBack func(*managed) }{
		"late at the start":      {(*managed).restart, func(m *managed) { m.ReattachDirs(m.t.Context()) }},
		"unmounted for a while":  {(*managed).tidy, func(m *managed) { m.ReattachDirs(m.t.Context()) }},
		"back at the next start": {(*managed).restart, (*managed).restart},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := twoDisks(t)
				m.unmount("a")
				c.leave(m)
				m.fill(1, 4) // repair has brought these back
				m.tidy()
				m.Acknowledge(m.Report(100))
				m.mount("a")
				c.comeBack(m)
				m.expect(6, "a", "b")
				if report := m.Report(100); report.Count != 6 || len(report.Removed)+len(report.Corrupt) > 0 {
					t.Errorf("the report is %+v", report)
				}
				m.spoil(1)
				m.spoil(2)
				m.tidy()
				for id := range dfs.ChunkID(6) {
					m.must(m.Verify(id + 1))
				}
				damaged := m.glob("*/quarantine/*")
				if files := m.glob("*/chunks/*/*"); len(files) != 3 || len(damaged) != 2 {
					t.Errorf("three chunks have files, and two copies were damaged; there are %q and %q", files, damaged)
				}
				for _, file := range damaged {
					m.must(os.Remove(file))
				}
				m.restart()
				m.expect(6, "a", "b")
				if spares := len(m.volumes()[0].spare.spares) + len(m.volumes()[1].spare.spares); spares > 0 {
					t.Errorf("the next start finds %d second copies", spares)
				}
			})
		})
	}
}

func TestOnlyTheSameDirectoryReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, other := twoDisks(t), newManaged(t, "a")
		other.stop()
		other.stop = func() {}
		m.unmount("a")
		m.tidy()
		m.must(os.Mkdir(m.path("a"), 0o700))
		m.tidy()
		m.must(os.Remove(m.path("a"))) // nothing was written to the mount point
		m.must(os.Rename(other.path("a"), m.path("a")))
		m.tidy()
		if !m.Volumes()[0].Gone {
			t.Fatal("the directory of another node is in service")
		}
		m.must(os.RemoveAll(m.path("a")))
		m.mount("a")
		m.tidy()
		m.expect(6, "a", "b")
	})
}

func TestDiskThatFailedToReadWaitsForTheOperator(t *testing.T) {
	for name, mend := range map[string]func(*managed){
		"add": func(m *managed) { m.must(m.add("a")) },
		"mount it anew": func(m *managed) {
			m.unmount("a")
			m.tidy()
			m.mount("a")
			m.tidy()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := twoDisks(t)
				m.setHook(func(disk.Op, string) error { return syscall.EIO })
				for id := dfs.ChunkID(2); id <= 6; id += 2 {
					m.refused(m.read(id), dfs.Internal, "could not be read")
				}
				m.hook.Store(nil)
				m.tidy()
				if !m.Volumes()[0].Gone {
					t.Fatal("it is in service again")
				}
				mend(m)
				m.expect(6, "a", "b")
			})
		})
	}
}

func TestSecondCopiesThatEarlierReleasesQuarantinedAreFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := twoDisks(t)
		quarantine := func(id dfs.ChunkID) string {
			content, err := os.ReadFile(m.volumes()[0].files.Path(id))
			m.must(err)
			path := m.path("b/quarantine/" + id.String() + "-1-1")
			m.must(os.WriteFile(path, content, 0o600))
			return path
		}
		m.fill(8, 10)
		m.must(m.remove("b"))
		m.must(m.add("b"))
		quarantine(2) // an equal copy is held
		quarantine(4) // the held copy is lost
		m.must(m.Remove(4))
		quarantine(6) // the held copy is damaged
		m.spoil(6)
		m.spoil(8)
		damaged := quarantine(8)
		m.must(m.Quarantine(10, "it is not the chunk that the namespace knows"))
		m.restart()
		m.tidy()
		if left := m.glob("b/quarantine/*"); !slices.Equal(left, []string{damaged}) {
			t.Errorf("the quarantine has %q", left)
		}
		m.must(m.read(4))
		m.must(m.read(6))
		m.refused(m.read(10), dfs.NotFound, "not on this DataNode")
	})
}

func TestReadOnlyDisksServeAndCanBeDrained(t *testing.T) {
	for _, names := range [][]string{{"a"}, {"a", "b"}} {
		synctest.Test(t, func(t *testing.T) {
			m := twoDisks(t)
			m.must(os.WriteFile(m.path("a/tmp/left-by-a-crash"), nil, 0o600))
			m.restartWith(m.readOnly(names...))
			m.must(m.RaiseIncarnation(9))
			if status := m.Volumes()[0]; status.Obstacle != disk.ReadOnly || status.Chunks != 6 || m.Identity().Incarnation != 9 {
				t.Fatalf("with %q read-only, in incarnation %d: %+v", names, m.Identity().Incarnation, status)
			}
			m.must(m.add("c"))
			m.must(m.remove("a"))
			m.restart()
			m.expect(6, "b", "c")
		})
	}
}

func TestDiskLeavesWithoutRoomOnlyWithWhatIsSafeElsewhere(t *testing.T) {
	for _, readOnly := range [][]string{nil, {"a"}} {
		synctest.Test(t, func(t *testing.T) {
			m := twoDisks(t)
			m.setHook(m.readOnly(readOnly...))
			var free atomic.Int64
			target := m.volumes()[1]
			target.Ask = func(string) (disk.Figures, error) {
				return disk.Figures{Capacity: 1 << 30, Available: free.Load()}, nil
			}
			m.must(target.Measure())
			discard := func(_ context.Context, chunks []Info) {
				for _, chunk := range chunks {
					if chunk.ID > 2 { // the copies of the others turn out to be damaged
						m.must(m.Remove(chunk.ID))
					}
				}
			}
			m.must(m.RemoveDirWith(t.Context(), m.path("a"), false, trustedPeers(discard)))
			time.Sleep(5 * drainRetry)
			if status := m.Volumes()[0]; status.Chunks != 2 || !strings.Contains(status.DrainProblem, "2 chunks do not fit") {
				t.Fatalf("%+v", status)
			}
			free.Store(1 << 29)
			time.Sleep(5 * drainRetry)
			m.expect(2, "b")
		})
	}
}

func TestFilesThatWereCutShortAreFoundWithoutAReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := twoDisks(t)
		m.must(os.Truncate(m.volumes()[0].files.Path(4), 0)) // as if loading had trusted the inventory
		m.CheckSizes(t.Context(), func(step func()) { step() })
		if report := m.Report(100); !slices.Equal(report.Corrupt, []dfs.ChunkID{4}) || report.Count != 5 {
			t.Errorf("the report is %+v", report)
		}
	})
}

// trustedPeers have a copy of every chunk, and discard with this function.
type trustedPeers func(context.Context, []Info)

func (trustedPeers) Lacking(context.Context, []Info) []Info { return nil }

func (discard trustedPeers) Discard(ctx context.Context, chunks []Info) { discard(ctx, chunks) }
