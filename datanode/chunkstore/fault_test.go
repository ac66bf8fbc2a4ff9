package chunkstore_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// faults records operations and makes some of them fail.
type faults struct {
	mu    sync.Mutex
	done  []string
	count int
	fail  func(n int, op disk.Op, path string) error // n counts from 1
}

func (f *faults) hook(op disk.Op, path string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.count++
	f.done = append(f.done, string(op)+" "+filepath.Base(filepath.Dir(path))+"/"+filepath.Base(path))
	if f.fail == nil {
		return nil
	}
	return f.fail(f.count, op, path)
}

func (f *faults) reset(fail func(n int, op disk.Op, path string) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.count, f.done, f.fail = 0, nil, fail
}

func (f *faults) operations() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.done)
}

// failIn makes an operation fail in one directory.
func failIn(dir string, which disk.Op, err error) func(int, disk.Op, string) error {
	return func(_ int, op disk.Op, path string) error {
		if op == which && strings.HasPrefix(path, dir) {
			return err
		}
		return nil
	}
}

// failOp makes an operation fail everywhere.
func failOp(which disk.Op, err error) func(int, disk.Op, string) error { return failIn("", which, err) }

// dieAt makes all operations fail from one on.
func dieAt(at int) func(int, disk.Op, string) error {
	return func(n int, _ disk.Op, _ string) error {
		if n >= at {
			return errors.New("the process is dead")
		}
		return nil
	}
}

func faulty(t *testing.T) (*faults, chunkstore.Config, *chunkstore.Store) {
	t.Helper()
	return faultyIn(t, t.TempDir())
}

func faultyIn(t *testing.T, root string) (*faults, chunkstore.Config, *chunkstore.Store) {
	t.Helper()
	f := &faults{}
	c := config(root)
	c.Hook = f.hook
	return f, c, open(t, c)
}

// The order of the operations is what makes an acknowledged chunk durable.
func TestOrderOfWriting(t *testing.T) {
	f, c, s := faulty(t)
	f.reset(nil)
	mustPut(t, s, 0x2a, content(1, 10))
	got := strings.Join(f.operations(), "\n")
	want := strings.Join([]string{
		"create tmp/000000000000002a-1", "allocate tmp/000000000000002a-1",
		"write tmp/000000000000002a-1", "write tmp/000000000000002a-1", "sync file tmp/000000000000002a-1",
		"rename 2a/000000000000002a", "sync dir chunks/2a",
	}, "\n")
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	checkNoTemp(t, c.Dirs[0])
}

// notOpened is the error of an fsync whose directory could not be opened.
func notOpened(err error) error {
	return &fs.PathError{Op: "open", Path: "a directory", Err: err}
}

