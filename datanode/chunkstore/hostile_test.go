package chunkstore_test

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// strangers are what may lie in the place of a file.
var strangers = map[string]func(t *testing.T, path string){
	"a named pipe":       func(t *testing.T, path string) { must(t, unix.Mkfifo(path, 0o600)) },
	"a directory":        func(t *testing.T, path string) { must(t, os.Mkdir(path, 0o700)) },
	"a link to a device": func(t *testing.T, path string) { must(t, os.Symlink("/dev/zero", path)) },
	"a link to nothing":  func(t *testing.T, path string) { must(t, os.Symlink("nothing", path)) },
	"a socket": func(t *testing.T, path string) {
		short := filepath.Join(os.TempDir(), filepath.Base(path)) // the length of an address is bounded
		l, err := net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
		must(t, err)
		l.SetUnlinkOnClose(false)
		must(t, l.Close())
		must(t, os.Rename(short, path))
	},
	"a device": func(t *testing.T, path string) {
		if err := unix.Mknod(path, unix.S_IFCHR|0o600, int(unix.Mkdev(1, 5))); errors.Is(err, unix.EPERM) {
			t.Skip("to make a device needs root")
		} else {
			must(t, err)
		}
	},
	"a sparse terabyte": func(t *testing.T, path string) {
		f, err := os.Create(path)
		must(t, err)
		must(t, errors.Join(f.Truncate(1<<40), f.Close()))
	},
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func exchange(t *testing.T, path string, put func(*testing.T, string)) {
	t.Helper()
	must(t, os.RemoveAll(path))
	put(t, path)
}

// soon fails when something takes as long as only what waits for ever does.
func soon(t *testing.T, what string, do func()) {
	t.Helper()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		do()
	}()
	select {
	case <-ended:
	case <-time.After(virtual.Timeout):
		t.Fatal("never: ", what)
	}
}

// What lies in the place of a chunk's file is found out at once, goes into
// quarantine as it is, and leaves room for the chunk.
func TestStrangersInPlaceOfChunks(t *testing.T) {
	for name, put := range strangers {
		for _, running := range []bool{true, false} {
			t.Run(name+map[bool]string{true: ", running", false: ", stopped"}[running], func(t *testing.T) {
				c := config(t.TempDir())
				s := open(t, c)
				data := content(7, 1000)
				mustPut(t, s, 7, data)
				mustPut(t, s, 8, content(8, 1000))
				s.Acknowledge(s.Report(10))
				path := chunkPath(c.Dirs[0], 7)
				if running {
					exchange(t, path, put)
					soon(t, "the chunk is opened", func() {
						_, err := s.OpenChunk(7)
						checkCode(t, err, dfs.Corrupt)
					})
				} else {
					shut(t, s)
					exchange(t, path, put)
					soon(t, "the store is open", func() { s = open(t, c) })
				}
				checkHeldNot(t, s, 7)
				if r := s.Report(10); len(r.Corrupt) != 1 || r.Corrupt[0] != 7 {
					t.Errorf("reported %+v", r)
				}
				kept, err := os.ReadDir(filepath.Join(c.Dirs[0], "quarantine"))
				if err != nil || len(kept) != 1 {
					t.Errorf("%d in quarantine, %v", len(kept), err)
				}
				mustPut(t, s, 7, data)
				checkHolds(t, s, 7, data)
				checkHolds(t, s, 8, content(8, 1000))
				checkCode(t, s.Writable(), "")
			})
		}
	}
}

// What was put where a chunk is to go later does not stand in its way.
func TestStrangersWhereAChunkIsToGo(t *testing.T) {
	for name, put := range strangers {
		t.Run(name, func(t *testing.T) {
			c := config(t.TempDir())
			s := open(t, c)
			put(t, chunkPath(c.Dirs[0], 7))
			soon(t, "the chunk is written", func() { mustPut(t, s, 7, content(7, 1000)) })
			checkHolds(t, s, 7, content(7, 1000))
			s = reopen(t, s, c)
			checkHolds(t, s, 7, content(7, 1000))
		})
	}
}

