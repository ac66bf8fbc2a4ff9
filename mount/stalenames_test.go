//go:build linux

package mount_test

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// In these tests the first mount has cached names that the second then changes.
func TestStaleNames(t *testing.T) {
	b := newBed(t, 1)
	b.runPair("moved-directory", changesSpareAMovedDirectory)
	b.runPair("moved-under-a-delegation", changesSpareAMovedDirectory, writesBack, func(s *setup) { s.SetAskAfter(1) })
	b.runPair("working-directory", workingDirectoryGoesOn)
	b.runPair("rotated-file", changesSpareARotatedFile)
	b.runPair("switched-link", changesFollowASwitchedLink)
	b.runPair("sockets", bindNeverSaysStale)
	b.runPair("new-name", changesFindAMovedDirectory)
	b.runPair("recreated-behind-a-link", changesFindARecreatedDirectory)
	b.run("replaced-during-a-link", linkFindsAReplacedFile)
	b.runPair("deleted-directory", changesMissADeletedDirectory)
	b.runPair("deleted-behind-a-link", readFollowsALinkFromADeletedDirectory)
	b.runPair("claim", oneRenameClaimsAJob)
	b.runPair("stat-after-lock", statAfterALockIsCurrent)
	b.runPair("stat-after-lock-unwatched", statAfterALockIsCurrent, func(s *setup) { s.AttrTimeout = 290 * time.Millisecond })
	b.runPair("lock-file", lockFileHasOneOwner)
	b.runPair("contended-create", createNeverSaysStale)
}

// changesIn are calls that change a directory which holds the file f and the empty directory sub.
var changesIn = map[string]func(dirFD int, dir string) error{
	"create":  func(fd int, dir string) error { return openAt(fd, dir+"/new", unix.O_CREAT|unix.O_WRONLY) },
	"empty":   func(fd int, dir string) error { return openAt(fd, dir+"/f", unix.O_TRUNC|unix.O_WRONLY) },
	"mkdir":   func(fd int, dir string) error { return unix.Mkdirat(fd, dir+"/sub/new", 0o755) },
	"symlink": func(fd int, dir string) error { return unix.Symlinkat("f", fd, dir+"/new") },
	"link":    func(fd int, dir string) error { return unix.Linkat(fd, dir+"/f", fd, dir+"/new", 0) },
	"unlink":  func(fd int, dir string) error { return unix.Unlinkat(fd, dir+"/f", 0) },
	"rmdir":   func(fd int, dir string) error { return unix.Unlinkat(fd, dir+"/sub", unix.AT_REMOVEDIR) },
	"rename":  func(fd int, dir string) error { return unix.Renameat(fd, dir+"/f", fd, dir+"/sub/new") },
	"exchange": func(fd int, dir string) error {
		return unix.Renameat2(fd, dir+"/f", fd, dir+"/sub", unix.RENAME_EXCHANGE)
	},
	"opendir": func(fd int, dir string) error { return openAt(fd, dir, unix.O_DIRECTORY) },
}

func openAt(dirFD int, name string, flags int) error {
	fd, err := unix.Openat(dirFD, name, flags|unix.O_CLOEXEC, 0o644)
	if err != nil {
		return err
	}
	return unix.Close(fd)
}

// cachedTree makes a directory for changesIn, and has the first mount cache it.
func (p pair) cachedTree(dir string) {
	must(p.t, os.MkdirAll(p.two+dir+"/sub", 0o755), writeFile(p.two+dir+"/f", "kept"))
	p.stat(p.one + dir + "/f")
	p.stat(p.one + dir + "/sub")
}

func (p pair) untouched(dir string) {
	p.lists(p.two+dir, "f", "sub")
	p.lists(p.two + dir + "/sub")
	p.shows(p.two+dir+"/f", "kept")
}

func changesSpareAMovedDirectory(p pair) {
	for name, change := range changesIn {
		p.cachedTree("/" + name)
		must(p.t, os.Rename(p.two+"/"+name, p.two+"/moved-"+name))
		p.refused(name, change(unix.AT_FDCWD, p.one+"/"+name), syscall.ENOENT)
		p.untouched("/moved-" + name)

		p.cachedTree("/" + name)
		must(p.t, os.Rename(p.two+"/"+name, p.two+"/replaced-"+name), os.MkdirAll(p.two+"/"+name+"/sub", 0o755), writeFile(p.two+"/"+name+"/f", "new"))
		must(p.t, change(unix.AT_FDCWD, p.one+"/"+name))
		p.untouched("/replaced-" + name)
	}
}

