package chunkstore

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// hanging is a disk that does not answer under one directory for a while.
type hanging struct {
	dir   string
	op    disk.Op
	on    atomic.Bool
	calls atomic.Int64
	goOn  chan struct{}
}

func (h *hanging) hook(op disk.Op, path string) error {
	if h.on.Load() && op == h.op && strings.HasPrefix(path, h.dir) {
		h.calls.Add(1)
		<-h.goOn
	}
	return nil
}

// release lets the disk answer again, and waits until all that hung has ended.
func (h *hanging) release() {
	h.on.Store(false)
	close(h.goOn)
	synctest.Wait()
}

func twoDirs(t *testing.T) []string {
	top := t.TempDir()
	return []string{filepath.Join(top, "a"), filepath.Join(top, "b")}
}

func openHanging(t *testing.T, op disk.Op) (*hanging, *Store) {
	dirs := twoDirs(t)
	h := &hanging{dir: dirs[1], op: op, goOn: make(chan struct{})}
	return h, openTrash(t, h.hook, dirs...)
}

func checkStalled(t *testing.T, s *Store, want bool) {
	t.Helper()
	status := s.Volumes()
	if status[0].Failure != nil || (status[1].Failure != nil) != want || status[1].Gone {
		t.Errorf("%+v; stalled should be %v", status, want)
	}
}

func TestProbeHangs(t *testing.T) {
	for _, op := range []disk.Op{disk.OpStat, disk.OpCreate, disk.OpSyncFile} {
		t.Run(string(op), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, s := openHanging(t, op)
				h.on.Store(true)
				began := time.Now()
				s.Probe()
				if took := time.Since(began); took != disk.HangTimeout {
					t.Errorf("the first probe took %s", took)
				}
				checkStalled(t, s, true)
				for range 3 { // one probe at a time
					s.Probe()
				}
				if took := time.Since(began); took != disk.HangTimeout || h.calls.Load() != 1 {
					t.Errorf("%d probes hang after %s", h.calls.Load(), took)
				}
				if err := s.Writable(); err != nil {
					t.Error(err)
				}
				putChunks(t, s, 20, 10)
				if got := s.Volumes()[0].Chunks; got != 20 {
					t.Errorf("%d of 20 chunks went to the disk that answers", got)
				}
				h.release()
				checkStalled(t, s, false) // it was only slow
				s.Probe()
				checkStalled(t, s, false)
			})
		})
	}
}

// Neither heartbeats nor orders wait for a disk that hangs.
func TestTheRestGoesOnWhileADiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, s := openHanging(t, disk.OpRename)
		for id := dfs.ChunkID(1); s.Volumes()[1].Chunks == 0; id++ {
			mustPutBytes(t, s, id, 10)
		}
		h.on.Store(true)
		began := time.Now()
		if err := s.RaiseTerm(0, 7); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took != disk.HangTimeout || s.Identity().Term != 7 {
			t.Errorf("term %d after %s", s.Identity().Term, took)
		}
		checkStalled(t, s, true)
		if err := s.RaiseTerm(0, 8); err != nil {
			t.Error(err)
		}
		s.EmptyTrash(time.Now())
		s.Probe()
		s.Report(10)
		if _, err := s.Space(); err != nil || time.Since(began) != disk.HangTimeout {
			t.Errorf("%s, %v", time.Since(began), err)
		}
		h.release()
		checkTerm := func(want uint64) {
			t.Helper()
			for _, v := range s.volumes() {
				if found, err := ReadIdentity(v.Dir); err != nil || found.Term != want || found.Volume != v.id {
					t.Errorf("%+v, %v; want term %d", found, err, want)
				}
			}
		}
		s.Probe() // it may be the only disk at the next start
		checkTerm(8)
		if err := s.RaiseTerm(0, 9); err != nil {
			t.Error(err)
		}
		checkTerm(9)
	})
}

func TestADiskThatHungGetsTheRaisedIncarnation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, s := openHanging(t, disk.OpRename)
		h.on.Store(true)
		for _, incarnation := range []uint64{7, 8} { // the first write hangs, so the second skips that disk
			if err := s.RaiseIncarnation(incarnation); err != nil {
				t.Fatal(err)
			}
		}
		h.release()
		s.Probe()
		if found, err := ReadIdentity(s.volumes()[1].Dir); err != nil || found.Incarnation != 8 {
			t.Errorf("%+v, %v; want incarnation 8", found, err)
		}
	})
}

// The disk may fail, or hang, or answer again, at any moment of Create.
func TestCreateOnADiskThatComesAndGoes(t *testing.T) {
	s := openTrash(t, nil, t.TempDir())
	v := s.volumes()[0]
	stop := make(chan struct{})
	var toggling sync.WaitGroup
	toggling.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			task := v.NewTask("a test")
			_ = task.GiveUp() // it does not answer
			runtime.Gosched()
			task.End(nil)
			runtime.Gosched()
		}
	})
	defer toggling.Wait()
	defer close(stop)
	for id := range dfs.ChunkID(50000) {
		w, err := s.Create(id+1, 10)
		if err == nil && w == nil {
			t.Fatal("neither a writer nor an error")
		}
		if err == nil {
			w.Abort()
		}
	}
}