// Nothing else in a data directory is opened that is no file, and no start or
// probe waits for it. Where it cannot be done without, the rejection names it.
func TestStrangersElsewhere(t *testing.T) {
	for _, place := range []struct {
		path    string
		refuses bool
	}{
		{"scrub.json", false}, {"lock", true}, {"identity.json", true}, {"segments/restore", true},
		{"chunks/07", true}, {"segments", true}, {"tmp", true}, {"trash", true}, {"quarantine", true},
		{"tmp/0000000000000009-1", false}, {"trash/0000000000000009-1-1", false}, {"quarantine/x", false},
		{"segments/00000009-0000000000000009.seg", false}, {"segments/00000009-0000000000000009.idx", false},
	} {
		for name, put := range strangers {
			isFile, isDir := name == "a sparse terabyte", name == "a directory"
			inside := strings.Contains(place.path, "/") && place.path != "chunks/07"
			refuses := place.refuses && !isFile && !(isDir && !inside && !strings.Contains(place.path, ".") && place.path != "lock")
			if isFile && place.refuses && place.path != "lock" {
				refuses = true // too long, or no directory
			}
			t.Run(place.path+", "+name, func(t *testing.T) {
				c := config(t.TempDir())
				s := open(t, c)
				mustPut(t, s, 8, content(8, 1000))
				shut(t, s)
				exchange(t, filepath.Join(c.Dirs[0], place.path), put)
				soon(t, "the start", func() {
					s, err := tryOpen(c)
					if refuses {
						if err == nil {
							t.Error("opened")
							_ = s.Close() // that it was opened is told already
						} else if !strings.Contains(err.Error(), c.Dirs[0]) {
							t.Errorf("the refusal does not say where: %v", err)
						}
						return
					}
					if err != nil {
						t.Error(err)
						return
					}
					checkHolds(t, s, 8, content(8, 1000))
					s.Probe()
					if _, err := s.LoadScrub(); place.path == "scrub.json" {
						checkCode(t, err, dfs.Corrupt)
					}
					checkCode(t, s.Writable(), "")
					if space, err := s.Space(); err != nil || space.Free > space.Capacity {
						t.Errorf("%+v, %v", space, err) // the hole of a file in the trash is no room
					}
					must(t, s.Close())
				})
			})
		}
	}
}

// A segment, or its index, is exchanged while the node is stopped, or runs.
func TestStrangersInPlaceOfSegments(t *testing.T) {
	for name, put := range strangers {
		for _, suffix := range []string{".seg", ".idx"} {
			for _, running := range []bool{true, false} {
				t.Run(name+" "+suffix+map[bool]string{true: ", running", false: ", stopped"}[running], func(t *testing.T) {
					c := config(filepath.Join(t.TempDir(), packed))
					s := open(t, c)
					for id := range dfs.ChunkID(4) {
						mustPut(t, s, id+1, content(id+1, 1000))
					}
					s = reopen(t, s, c) // which seals the segment
					found, err := filepath.Glob(filepath.Join(c.Dirs[0], "segments", "*"+suffix))
					if err != nil || len(found) != 1 {
						t.Fatalf("%v, %v", found, err)
					}
					if !running {
						shut(t, s)
					}
					exchange(t, found[0], put)
					soon(t, "all is done", func() {
						if !running {
							s = open(t, c)
						}
						for id := range dfs.ChunkID(4) {
							if chunk, err := s.OpenChunk(id + 1); err == nil {
								must(t, chunk.Close())
							} else if suffix == ".idx" {
								t.Error(err) // the segment says as much
							}
							if err := s.Remove(id + 1); err != nil && dfs.CodeOf(err) != dfs.NotFound && suffix == ".idx" {
								t.Error(err)
							}
						}
						s.Compact(t.Context())
						s.Probe()
					})
					checkCode(t, s.Writable(), "")
					mustPut(t, s, 9, content(9, 1000))
					s = reopen(t, s, c)
					checkHolds(t, s, 9, content(9, 1000))
				})
			}
		}
	}
}

// The directories inside are made anew when somebody has removed them.
func TestDirectoriesAreMadeAnew(t *testing.T) {
	c := config(t.TempDir())
	s := open(t, c)
	for _, dir := range []string{"chunks/07", "tmp"} {
		must(t, os.RemoveAll(filepath.Join(c.Dirs[0], dir)))
		mustPut(t, s, 7, content(7, 1000))
		checkHolds(t, s, 7, content(7, 1000))
		must(t, s.Remove(7))
	}
	must(t, os.RemoveAll(filepath.Join(c.Dirs[0], "tmp")))
	s.Probe()
	checkCode(t, s.Writable(), "")
	p := config(filepath.Join(t.TempDir(), packed))
	s = open(t, p)
	must(t, os.RemoveAll(filepath.Join(p.Dirs[0], "segments")))
	mustPut(t, s, 7, content(7, 1000))
	checkHolds(t, s, 7, content(7, 1000))
}

// One file that this user may not read is put aside. When it is all of them, it is
// the directory that has the wrong owner.
func TestForbiddenFiles(t *testing.T) {
	f, c, s := faulty(t)
	for id := range dfs.ChunkID(9) {
		mustPut(t, s, id+1, content(id+1, 1000))
	}
	forbid := func(ids ...dfs.ChunkID) {
		f.reset(func(_ int, op disk.Op, path string) error {
			for _, id := range ids {
				if op == disk.OpOpen && path == chunkPath(c.Dirs[0], id) {
					return &os.PathError{Op: "open", Path: path, Err: syscall.EACCES}
				}
			}
			return nil
		})
	}
	forbid(3)
	checkCode(t, s.Verify(3), dfs.Corrupt)
	checkHeldNot(t, s, 3)
	checkHolds(t, s, 4, content(4, 1000))
	forbid(4, 5, 6, 7)
	for _, id := range []dfs.ChunkID{4, 5, 6} {
		if s.Verify(id) == nil {
			t.Errorf("chunk %s was read", id)
		}
	}
	if !s.Volumes()[0].Gone {
		t.Error("the directory is still in service")
	}
	checkQuarantine(t, c.Dirs[0], 3)
}