func workingDirectoryGoesOn(p pair) {
	for name, change := range changesIn {
		p.cachedTree("/" + name + "/below")
		dir := p.open(p.one+"/"+name, os.O_RDONLY)
		must(p.t, os.Rename(p.two+"/"+name, p.two+"/moved-"+name))
		if err := errors.Join(change(int(dir.Fd()), "below"), changesIn["create"](int(dir.Fd()), ".")); err != nil {
			p.t.Errorf("%s: %v", name, err)
		}
		p.lists(p.two+"/moved-"+name, "below", "new")
	}
}

func changesSpareARotatedFile(p pair) {
	for name, change := range map[string]func(string) error{
		"overwrite": func(log string) error { return writeFile(log, "") },
		"truncate":  func(log string) error { return os.Truncate(log, 0) },
		"link":      func(log string) error { return errors.Join(os.Link(log, log+".link"), os.Truncate(log+".link", 0)) },
	} {
		for _, seen := range []bool{false, true} {
			log := fmt.Sprint("/", name, seen)
			must(p.t, writeFile(p.one+log, "kept"))
			p.open(p.one+log, os.O_WRONLY)
			must(p.t, os.Rename(p.two+log, p.two+log+".1"), writeFile(p.two+log, "next"))
			if seen {
				p.stat(p.one + log + ".1")
			}
			must(p.t, change(p.one+log))
			p.stored(p.root+log+".1", "kept")
			p.stored(p.root+log, "")
		}
	}
}

func changesFollowASwitchedLink(p pair) {
	for name, change := range changesIn {
		old, next, current := "/old-"+name, "/next-"+name, "/current-"+name
		p.cachedTree(old)
		p.cachedTree(next)
		must(p.t, os.Symlink(old[1:], p.two+current), os.Symlink(next[1:], p.two+"/link"))
		p.stat(p.one + current + "/f")
		must(p.t, os.Rename(p.two+"/link", p.two+current), change(unix.AT_FDCWD, p.one+current))
		p.untouched(old)
	}
}

// bindNeverSaysStale has the call that the kernel does not repeat.
func bindNeverSaysStale(p pair) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	p.cachedTree("/dir")
	must(p.t, os.Symlink("dir", p.one+"/link"))
	top, dir := p.open(p.one, os.O_RDONLY), p.open(p.one+"/dir", os.O_RDONLY)
	bind := func(start *os.File, name string) error { // the path of a socket is short
		socket, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		must(p.t, err)
		defer unix.Close(socket)
		return unix.Bind(socket, &unix.SockaddrUnix{Name: fmt.Sprintf("/proc/self/fd/%d/%s", start.Fd(), name)})
	}
	for _, name := range []string{"a", "b"} {
		p.stat(p.one + "/link")
		must(p.t, bind(top, "link/"+name))
	}
	must(p.t, os.Rename(p.two+"/dir", p.two+"/moved"), bind(dir, "c"))
	p.lists(p.two+"/moved", "a", "b", "c", "f", "sub")
}

func changesFindAMovedDirectory(p pair) {
	for name, change := range changesIn {
		p.cachedTree("/" + name)
		must(p.t, os.Rename(p.two+"/"+name, p.two+"/moved-"+name), change(unix.AT_FDCWD, p.one+"/moved-"+name))
	}
}

func changesFindARecreatedDirectory(p pair) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for name, change := range changesIn {
		dir, link := "/"+name, "/link-"+name
		p.cachedTree(dir)
		p.cachedTree(dir + "-next")
		must(p.t, os.Symlink(name, p.two+link))
		p.stat(p.one + link + "/f")
		must(p.t, os.RemoveAll(p.two+dir), os.Rename(p.two+dir+"-next", p.two+dir))
		if err := change(unix.AT_FDCWD, p.one+link); err != nil {
			p.t.Errorf("%s: %v", name, err)
		}
	}
}

// linkFindsAReplacedFile has the mount learn that the source of a link is deleted while it looks up the new name.
func linkFindsAReplacedFile(b bed, root string) {
	var slow cable
	p := pair{b, root, b.mount(root, slow.carries(b)), b.mount(root)}
	for round := range 5 {
		name := fmt.Sprint("/", round)
		must(p.t, writeFile(p.two+name, "old"), writeFile(p.two+"/next", "new"))
		p.open(p.two+name, os.O_WRONLY)    // so the cluster still describes it when it is deleted
		time.Sleep(300 * time.Millisecond) // the first mount waits for the next change
		p.stat(p.one + name)

		slow.Lock()
		replaced := os.Rename(p.two+"/next", p.two+name)
		time.AfterFunc(100*time.Millisecond, slow.Unlock)
		must(p.t, replaced, os.Link(p.one+name, p.one+name+".link"))
		p.stored(root+name+".link", "new")
	}
}