// openWhere is openHanging with a chunk of its own on the disk that hangs, and
// one on the other.
func openWhere(t *testing.T, op disk.Op) (h *hanging, s *Store, here, there dfs.ChunkID) {
	t.Helper()
	h, s = openHanging(t, op)
	for id := dfs.ChunkID(1); here == 0 || there == 0; id++ {
		mustPutBytes(t, s, id, 10)
		if e, err := s.entry(id); err == nil && s.volumes()[e.Volume] == s.volumes()[1] {
			here = id
		} else {
			there = id
		}
	}
	return h, s, here, there
}

func checkResponses(t *testing.T, want dfs.Code, limit time.Duration, ask func() error) {
	t.Helper()
	began := time.Now()
	if err := ask(); dfs.CodeOf(err) != want || time.Since(began) != limit {
		t.Errorf("%v after %s; want %q after %s", err, time.Since(began), want, limit)
	}
}

// Whoever reads, verifies or removes what lies on a disk that hangs waits for it
// once, and not at all while others do; the other disk is not touched by it.
func TestChunksOnADiskThatHangs(t *testing.T) {
	for op, ask := range map[disk.Op]func(*Store, dfs.ChunkID) error{
		disk.OpOpen:   func(s *Store, id dfs.ChunkID) error { return s.Verify(id) },
		disk.OpRead:   func(s *Store, id dfs.ChunkID) error { _, err := s.OpenChunk(id); return err },
		disk.OpRename: func(s *Store, id dfs.ChunkID) error { return s.Remove(id) },
	} {
		t.Run(string(op), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, s, here, there := openWhere(t, op)
				h.on.Store(true)
				checkResponses(t, dfs.Unavailable, disk.HangTimeout, func() error { return ask(s, here) })
				checkStalled(t, s, true)
				if op == disk.OpRename {
					if _, held := s.Stat(here); held {
						t.Error("what is being removed is still held")
					}
					checkResponses(t, dfs.Unavailable, disk.WriteTimeout, func() error { return s.Remove(here) })
				} else {
					checkResponses(t, dfs.Unavailable, 0, func() error { return ask(s, here) })
				}
				checkResponses(t, "", 0, func() error { return s.Verify(there) })
				checkResponses(t, "", 0, func() error { return s.Remove(there) })
				h.release()
				checkStalled(t, s, false)
				if op == disk.OpRename {
					checkResponses(t, dfs.NotFound, 0, func() error { return s.Verify(here) })
				} else {
					checkResponses(t, "", 0, func() error { return s.Verify(here) })
				}
			})
		})
	}
}

// A removal that fails after all gives the chunk back, for others to rely on.
func TestLateRemovalFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		goOn, hangs := make(chan struct{}), atomic.Bool{}
		s := openTrash(t, func(op disk.Op, path string) error {
			if hangs.Load() && (op == disk.OpRename || op == disk.OpRemove) {
				<-goOn
				return syscall.EIO
			}
			return nil
		}, t.TempDir())
		mustPutBytes(t, s, 1, 10)
		hangs.Store(true)
		checkResponses(t, dfs.Unavailable, disk.HangTimeout, func() error { return s.Remove(1) })
		close(goOn)
		synctest.Wait()
		hangs.Store(false)
		checkResponses(t, "", 0, func() error { return s.Verify(1) })
		checkResponses(t, "", 0, func() error { return s.Remove(1) })
	})
}

// One who writes gets away from a disk that hangs at any step, and leaves
// nothing behind when it answers again.
func TestWritersOnADiskThatHangs(t *testing.T) {
	for _, op := range []disk.Op{disk.OpCreate, disk.OpAllocate, disk.OpWrite, disk.OpSyncFile, disk.OpRename, disk.OpSyncDir, disk.OpRemove} {
		t.Run(string(op), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &hanging{op: op, goOn: make(chan struct{})}
				s := openTrash(t, h.hook, t.TempDir())
				data := []byte("data")
				put := func(want dfs.Checksum) error {
					w, err := s.Create(7, int64(len(data)))
					if err != nil {
						return err
					}
					defer w.Abort()
					if _, err := w.Write(data); err != nil {
						return err
					}
					_, err = w.Commit(want)
					return err
				}
				h.on.Store(true)
				want := dfs.Code(dfs.Unavailable)
				if op == disk.OpRemove {
					want = dfs.Invalid // the temporary file is what it hangs on
					checkResponses(t, want, disk.WriteTimeout, func() error { return put(1) })
				} else {
					checkResponses(t, want, disk.WriteTimeout, func() error { return put(dfs.ChecksumOf(data)) })
				}
				checkResponses(t, dfs.Internal, 0, func() error { return put(1) })
				h.release()
				if left, err := os.ReadDir(s.volumes()[0].files.TempDir()); err != nil || len(left) > 0 {
					t.Errorf("left behind: %v, %v", left, err)
				}
				if l := s.volumes()[0].Load(); l.Writers != 0 || l.Writing != 0 || !l.Writable {
					t.Errorf("%+v", l)
				}
				checkResponses(t, "", 0, func() error { return put(dfs.ChecksumOf(data)) })
			})
		})
	}
}

