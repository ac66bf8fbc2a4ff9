//go:build linux

package mount_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestSharing(t *testing.T) {
	b := newBed(t, 1)
	b.run("writers", writersOfParts)
	b.run("appenders", appenders)
	b.run("interval", commitInterval)
	b.run("mapped-end", aMappingSparesAnAppend)
	b.run("journal", aLostLockSparesTheJournal)
	b.run("late-unlink", aLateUnlinkSparesTheJournal)
	b.run("splice", spliceSeesAnAppend)
	b.run("moved-directory", movedDirectory)
	b.run("moved-while-open", movedWhileOpen)
	b.run("deleted-elsewhere", deletedElsewhere)
	b.run("locks", locks)
	b.run("counter", lockedCounter)
	b.run("fencing", fencing)
	b.run("invalidation", invalidation)
	b.run("model", twoMountsAgainstAModel)
	b.run("new-root", newRoot)
}

func TestMetadata(t *testing.T) {
	b := newBed(t, 1)
	b.run("times", times)
	b.run("types", specialFiles)
	b.run("set-id", setID)
	b.run("links", hardLinks)
	b.run("holes", holes)
	b.run("end-of-file", readsAtTheEnd)
	b.run("pruning", pruning)
}

func writeAt(f *os.File, text string, offset int64) error {
	_, err := f.WriteAt([]byte(text), offset)
	return err
}

func writersOfParts(b bed, root string) {
	b.put(root+"/f", "........")
	one, two := b.open(b.mount(root)+"/f", os.O_RDWR), b.open(b.mount(root)+"/f", os.O_RDWR)
	b.holds(one, "........")
	must(b.t, writeAt(one, "aaa", 0), writeAt(two, "bbb", 2), writeAt(two, "c", 9), one.Sync(), two.Sync())
	b.stored(root+"/f", "aabbb...\x00c")
	virtual.Eventually(b.t, "the first sees the second", func() bool {
		got := make([]byte, 20)
		n, _ := one.ReadAt(got, 0)
		return string(got[:n]) == "aabbb...\x00c"
	})
}

// appenders is juicedata/juicefs#6545 and #5038: appends were lost, and a reader behind them saw zeros.
func appenders(b bed, root string) {
	const lines = 40
	b.put(root+"/log", "")
	dirs := []string{b.mount(root), b.mount(root)}
	var want []string
	var writers sync.WaitGroup
	defer writers.Wait()
	for i, dir := range dirs {
		first := len(want)
		for j := range lines {
			want = append(want, fmt.Sprintf("%d %02d %s\n", i, j, strings.Repeat("x", j*40)))
		}
		f, own := b.open(dir+"/log", os.O_WRONLY|os.O_APPEND), slices.Clone(want[first:])
		writers.Go(func() {
			for j, line := range own {
				err := write(f, line)
				if j%3 == 1 { // the last is left to the timer
					err = errors.Join(err, f.Sync())
				}
				if err != nil {
					b.t.Error(err)
				}
			}
		})
	}
	var followed []byte
	reader := b.open(b.mount(root, func(s *setup) { s.AttrTimeout = time.Second })+"/log", os.O_RDONLY)
	virtual.Eventually(b.t, "all lines are read", func() bool {
		more, err := io.ReadAll(reader)
		must(b.t, err)
		followed = append(followed, more...)
		return len(followed) >= len(strings.Join(want, "")) || b.t.Failed()
	})
	if got := slices.Sorted(strings.Lines(string(followed))); !slices.Equal(got, want) {
		b.t.Errorf("the reader has got %d lines of %d, with %d zeros", len(got), len(want), bytes.Count(followed, []byte{0}))
	}
	b.stored(root+"/log", string(followed))
	b.shows(dirs[0]+"/log", string(followed))
}

