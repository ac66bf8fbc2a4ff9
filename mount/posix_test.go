//go:build linux

package mount_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/hanwen/go-fuse/v2/posixtest"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

var (
	longPosix = flag.Bool("long-posix", false, "also run the POSIX case that has a thousand rounds")
	posixDir  = flag.String("posix-dir", "", "where TestPosixCases works")
)

// posixCases leaves out a case of a thousand rounds, unless long tests were asked for.
func posixCases() map[string]func(*testing.T, string) {
	cases := maps.Clone(posixtest.All)
	if !*longPosix {
		delete(cases, "OpenSymlinkRace")
	}
	return cases
}

// TestPosixCases is run by TestPosix, in a process of its own: there a case may fail.
func TestPosixCases(t *testing.T) {
	dir := *posixDir
	if dir == "" {
		t.Skip("TestPosix runs these")
	}
	for name, test := range posixCases() {
		t.Run(name, func(t *testing.T) {
			must(t, os.Mkdir(dir+"/"+name, 0o755))
			test(t, dir+"/"+name)
		})
	}
}

// TestPosix wants exactly those cases not to pass that the page lists. Its thousands of calls are
// faster without TLS.
func TestPosix(t *testing.T) {
	b := newSerialBed(t, inproc.Config{Open: true, DataNodes: 2})
	page, err := os.ReadFile("../docs/dev/testing.md")
	must(t, err)
	want := make(map[string]string)
	for name := range posixCases() {
		want[name] = "PASS"
	}
	for _, row := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (FAIL|SKIP) \\|").FindAllStringSubmatch(string(page), -1) {
		want[row[1]] = row[2]
	}
	cases := b.program(os.Args[0], "-test.run=^TestPosixCases$", "-test.v", fmt.Sprint("-long-posix=", *longPosix),
		"-posix-dir", b.mount("/", func(s *setup) { s.AttrTimeout = time.Second }))
	output, _ := cases.CombinedOutput() // some fail
	got := make(map[string]string)
	for _, line := range regexp.MustCompile(`--- (\w+): TestPosixCases/(\w+) `).FindAllStringSubmatch(string(output), -1) {
		got[line[2]] = line[1]
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if got[name] != want[name] {
			t.Errorf("%s: %q, but by the page it is %q", name, got[name], want[name])
		}
	}
	if t.Failed() {
		t.Logf("%s", output)
	}
}

func TestOneMount(t *testing.T) {
	b := newBed(t, 1)
	b.run("fstest", standardFS)
	b.run("attributes", attributes)
	b.run("xattrs", extendedAttributes)
	b.run("edits", edits)
	b.run("names", names)
	b.run("listing", longListing)
	b.run("unlink", unlinkWhileOpen)
	b.run("rename", renameWhileWriting)
	b.run("redirect", redirect)
	b.run("snapshot", snapshot)
}

func standardFS(b bed, root string) {
	dir := b.mount(root)
	b.put(root+"/a/b/theirs", "theirs")
	must(b.t, writeFile(dir+"/a/ours", random(3000)), writeFile(dir+"/empty", ""), os.Mkdir(dir+"/none", 0o700), os.Symlink("a/ours", dir+"/link"))
	must(b.t, fstest.TestFS(os.DirFS(dir), "a/b/theirs", "a/ours", "empty", "none", "link"))
}

func attributes(b bed, root string) {
	dir, then := b.mount(root), time.Unix(1e9, 123456789)
	f := b.open(dir+"/f", os.O_CREATE|os.O_WRONLY)
	// The order of cp -p: the time is set before the close.
	must(b.t, write(f, "x"), os.Chtimes(f.Name(), then, then), f.Chown(12, 34), syscall.Chmod(f.Name(), 0o4751), f.Close())
	must(b.t, os.Symlink("f", dir+"/l"), os.Lchown(dir+"/l", 5, 6), os.Mkdir(dir+"/d", 0o700), syscall.Chmod(dir, 0o3711))
	other := b.mount(root)
	st := b.stat(other + "/f")
	if st.Mode != syscall.S_IFREG|0o4751 || st.Uid != 12 || st.Gid != 34 || st.Mtim.Nano() != then.UnixNano() || st.Ino != b.stat(dir+"/f").Ino {
		b.t.Errorf("another mount shows %+v", st)
	}
	if l, d, top := b.stat(other+"/l"), b.stat(other+"/d"), b.stat(other); l.Uid != 5 || l.Size != 1 || d.Mode&0o777 != 0o700 || top.Mode&0o7777 != 0o3711 {
		b.t.Errorf("another mount shows %+v, %+v and %+v", l, d, top)
	}
	must(b.t, writeFile(dir+"/f", ""), os.Chtimes(dir+"/f", then, then), writeFile(dir+"/f", ""))
	if now := b.stat(dir + "/f"); now.Mtim == st.Mtim || now.Ino != st.Ino || now.Mode != st.Mode {
		b.t.Errorf("written anew it is %+v", now)
	}
}