func changesMissADeletedDirectory(p pair) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for name, change := range changesIn {
		p.cachedTree("/" + name)
		must(p.t, os.RemoveAll(p.two+"/"+name))
		p.refused(name, change(unix.AT_FDCWD, p.one+"/"+name), syscall.ENOENT)
	}
}

// readFollowsALinkFromADeletedDirectory is a deployment that switches a link, and removes the old release.
func readFollowsALinkFromADeletedDirectory(p pair) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	p.cachedTree("/old")
	p.cachedTree("/next")
	must(p.t, writeFile(p.two+"/next/added", "new"), os.Symlink("old", p.two+"/current"), os.Symlink("next", p.two+"/link"))
	p.stat(p.one + "/current/f")
	must(p.t, os.Rename(p.two+"/link", p.two+"/current"), os.RemoveAll(p.two+"/old"))
	p.shows(p.one+"/current/added", "new")
}

func oneRenameClaimsAJob(p pair) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	must(p.t, os.Mkdir(p.two+"/doing", 0o755))
	for kind, add := range map[string]func(string) error{
		"file":      func(name string) error { return writeFile(name, "") },
		"directory": func(name string) error { return os.Mkdir(name, 0o755) },
	} {
		for _, target := range []string{"/claimed-" + kind, "/doing/" + kind} {
			for range 3 { // from the second round on, the first mount has cached the target too
				must(p.t, add(p.two+"/job"))
				p.stat(p.one + "/job")
				must(p.t, syscall.Rename(p.two+"/job", p.two+target))
				p.refused("the second rename to "+target, syscall.Rename(p.one+"/job", p.one+target), syscall.ENOENT)
				p.stat(p.one + target)
			}
		}
	}
}

func statAfterALockIsCurrent(p pair) {
	p.put(p.root+"/lock", "")
	near, far := p.open(p.one+"/lock", os.O_RDWR), p.open(p.two+"/lock", os.O_RDWR)
	for i := range 5 {
		dir := fmt.Sprint("/", i)
		p.cachedTree(dir)
		must(p.t, flock(far, syscall.LOCK_EX), appendFile(p.two+dir+"/f", "!"), os.Rename(p.two+dir+"/sub", p.two+dir+"/done"), flock(far, syscall.LOCK_UN))
		must(p.t, flock(near, syscall.LOCK_EX))
		p.refused("the directory that was moved", errorOf(os.Stat(p.one+dir+"/sub")), syscall.ENOENT)
		if size := p.stat(p.one + dir + "/f").Size; size != 5 {
			p.t.Errorf("after the lock the file has %d bytes, want 5", size)
		}
		must(p.t, flock(near, syscall.LOCK_UN))
	}
}

func lockFileHasOneOwner(p pair) {
	var owners atomic.Int32
	round := func(name string) (owned bool, _ error) {
		f, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
		if err != nil {
			return false, err
		}
		defer f.Close() // nothing was written
		if err := flock(f, syscall.LOCK_EX); err != nil {
			return false, err
		}
		locked, err := f.Stat()
		if named, gone := os.Stat(name); err != nil || gone != nil || !os.SameFile(locked, named) {
			return false, err
		}
		if owners.Add(1) > 1 {
			p.t.Error("the lock has two owners")
		}
		err = writeFile(name+".work", "")
		owners.Add(-1)
		return true, errors.Join(err, os.Remove(name))
	}
	var machines sync.WaitGroup
	for _, dir := range []string{p.one, p.two} {
		machines.Go(func() {
			for rounds := 0; rounds < 15 && !p.t.Failed(); {
				owned, err := round(dir + "/lock")
				if err != nil {
					p.t.Error(err)
				}
				if owned {
					rounds++
				}
			}
		})
	}
	machines.Wait()
}

func createNeverSaysStale(p pair) {
	var others sync.WaitGroup
	var stop atomic.Bool
	defer others.Wait()
	defer stop.Store(true)
	others.Go(func() {
		for !stop.Load() {
			err := errors.Join(writeFile(p.two+"/tmp", ""), os.Rename(p.two+"/tmp", p.two+"/f"), os.Remove(p.two+"/f"), writeFile(p.two+"/f", ""))
			if err != nil {
				p.t.Error(err)
			}
		}
	})
	for range 100 {
		must(p.t, writeFile(p.one+"/f", "x"))
	}
}