// When a file grows, the kernel zeroes its last page from the size that it knows.
func aMappingSparesAnAppend(b bed, root string) {
	b.put(root+"/f", "old")
	f := b.open(b.mount(root)+"/f", os.O_RDWR)
	mapped, err := unix.Mmap(int(f.Fd()), 0, 3, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(b.t, err)
	other := b.open(b.mount(root)+"/f", os.O_WRONLY|os.O_APPEND)
	must(b.t, write(other, "new"), other.Close(), flock(f, syscall.LOCK_EX))
	must(b.t, storeThrough(mapped, "O"), f.Truncate(7), unix.Munmap(mapped), f.Sync())
	b.stored(root+"/f", "Oldnew\x00")
}

// storeThrough changes a mapping from within a system call. A page fault of Go code would stop the collector of this
// process, which also serves the mount.
func storeThrough(mapped []byte, text string) error {
	out, in, err := os.Pipe()
	if err != nil {
		return err
	}
	return errors.Join(write(in, text), errorOf(out.Read(mapped[:len(text)])), in.Close(), out.Close())
}

func aLostLockSparesTheJournal(b bed, root string) {
	runtime.LockOSThread() // the mount knows a process by the thread that has opened the file
	defer runtime.UnlockOSThread()
	dir := b.mount(root)
	db := b.open(dir+"/db", os.O_CREATE|os.O_RDWR)
	must(b.t, lockRange(db, unix.F_SETLK, unix.F_WRLCK, 0, 0))
	must(b.t, writeFile(dir+"/db-journal", "mine"), os.Remove(dir+"/db-journal"))
	held, err := b.Operator.Locks(b.t.Context(), root)
	must(b.t, err, b.Operator.Release(b.t.Context(), held[0].Token))
	b.put(root+"/db-journal", "of the next holder")
	if write(db, "x") == nil && db.Sync() == nil {
		b.t.Fatal("the file has not lost its lock")
	}
	b.refused("deleting the journal", syscall.Unlink(dir+"/db-journal"), syscall.EIO)
	b.stored(root+"/db-journal", "of the next holder")
	_ = db.Close() // it reports the loss again
	virtual.Eventually(b.t, "the journal can be deleted after the close", func() bool { return os.Remove(dir+"/db-journal") == nil })
}

// The lookup or the deletion is on its way when the lock is lost, and the next holder replaces the journal.
func aLateUnlinkSparesTheJournal(b bed, root string) {
	runtime.LockOSThread() // as above
	defer runtime.UnlockOSThread()
	var cut cable
	sent := new(link)
	dir := b.mount(root, cut.carries(b), func(s *setup) {
		s.client.Network, s.NoDelegations = sent, true
		s.SetSessionTTL(time.Hour) // so it does not notice by itself
	})
	db := b.open(dir+"/db", os.O_CREATE|os.O_RDWR)
	must(b.t, lockRange(db, unix.F_SETLK, unix.F_WRLCK, 0, 0), writeFile(dir+"/db-journal", "mine"), errorOf(os.Stat(dir+"/db-journal")))
	held, err := b.Operator.Locks(b.t.Context(), root)
	must(b.t, err)
	cut.Lock()
	connect := sync.OnceFunc(cut.Unlock)
	defer connect()
	before, unlinked := sent.sends.Load(), make(chan error, 1)
	go func() { unlinked <- syscall.Unlink(dir + "/db-journal") }()
	virtual.Eventually(b.t, "the request is sent", func() bool { return sent.sends.Load() > before })
	must(b.t, b.Operator.Release(b.t.Context(), held[0].Token), b.Operator.Remove(b.t.Context(), root+"/db-journal"))
	b.put(root+"/db-journal", "of the next holder")
	connect()
	b.refused("deleting the journal", <-unlinked, syscall.EIO)
	b.stored(root+"/db-journal", "of the next holder")
}

// splice never has the kernel ask for the size.
func spliceSeesAnAppend(b bed, root string) {
	b.put(root+"/f", "old")
	f := b.open(b.mount(root, func(s *setup) { s.AttrTimeout = time.Second })+"/f", os.O_RDONLY)
	b.holds(f, "old")
	other := b.open(b.mount(root)+"/f", os.O_WRONLY|os.O_APPEND)
	must(b.t, write(other, "new"), other.Close())
	out, in, err := os.Pipe()
	must(b.t, err)
	defer out.Close()
	virtual.Eventually(b.t, "splice goes beyond the old end", func() bool {
		n, err := unix.Splice(int(f.Fd()), new(int64(3)), int(in.Fd()), nil, 100, 0)
		must(b.t, err)
		return n > 0
	})
	must(b.t, in.Close())
	if got, err := io.ReadAll(out); string(got) != "new" {
		b.t.Errorf("it has got %q: %v", got, err)
	}
}

func (b bed) sizeOf(path string) int64 {
	entry, err := b.Operator.Stat(b.t.Context(), path)
	must(b.t, err)
	return entry.Size
}

func commitInterval(b bed, root string) {
	f := b.open(b.mount(root, func(s *setup) { s.CommitInterval = time.Millisecond })+"/timer", os.O_CREATE|os.O_WRONLY)
	must(b.t, write(f, "line"))
	virtual.Eventually(b.t, "it is committed", func() bool { return b.sizeOf(root+"/timer") == 4 })
}

// movedDirectory works in a directory whose place another has taken.
func movedDirectory(b bed, root string) {
	dir, ctx := b.mount(root), b.t.Context()
	b.put(root+"/a/run/f", "old")
	b.put(root+"/new/run/f", "new")
	inside, err := os.OpenRoot(dir + "/a/run")
	must(b.t, err)
	defer inside.Close()
	b.shows(dir+"/a/run/f", "old")
	must(b.t, b.Operator.Rename(ctx, root+"/a", root+"/b"), b.Operator.Rename(ctx, root+"/new", root+"/a"))
	b.shows(dir+"/a/run/f", "new")
	got, err := inside.ReadFile("f")
	b.same("f", got, err, "old")
	must(b.t, inside.WriteFile("g", []byte("g"), 0o644), inside.Rename("g", "h"), inside.Remove("f"), inside.Mkdir("d", 0o755))
	b.stored(root+"/b/run/h", "g")
	b.stored(root+"/a/run/f", "new")
}

// movedWhileOpen opens a name whose earlier file the mount has followed to its new path.
func movedWhileOpen(b bed, root string) {
	dir, ctx := b.mount(root), b.t.Context()
	private, err := client.NewAttributes(map[string]string{"mode": "600"})
	must(b.t, err)
	for _, c := range []struct{ file, moved string }{{"/log", "/log"}, {"/a/run/f", "/a"}} {
		b.put(root+c.file, "old")
		held := b.open(dir+c.file, os.O_RDWR) // which pins it
		must(b.t, b.Operator.Rename(ctx, root+c.moved, root+c.moved+".1"))
		b.put(root+c.file, "new")
		newPath := root + strings.Replace(c.file, c.moved, c.moved+".1", 1)
		must(b.t, b.Operator.SetAttributes(ctx, newPath, client.AttributeChange{Set: private}))
		virtual.Eventually(b.t, "the mount has asked for the moved file", func() bool {
			info, err := held.Stat()
			must(b.t, err)
			return info.Mode().Perm() == 0o600
		})
		b.shows(dir+c.file, "new")
		b.holds(held, "old")
	}
}

func deletedElsewhere(b bed, root string) {
	content := random(5 << 20)
	f := b.open(b.mount(root)+"/f", os.O_CREATE|os.O_RDWR)
	must(b.t, write(f, "head"), f.Sync(), b.Operator.Remove(b.t.Context(), root+"/f"), write(f, content), f.Sync())
	must(b.t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
	b.holds(f, "head"+content)
	var st syscall.Stat_t
	if must(b.t, syscall.Fstat(int(f.Fd()), &st)); st.Nlink != 0 {
		b.t.Errorf("it has %d links", st.Nlink)
	}
	must(b.t, b.Operator.SetQuota(b.t.Context(), root, client.Quota{Bytes: 1 << 20}))
	b.refused("growing beyond the quota", errors.Join(write(f, "more"), f.Close()), syscall.EDQUOT)
}

func lockRange(f *os.File, command int, kind int16, start, length int64) error {
	return unix.FcntlFlock(f.Fd(), command, &unix.Flock_t{Type: kind, Start: start, Len: length})
}

func flock(f *os.File, how int) error {
	for {
		if err := syscall.Flock(int(f.Fd()), how); err != syscall.EINTR {
			return err
		}
	}
}

func locks(b bed, root string) {
	b.put(root+"/f", "old")
	dir := b.mount(root)
	one, two := b.open(dir+"/f", os.O_RDWR), b.open(b.mount(root)+"/f", os.O_RDWR)
	must(b.t, lockRange(one, unix.F_SETLK, unix.F_WRLCK, 10, 10), lockRange(two, unix.F_SETLK, unix.F_RDLCK, 0, 10), flock(two, syscall.LOCK_SH))
	b.refused("an overlap", lockRange(two, unix.F_SETLK, unix.F_RDLCK, 19, 0), syscall.EAGAIN)
	b.refused("flock", flock(one, syscall.LOCK_EX|syscall.LOCK_NB), syscall.EAGAIN)
	found := unix.Flock_t{Type: unix.F_RDLCK}
	if must(b.t, unix.FcntlFlock(two.Fd(), unix.F_GETLK, &found)); found.Type != unix.F_WRLCK || found.Start != 10 || found.Len != 10 {
		b.t.Errorf("F_GETLK finds %+v", found)
	}
	held, err := b.Operator.Locks(b.t.Context(), root)
	if must(b.t, err); len(held) != 3 || !strings.Contains(held[0].Owner, dir) || held[0].Path != root+"/f" {
		b.t.Errorf("the cluster lists %+v", held)
	}
	must(b.t, b.open(dir+"/f", os.O_RDONLY).Close()) // any close ends the locks of the process
	must(b.t, lockRange(two, unix.F_SETLK, unix.F_WRLCK, 0, 0), lockRange(two, unix.F_SETLK, unix.F_UNLCK, 0, 0))
	must(b.t, lockRange(two, unix.F_OFD_SETLK, unix.F_WRLCK, 0, 0))
	b.holds(one, "old")
	granted := make(chan error)
	go func() {
		granted <- errors.Join(flock(one, syscall.LOCK_EX), lockRange(one, unix.F_SETLKW, unix.F_WRLCK, 0, 0))
	}()
	must(b.t, write(two, "newer"), two.Close(), <-granted)
	b.holds(one, "newer")
}

// lockedCounter keeps its files open, so only the lock brings them up to date.
func lockedCounter(b bed, root string) {
	const rounds = 10
	b.put(root+"/n", "0")
	var workers sync.WaitGroup
	for _, dir := range slices.Repeat([]string{b.mount(root), b.mount(root)}, 2) {
		f := b.open(dir+"/n", os.O_RDWR)
		workers.Go(func() {
			for range rounds {
				err, text := flock(f, syscall.LOCK_EX), make([]byte, 9)
				size, _ := f.ReadAt(text, 0)
				n, bad := strconv.Atoi(string(text[:size]))
				if err := errors.Join(err, bad, writeAt(f, strconv.Itoa(n+1), 0), flock(f, syscall.LOCK_UN)); err != nil {
					b.t.Error(err)
				}
			}
		})
	}
	workers.Wait()
	b.stored(root+"/n", strconv.Itoa(4*rounds))
}

// fencing is juicedata/juicefs#7462: a client could write after it had lost its lock.
func fencing(b bed, root string) {
	b.put(root+"/f", "old")
	dir := b.mount(root, func(s *setup) { s.SetSessionTTL(time.Hour) }) // so it does not notice by itself
	late, next := b.open(dir+"/f", os.O_RDWR), b.open(b.mount(root)+"/f", os.O_RDWR)
	must(b.t, flock(late, syscall.LOCK_EX), write(late, "late"))
	held, err := b.Operator.Locks(b.t.Context(), root)
	must(b.t, err, b.Operator.Release(b.t.Context(), held[0].Token))
	must(b.t, flock(next, syscall.LOCK_EX), write(next, "next"), next.Close())
	b.refused("fsync", late.Sync(), syscall.EIO)
	b.refused("write", write(late, "x"), syscall.EIO)
	b.refused("another lock", flock(late, syscall.LOCK_EX), syscall.EIO)
	b.stored(root+"/f", "next")
	again := b.open(dir+"/f", os.O_RDWR)
	must(b.t, flock(again, syscall.LOCK_EX), write(again, "again"), again.Close())
	b.stored(root+"/f", "again")
}

// invalidation needs events: the kernel and the mount believe what they know for an hour.
func invalidation(b bed, root string) {
	one, two := b.mount(root), b.mount(root)
	must(b.t, os.Mkdir(one+"/d", 0o755), writeFile(one+"/d/f", "x"))
	b.stat(two + "/d/f")
	for i := range uint32(5) {
		must(b.t, os.Chmod(one+"/d/f", os.FileMode(0o600+i)), os.Mkdir(fmt.Sprint(one, "/d/", i), 0o755))
		virtual.Eventually(b.t, "the other mount knows", func() bool { return b.stat(two+"/d/f").Mode&0o777 == 0o600+i && uint32(b.stat(two+"/d").Nlink) == 3+i })
	}
}

// twoMountsAgainstAModel does what fsx does, on two mounts by turns.
func twoMountsAgainstAModel(b bed, root string) {
	const most = 600 << 10
	seed := rand.Uint64()
	b.t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	b.put(root+"/f", "")
	files := []*os.File{b.open(b.mount(root)+"/f", os.O_RDWR), b.open(b.mount(root)+"/f", os.O_RDWR)}
	var model []byte
	lay := func(at int, data []byte) {
		model = append(model, make([]byte, max(0, at+len(data)-len(model)))...)
		copy(model[at:], data)
	}
	for turn := 0; turn < 16 && !b.t.Failed(); turn++ {
		f := files[rng.IntN(2)]
		must(b.t, flock(f, syscall.LOCK_EX))
		for range 5 {
			at, data, fd := rng.IntN(most), []byte(random(1+rng.IntN(1<<rng.IntN(18)))), int(f.Fd())
			switch rng.IntN(7) {
			case 0:
				must(b.t, f.Truncate(int64(at)))
				lay(at, nil)
				model = model[:at]
			case 1:
				must(b.t, unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(at), int64(len(data))))
				clear(model[min(at, len(model)):min(at+len(data), len(model))])
			case 2:
				must(b.t, unix.Fallocate(fd, unix.FALLOC_FL_ZERO_RANGE, int64(at), int64(len(data))))
				lay(at, make([]byte, len(data)))
			case 3:
				must(b.t, appendFile(f.Name(), string(data)))
				lay(len(model), data)
			case 4:
				b.holds(f, string(model))
			default:
				must(b.t, writeAt(f, string(data), int64(at)))
				lay(at, data)
			}
		}
		b.holds(f, string(model))
		must(b.t, flock(f, syscall.LOCK_UN))
	}
	b.stored(root+"/f", string(model))
}

func newRoot(b bed, root string) {
	dir := b.mount(root)
	must(b.t, writeFile(dir+"/f", "old"), b.Operator.RemoveAll(b.t.Context(), root))
	b.put(root+"/f", "new")
	virtual.Eventually(b.t, "the mount shows the new directory", func() bool { got, _ := os.ReadFile(dir + "/f"); return string(got) == "new" })
}

func times(b bed, root string) {
	dir, past := b.mount(root, uncached), time.Unix(1e9, 5)
	must(b.t, os.Mkdir(dir+"/d", 0o755), writeFile(dir+"/d/f", "x"), os.Chtimes(dir+"/d/f", past, past.Add(time.Hour)), os.Chtimes(dir+"/d", past, past))
	other := b.mount(root, uncached)
	file, d := b.stat(other+"/d/f"), b.stat(other+"/d")
	if file.Atim.Nano() != past.UnixNano() || file.Mtim.Sec != 1e9+3600 || file.Ctim.Sec < 1.5e9 || d.Mtim.Nano() != past.UnixNano() || d.Nlink != 2 {
		b.t.Errorf("the file is %+v, its directory %+v", file, d)
	}
	virtual.Eventually(b.t, "chmod moves ctime on", func() bool {
		must(b.t, os.Chmod(dir+"/d/f", 0o644))
		now := b.stat(other + "/d/f")
		return now.Ctim.Nano() > file.Ctim.Nano()
	})
	must(b.t, os.Mkdir(dir+"/d/sub", 0o755))
	if d = b.stat(other + "/d"); d.Mtim.Sec < 1.5e9 || d.Nlink != 3 {
		b.t.Errorf("with a new name the directory is %+v", d)
	}
}

func specialFiles(b bed, root string) {
	dir, other := b.mount(root), b.mount(root)
	for i, kind := range []uint32{syscall.S_IFIFO, syscall.S_IFSOCK, syscall.S_IFCHR, syscall.S_IFBLK} {
		device := unix.Mkdev(300, 70000) * uint64(i/2)
		must(b.t, syscall.Mknod(fmt.Sprint(dir, "/", i), kind|0o600, int(device)))
		if st := b.stat(fmt.Sprint(other, "/", i)); st.Mode != kind|0o600 || st.Rdev != device {
			b.t.Errorf("type %o is %+v", kind, st)
		}
	}
	_, err := os.Open(dir + "/2")
	b.refused("opening a device", err, syscall.EACCES)
	b.stored(root+"/0", "")
}

func setID(b bed, root string) {
	dir := b.mount(root)
	must(b.t, os.Chown(dir, 0, 500), syscall.Chmod(dir, 0o2770), os.Mkdir(dir+"/d", 0o700), writeFile(dir+"/f", "x"), syscall.Chmod(dir+"/f", 0o6750))
	if d, f := b.stat(dir+"/d"), b.stat(dir+"/f"); d.Gid != 500 || d.Mode&0o7777 != 0o2700 || f.Gid != 500 || f.Mode&0o7777 != 0o6750 {
		b.t.Errorf("the directory is %+v, the file %+v", d, f)
	}
	must(b.t, os.Chown(dir+"/f", 7, -1))
	b.put(root+"/f", "replaced")
	if f := b.stat(b.mount(root) + "/f"); f.Uid != 7 || f.Gid != 500 || f.Mode&0o7777 != 0o750 {
		b.t.Errorf("after chown and an upload the file is %+v", f)
	}
}

func hardLinks(b bed, root string) {
	dir, other := b.mount(root), b.mount(root)
	f := b.open(dir, unix.O_TMPFILE|os.O_RDWR)
	must(b.t, write(f, "one"), unix.Linkat(unix.AT_FDCWD, fmt.Sprint("/proc/self/fd/", f.Fd()), unix.AT_FDCWD, dir+"/a", unix.AT_SYMLINK_FOLLOW))
	b.stored(root+"/a", "one")
	must(b.t, f.Close(), os.Link(dir+"/a", dir+"/b"), writeFile(other+"/b", "two"))
	b.shows(dir+"/a", "two")
	if first, second := b.stat(other+"/a"), b.stat(dir+"/b"); first.Ino != second.Ino || first.Nlink != 2 || second.Nlink != 2 {
		b.t.Errorf("the names are %+v and %+v", first, second)
	}
	must(b.t, os.Remove(dir+"/b"), os.Chmod(dir+"/a", 0o600))
	if b.shows(dir+"/a", "two"); b.stat(dir+"/a").Nlink != 1 {
		b.t.Errorf("one name is left, and the file is %+v", b.stat(dir+"/a"))
	}
}

func holes(b bed, root string) {
	dir, content := b.mount(root), random(1<<20)
	f := b.open(dir+"/f", os.O_CREATE|os.O_RDWR)
	must(b.t, writeAt(f, content, 1<<30), f.Truncate(2<<30), f.Sync())
	data, err := f.Seek(0, unix.SEEK_DATA)
	hole, other := f.Seek(data, unix.SEEK_HOLE)
	if must(b.t, err, other); data != 1<<30 || hole != 1<<30+1<<20 || b.stat(f.Name()).Blocks != 2048 {
		b.t.Errorf("data lie from %d to %d, in %d blocks", data, hole, b.stat(f.Name()).Blocks)
	}
	_, err = f.Seek(hole, unix.SEEK_DATA)
	b.refused("data behind the last", err, syscall.ENXIO)
	g := b.open(dir+"/g", os.O_CREATE|os.O_RDWR)
	must(b.t, write(g, "head"))
	n, err := unix.CopyFileRange(int(f.Fd()), &data, int(g.Fd()), nil, len(content), 0)
	must(b.t, err)
	b.holds(g, "head"+content[:n])
	b.stored(root+"/g", "head"+content)
}

func pruning(b bed, root string) {
	const files = 40
	for i := range files {
		b.put(fmt.Sprint(root, "/", i), "")
	}
	var known func() int
	dir := b.mount(root, func(s *setup) { known = s.SetMaxNodes(8) })
	for i := range files {
		b.stat(fmt.Sprint(dir, "/", i))
	}
	virtual.Eventually(b.t, "the kernel has forgotten most", func() bool { return known() > 1 && known() <= 8 })
}

// readsAtTheEnd uses the descriptors whose reads reach the mount even where the file has no bytes.
func readsAtTheEnd(b bed, root string) {
	const size = 1 << 30 // which readers do not cache
	name := b.mount(root) + "/f"
	must(b.t, writeFile(name, ""), os.Truncate(name, size))
	for _, flags := range []int{os.O_RDONLY, os.O_RDWR | os.O_APPEND, os.O_RDWR | syscall.O_DIRECT} {
		f := b.open(name, flags)
		for _, offset := range []int64{size, size + 4096, size - 512} {
			if n, err := f.ReadAt(make([]byte, 4096), offset); int64(n) != max(0, size-offset) || err != io.EOF {
				b.t.Errorf("with the flags %#x, at %d: %d bytes, %v", flags, offset, n, err)
			}
		}
		must(b.t, f.Close())
	}
}