func TestOneFailingOperation(t *testing.T) {
	for name, c := range map[string]struct {
		op       disk.Op
		err      error
		code     dfs.Code
		unusable bool // afterwards
	}{
		"create":         {disk.OpCreate, syscall.EMFILE, dfs.Internal, false},
		"create, full":   {disk.OpCreate, syscall.ENOSPC, dfs.NoSpace, false},
		"read-only":      {disk.OpCreate, syscall.EROFS, dfs.Internal, false},
		"sync read-only": {disk.OpSyncFile, syscall.EROFS, dfs.Internal, true},
		"allocate, full": {disk.OpAllocate, syscall.ENOSPC, dfs.NoSpace, false},
		"quota":          {disk.OpAllocate, syscall.EDQUOT, dfs.NoSpace, false},
		"write, full":    {disk.OpWrite, syscall.ENOSPC, dfs.NoSpace, false},
		"write":          {disk.OpWrite, syscall.EIO, dfs.Internal, true},
		"fsync":          {disk.OpSyncFile, syscall.EIO, dfs.Internal, true},
		"fsync, full":    {disk.OpSyncFile, syscall.ENOSPC, dfs.NoSpace, false},
		"fsync, quota":   {disk.OpSyncFile, syscall.EDQUOT, dfs.NoSpace, false},
		"fsync, memory":  {disk.OpSyncFile, syscall.ENOMEM, dfs.Internal, true},
		"rename":         {disk.OpRename, syscall.EACCES, dfs.Internal, false},
		"rename, broken": {disk.OpRename, syscall.EIO, dfs.Internal, true},
		"fsync dir":      {disk.OpSyncDir, syscall.EIO, dfs.Internal, true},
		"dir, full":      {disk.OpSyncDir, syscall.ENOSPC, dfs.NoSpace, false},
		"dir, no files":  {disk.OpSyncDir, notOpened(syscall.EMFILE), dfs.Internal, false},
		"dir, no memory": {disk.OpSyncDir, notOpened(syscall.ENOMEM), dfs.Internal, false},
		"dir, no open":   {disk.OpSyncDir, notOpened(syscall.EIO), dfs.Internal, true},
	} {
		t.Run(name, func(t *testing.T) {
			f, config, s := faulty(t)
			mustPut(t, s, 1, content(1, 1000))
			f.reset(failOp(c.op, c.err))
			checkCode(t, put(s, 2, content(2, 1000)), c.code)
			f.reset(nil)
			checkHeldNot(t, s, 2)
			checkNoTemp(t, config.Dirs[0])
			checkHolds(t, s, 1, content(1, 1000)) // reading goes on in any case
			if r := s.Report(10); !slices.Equal(r.Added, []dfs.ChunkID{1}) {
				t.Errorf("reported %+v", r)
			}
			if c.unusable {
				checkCode(t, put(s, 2, content(2, 1000)), dfs.Internal)
				checkCode(t, s.Writable(), dfs.Internal)
				for _, done := range f.operations() {
					if strings.HasPrefix(done, "sync") || strings.HasPrefix(done, "create") {
						t.Errorf("after a failed fsync: %s", done)
					}
				}
			} else {
				mustPut(t, s, 2, content(2, 1000))
			}
			s = reopen(t, s, config)
			checkHolds(t, s, 1, content(1, 1000))
			if c.unusable {
				checkHeldNot(t, s, 2)
			}
			mustPut(t, s, 2, content(2, 1000)) // a new start is a new chance
		})
	}
}

// A chunk that cannot get its name is refused, and a file that has the name is not written over.
func TestPlaceOfAChunkCannotBeCleared(t *testing.T) {
	f, c, s := faulty(t)
	taken := chunkPath(c.Dirs[0], 1)
	write(t, taken, []byte("a stranger"))
	must(t, os.Remove(filepath.Dir(chunkPath(c.Dirs[0], 2))))
	f.reset(func(_ int, op disk.Op, path string) error {
		if op == disk.OpMkdir || filepath.Base(filepath.Dir(path)) == "quarantine" {
			return syscall.EACCES
		}
		return nil
	})
	for _, id := range []dfs.ChunkID{1, 2} {
		checkCode(t, put(s, id, content(id, 1000)), dfs.Internal)
		checkHeldNot(t, s, id)
	}
	checkNoTemp(t, c.Dirs[0])
	if got, err := os.ReadFile(taken); string(got) != "a stranger" {
		t.Errorf("the file in the way has %.20q, %v", got, err)
	}
	f.reset(nil)
	for _, id := range []dfs.ChunkID{1, 2} {
		mustPut(t, s, id, content(id, 1000))
		checkHolds(t, s, id, content(id, 1000))
	}
	checkQuarantine(t, c.Dirs[0], 1)
}

// The process may die before any operation. Afterwards every acknowledged chunk
// is there, nothing is half visible, and everything can be written again.
func TestDeathAtEachOperation(t *testing.T) {
	for _, size := range []int{100, 100_000} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			everyLayout(t, func(t *testing.T, layout string) { testDeathAtEachOperation(t, layout, size) })
		})
	}
}