func extendedAttributes(b bed, root string) {
	name := b.mount(root) + "/f"
	must(b.t, writeFile(name, "x"))
	values := []string{"red", "\x00\xff", "0sQQ==", ""}
	for i, value := range values {
		must(b.t, unix.Setxattr(name, fmt.Sprint("user.", i), []byte(value), unix.XATTR_CREATE))
	}
	b.refused("creating one twice", unix.Setxattr(name, "user.0", nil, unix.XATTR_CREATE), syscall.EEXIST)
	b.refused("removing none", unix.Removexattr(name, "user.none"), syscall.ENODATA)
	b.refused("another class", unix.Setxattr(name, "system.a", nil, 0), syscall.ENOTSUP)
	other, buffer := b.mount(root)+"/f", make([]byte, 100)
	for i, value := range values {
		b.hasXattr(other, fmt.Sprint("user.", i), []byte(value))
	}
	n, err := unix.Listxattr(other, buffer)
	b.same("the list", buffer[:max(n, 0)], err, "user.0\x00user.1\x00user.2\x00user.3\x00")
}

func edits(b bed, root string) {
	name, content := b.mount(root)+"/f", random(5<<20)
	b.put(root+"/f", content)
	f := b.open(name, os.O_RDWR)
	must(b.t, f.Truncate(4<<20+100), f.Truncate(4<<20+200), writeAt(f, "middle", 4<<20-3))
	edited := content[:4<<20-3] + "middle" + content[4<<20+3:4<<20+100] + strings.Repeat("\x00", 100)
	b.shows(name, edited)
	b.stored(root+"/f", content[:4<<20+100]+edited[4<<20+100:]) // the close of that reader has committed nothing
	must(b.t, f.Sync())
	b.stored(root+"/f", edited)
	one, two := b.open(name, os.O_WRONLY|os.O_APPEND), b.open(name, os.O_WRONLY|os.O_APPEND)
	must(b.t, write(one, "1"), write(two, "2"), one.Close(), write(two, "3"), two.Close(), f.Close())
	b.stored(root+"/f", edited+"123")
	must(b.t, os.Truncate(name, 7))
	b.stored(root+"/f", content[:7])
}