// Sending is not the store's, but its disk hangs all the same.
func TestReadingHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s, here, _ := openWhere(t, disk.OpRead)
		c, err := s.OpenChunk(here)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		s.Reading(c, time.Minute)()
		done := s.Reading(c, time.Minute)
		time.Sleep(time.Minute - time.Second) // of the bubble's clock
		synctest.Wait()
		checkStalled(t, s, false)
		time.Sleep(time.Second)
		synctest.Wait()
		checkStalled(t, s, true)
		checkResponses(t, dfs.Unavailable, 0, func() error { return s.Verify(here) })
		done()
		checkStalled(t, s, false)
		checkResponses(t, "", 0, func() error { return s.Verify(here) })
	})
}

// A disk that hangs while its directory is being read is left out, when there
// is another; one that is only slow is waited for.
func TestLoadingHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, s, here, there := openWhere(t, disk.OpOpen)
		config := Config{Dirs: []string{s.volumes()[0].Dir, s.volumes()[1].Dir}, NodeID: "dn1", Reserve: 1, Hook: h.hook}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		h.on.Store(true)
		s, err := Open(config)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.WaitLoaded(t.Context()); err != nil {
			t.Fatal(err)
		}
		if status := s.Volumes(); status[0].Failure != nil || !status[1].Gone {
			t.Errorf("%+v", status)
		}
		checkResponses(t, "", 0, func() error { return s.Verify(there) })
		checkResponses(t, dfs.NotFound, 0, func() error { return s.Verify(here) })
		checkResponses(t, dfs.Internal, disk.HangTimeout, s.Close)
		h.on.Store(false)
		_, err = Open(config)
		if dfs.CodeOf(err) != dfs.Conflict {
			t.Errorf("a directory that is still being used was opened again: %v", err)
		}
		close(h.goOn)
		synctest.Wait()
		s, err = Open(config)
		if err == nil {
			err = s.WaitLoaded(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		checkResponses(t, "", 0, func() error { return s.Verify(here) })
		checkResponses(t, "", 0, s.Close)
	})
}

// Nor does a start wait for ever for a disk that hangs when it is looked at.
func TestStartHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, s, here, there := openWhere(t, disk.OpWrite) // of identity.json
		config := Config{Dirs: []string{s.volumes()[0].Dir, s.volumes()[1].Dir}, NodeID: "dn1", Reserve: 1, Hook: h.hook}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		h.on.Store(true)
		began := time.Now()
		s, err := Open(config)
		if err != nil || time.Since(began) != disk.LoadTimeout {
			t.Fatalf("%v after %s", err, time.Since(began))
		}
		if err := s.WaitLoaded(t.Context()); err != nil {
			t.Fatal(err)
		}
		checkResponses(t, "", 0, func() error { return s.Verify(there) })
		checkResponses(t, "", 0, func() error { return s.Verify(here) }) // it is only written to that hangs
		if status := s.Volumes(); status[0].Failure != nil || status[1].Failure == nil {
			t.Errorf("%+v", status)
		}
		close(h.goOn)
		synctest.Wait()
		checkResponses(t, "", 0, s.Close)
	})
}

// Nor for one that hangs when a second copy that differs is to be moved away.
func TestSettlingDuplicatesHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dirs := twoDirs(t)
		shutdown(t, openPackedIn(t, nil, 0, segmentSize, dirs...))
		for i, dir := range dirs {
			s := openPackedIn(t, nil, 0, segmentSize, dir)
			putChunks(t, s, 3, 100+i)
			shutdown(t, s)
		}
		h := &hanging{dir: filepath.Join(dirs[1], "quarantine"), op: disk.OpCreate, goOn: make(chan struct{})}
		h.on.Store(true)
		s, err := Open(Config{Dirs: dirs, NodeID: "dn1", Reserve: 1, Hook: h.hook})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*disk.LoadTimeout)
		defer cancel()
		if err := s.WaitLoaded(ctx); err != nil {
			t.Error(err)
		}
		s.Compact(t.Context())
		checkStalled(t, s, true)
		h.release()
		checkStalled(t, s, false)
		for id := range dfs.ChunkID(3) {
			checkResponses(t, "", 0, func() error { return s.Verify(id + 1) })
		}
		checkResponses(t, "", 0, s.Close)
	})
}