func testDeathAtEachOperation(t *testing.T, layout string, size int) {
	for at := 1; ; at += chunkstore.SweepStride() {
		root := another(t, layout)
		f, c, s := faultyIn(t, root)
		mustPut(t, s, 1, content(1, size))
		f.reset(dieAt(at))
		acknowledged := map[dfs.ChunkID]bool{}
		for _, id := range []dfs.ChunkID{2, 0x102} {
			acknowledged[id] = put(s, id, content(id, size)) == nil
		}
		removed := s.Remove(1) == nil
		all := len(f.operations()) < at
		f.reset(nil)
		s = reopen(t, s, c)
		for id, acked := range acknowledged {
			if _, held := s.Stat(id); acked && !held {
				t.Fatalf("death at operation %d: chunk %s was acknowledged and is lost", at, id)
			} else if held {
				checkHolds(t, s, id, content(id, size))
			} else {
				mustPut(t, s, id, content(id, size))
			}
		}
		if !removed {
			checkHolds(t, s, 1, content(1, size))
		}
		checkNoTemp(t, root)
		if n := len(inAll(t, root, "quarantine")); n != 0 {
			t.Fatalf("death at operation %d: %d files in quarantine", at, n)
		}
		if all {
			return
		}
	}
}

func TestIdentityWriteFails(t *testing.T) {
	const cluster = dfs.ClusterID("0123456789abcdef0123456789abcdef")
	for _, op := range []disk.Op{disk.OpCreate, disk.OpWrite, disk.OpSyncFile, disk.OpRename} {
		f, c, s := faulty(t)
		before := s.Identity()
		f.reset(failOp(op, syscall.EIO))
		checkCode(t, s.SetClusterID(cluster), dfs.Internal)
		if s.Identity() != before {
			t.Errorf("%s: believed without being written", op)
		}
		f.reset(nil)
		s = reopen(t, s, c)
		if got := s.Identity(); got.ClusterID != "" || got.Incarnation != before.Incarnation+1 {
			t.Errorf("%s: %+v", op, got)
		}
		checkCode(t, s.SetClusterID(cluster), "")
	}
}

func TestReadFaults(t *testing.T) {
	f, _, s := faulty(t)
	mustPut(t, s, 1, content(1, 100_000))
	for _, op := range []disk.Op{disk.OpOpen, disk.OpRead} {
		f.reset(failOp(op, syscall.EIO))
		_, err := s.OpenChunk(1)
		checkCode(t, err, dfs.Internal)
		checkCode(t, s.Verify(1), dfs.Internal)
	}
	f.reset(nil)
	checkHolds(t, s, 1, content(1, 100_000)) // a failing read condemns nothing
}

func TestRemoveFails(t *testing.T) {
	f, _, s := faulty(t)
	mustPut(t, s, 1, content(1, 100))
	s.Acknowledge(s.Report(10))
	f.reset(func(_ int, op disk.Op, _ string) error { return syscall.EIO })
	checkCode(t, s.Remove(1), dfs.Internal)
	f.reset(nil)
	checkHolds(t, s, 1, content(1, 100))
	if r := s.Report(10); r.Count != 1 || len(r.Removed) != 0 {
		t.Errorf("reported %+v", r)
	}
}

// What is found out about a file says nothing of the one that has taken its
// place meanwhile.
func TestVerdictOnAReplacedFile(t *testing.T) {
	data := content(1, 1000)
	c := config(t.TempDir())
	reading, goOn := make(chan struct{}), make(chan struct{})
	var once sync.Once
	c.Hook = func(op disk.Op, _ string) error {
		if op == disk.OpRead {
			once.Do(func() { close(reading); <-goOn })
		}
		return nil
	}
	s := open(t, c)
	mustPut(t, s, 1, data)
	truncate(t, chunkPath(c.Dirs[0], 1), 500)
	verdict := make(chan error)
	go func() { verdict <- s.Verify(1) }()
	<-reading
	if err := s.Remove(1); err != nil {
		t.Fatal(err)
	}
	mustPut(t, s, 1, data)
	close(goOn)
	checkCode(t, <-verdict, dfs.Corrupt)
	checkHolds(t, s, 1, data)
}