func names(b bed, root string) {
	dir := b.mount(root)
	must(b.t, writeFile(dir+"/a", "a"), os.MkdirAll(dir+"/d/e", 0o755), os.Mkdir(dir+"/empty", 0o755), os.Mkdir(dir+"/was", 0o755))
	b.put(root+"/b", "b")
	rename := func(flags uint) error { return unix.Renameat2(unix.AT_FDCWD, dir+"/a", unix.AT_FDCWD, dir+"/b", flags) }
	b.refused("no replace", rename(unix.RENAME_NOREPLACE), syscall.EEXIST)
	b.refused("whiteout", rename(unix.RENAME_WHITEOUT), syscall.EINVAL)
	b.refused("over a full directory", syscall.Rename(dir+"/empty", dir+"/d"), syscall.ENOTEMPTY)
	b.refused("rmdir", syscall.Rmdir(dir+"/d"), syscall.ENOTEMPTY)
	b.refused("a long name", writeFile(dir+"/"+strings.Repeat("x", 256), ""), syscall.ENAMETOOLONG)
	must(b.t, b.Operator.Remove(b.t.Context(), root+"/was"))
	b.put(root+"/was", "a file now")
	b.refused("rmdir of what has become a file", syscall.Rmdir(dir+"/was"), syscall.ENOTDIR)
	must(b.t, syscall.Flock(int(b.open(dir+"/a", os.O_RDONLY).Fd()), syscall.LOCK_EX))
	b.refused("a second flock", syscall.Flock(int(b.open(dir+"/a", os.O_RDONLY).Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// longListing deletes while it lists, with a buffer that takes less than the kernel has asked for.
func longListing(b bed, root string) {
	const count = 150
	for i := range count {
		b.put(fmt.Sprintf("%s/%0100d", root, i), "")
	}
	dir, buffer, seen := b.mount(root), make([]byte, 1000), 0
	for f := b.open(dir, os.O_RDONLY); ; {
		n, err := syscall.ReadDirent(int(f.Fd()), buffer)
		if must(b.t, err); n == 0 {
			break
		}
		_, _, names := syscall.ParseDirent(buffer[:n], -1, nil)
		for _, name := range names {
			must(b.t, os.Remove(dir+"/"+name))
			_, err := os.Lstat(dir + "/" + name)
			b.refused("what was deleted", err, syscall.ENOENT)
		}
		seen += len(names)
	}
	if seen != count {
		b.t.Errorf("%d of %d were listed", seen, count)
	}
}

// pinned tells whether the cluster finds a file that is not at its path.
func (b bed) pinned(entry client.Entry) bool {
	draft, err := b.Operator.Edit(b.t.Context(), entry, nil, client.NewScratch("", 0, 0))
	must(b.t, err)
	defer draft.Close()
	_, err = draft.ReadAt(make([]byte, 1), 0)
	return err == nil
}

func unlinkWhileOpen(b bed, root string) {
	dir, content := b.mount(root), random(300<<10)
	for name, displace := range map[string]func(string) error{
		"unlinked": os.Remove,
		"replaced": func(name string) error { return os.Rename(dir+"/new", name) },
	} {
		b.put(root+"/"+name, content)
		b.put(root+"/new", "new")
		entry, err := b.Operator.Stat(b.t.Context(), root+"/"+name)
		f := b.open(dir+"/"+name, os.O_RDONLY)
		if must(b.t, err, displace(f.Name())); !b.pinned(entry) {
			b.t.Errorf("the file that was %s is not pinned", name)
		}
		again := b.open(fmt.Sprint("/proc/self/fd/", f.Fd()), os.O_WRONLY|os.O_APPEND)
		must(b.t, write(again, content), again.Chmod(0o600), again.Sync(), again.Close())
		b.holds(f, content+content)
		must(b.t, f.Close())
		virtual.Eventually(b.t, "the pin is gone", func() bool { return !b.pinned(entry) })
	}
	b.stored(root+"/replaced", "new")
	_, err := os.Stat(dir + "/unlinked")
	b.refused("what was unlinked", err, syscall.ENOENT)
}

// renameWhileWriting is GoogleCloudPlatform/gcsfuse#2570: the rename of an open file was refused.
func renameWhileWriting(b bed, root string) {
	dir, head, tail := b.mount(root), random(100<<10), random(5<<20)
	b.put(root+"/d/final", "old")
	f := b.open(dir+"/d/temporary", os.O_CREATE|os.O_WRONLY)
	must(b.t, write(f, head), os.Rename(f.Name(), dir+"/d/final"))
	b.stored(root+"/d/final", head)
	must(b.t, write(f, tail), os.Rename(dir+"/d", dir+"/e"), write(f, "ours"))
	must(b.t, b.Operator.Rename(b.t.Context(), root+"/e", root+"/g"), write(f, "theirs"), f.Close())
	b.stored(root+"/g/final", head+tail+"ourstheirs")
	if all, err := os.ReadDir(dir); len(all) != 1 {
		b.t.Errorf("the mount has %v: %v", all, err)
	}
}

// redirect does what a shell does for "> file".
func redirect(b bed, root string) {
	dir := b.mount(root)
	for _, text := range []string{"new", ""} {
		b.put(root+"/f", "old")
		opened := b.open(dir+"/f", os.O_WRONLY|os.O_TRUNC)
		copied, err := syscall.Dup(int(opened.Fd()))
		must(b.t, err, opened.Close())
		b.stored(root+"/f", "")
		f := os.NewFile(uintptr(copied), "f")
		must(b.t, write(f, text), f.Close())
		b.stored(root+"/f", text)
	}
}

func snapshot(b bed, root string) {
	dir := b.mount(root)
	must(b.t, writeFile(dir+"/f", "monday"), b.Operator.TakeSnapshot(b.t.Context(), root, "s"), writeFile(dir+"/f", "tuesday"))
	old := dir + "/.snapshot/s/f"
	b.shows(old, "monday")
	b.shows(dir+"/f", "tuesday")
	if b.stat(old).Ino == b.stat(dir+"/f").Ino {
		b.t.Error("cp would take the two for one file")
	}
	b.refused("writing", writeFile(old, ""), syscall.EROFS)
	b.refused("deleting", os.Remove(old), syscall.EROFS)
}
