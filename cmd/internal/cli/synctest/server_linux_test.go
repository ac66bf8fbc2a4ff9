package synctest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

// This file makes the tree of a file server, and looks at trees with nothing but system calls.

// person has one group.
type person struct{ uid, gid int }

var people = []person{{2001, 3001}, {2002, 3001}, {2003, 3002}}

var oddNames = []string{
	"a", "b", "c d", "über", "M\xfcller", "Icon\r", "100%", "-n", "~x0123456789abcdef~a", strings.Repeat("\xe9", 120),
}

func setfacl(t *testing.T, args ...string) {
	mustRun(t, exec.CommandContext(t.Context(), "setfacl", args...))
}

// makeServer makes a random tree. Each has the same few entries below "alice" and "team" besides.
func makeServer(t *testing.T, root string, random *rand.Rand) {
	must(t, os.MkdirAll(root+"/alice/docs", 0o755))
	must(t, os.Mkdir(root+"/team", 0o755))
	for _, name := range []string{"alice/docs/notes", "alice/docs/twin", "team/review"} {
		must(t, os.WriteFile(root+"/"+name, []byte("private"), 0o644))
	}
	must(t, os.Link(root+"/alice/docs/notes", root+"/alice/docs/same"))
	must(t, os.Symlink("M\xfcller/plan", root+"/team/link"))
	must(t, unix.Mkfifo(root+"/team/pipe", 0o640))
	must(t, unix.Mkfifo(root+"/team/queue", 0o640))
	must(t, os.Link(root+"/team/queue", root+"/team/queue2"))
	must(t, os.Symlink("queue", root+"/team/latest"))
	must(t, os.Link(root+"/team/latest", root+"/team/latest2"))
	must(t, os.WriteFile(root+"/team/image", []byte("boot"), 0o644))
	must(t, os.Truncate(root+"/team/image", 2*hole))
	must(t, unix.Setxattr(root+"/alice", "security.NTACL", []byte("hers"), 0))
	mustRun(t, exec.CommandContext(t.Context(), "chown", "-R", "2001:3001", root+"/alice", root+"/team"))
	must(t, unix.Setxattr(root+"/team/review", "user.color", []byte("red"), 0))
	must(t, os.Chmod(root+"/team/review", 0o600))
	must(t, os.Chmod(root+"/alice", 0o700))
	setfacl(t, "-m", "u:2003:rw", root+"/team/review")
	setfacl(t, "-m", "g:3002:rx,d:g:3002:rx", root+"/alice/docs")

	e := editor{t, random, root}
	dirs, files := []string{root}, []string(nil)
	for range 40 {
		name := filepath.Join(pick(random, dirs...), pick(random, oddNames...))
		if _, err := os.Lstat(name); err == nil {
			continue
		}
		switch kind := random.IntN(10); {
		case kind < 3:
			must(t, os.Mkdir(name, 0o755))
			dirs = append(dirs, name)
			e.furnish(name, 0o700, 0o750, 0o755, 0o755, 0o2770, 0o1777, 0o555)
			if random.IntN(3) == 0 {
				setfacl(t, "-m", "d:u:2002:rwx", name)
			}
		case kind == 3:
			must(t, os.Symlink(path.Join("..", pick(random, oddNames...)), name))
			must(t, os.Lchown(name, pick(random, people...).uid, 3002))
			must(t, unix.Lsetxattr(name, "trusted.link", []byte{0}, 0))
		case kind == 4 && files != nil:
			must(t, os.Link(pick(random, files...), name))
		default:
			must(t, os.WriteFile(name, inproc.Content(pick(random, 0, 10, 70_000), random.Uint64()), 0o644))
			if kind == 5 {
				must(t, os.Truncate(name, 2*hole))
			}
			files = append(files, name)
			e.furnish(name, 0o600, 0o640, 0o644, 0o644, 0o664, 0o400, 0o755, 0o6755)
		}
	}
	walk(t, root, func(key string) { e.setTime(root+"/"+key, e.time()) })
}

// hole is how many bytes a sparse file lacks at least.
const hole = 1 << 20

// furnish gives a file or a directory an owner, one of the modes, and perhaps an ACL and extended attributes.
func (e editor) furnish(name string, modes ...uint32) {
	owner := pick(e.Rand, append(people, person{})...)
	must(e.T, os.Chown(name, owner.uid, owner.gid))
	must(e.T, unix.Chmod(name, pick(e.Rand, modes...)))
	if e.IntN(3) == 0 {
		setfacl(e.T, "-m", pick(e.Rand, "u:2003:rwx", "u:2002:---", "g:3002:r-x,g::---", "g:3001:rw-,m::r--"), name)
	}
	for range e.IntN(3) {
		xattr := pick(e.Rand, "user.a", "user.\xe9", "trusted.b", "security.NTACL")
		must(e.T, unix.Setxattr(name, xattr, []byte(pick(e.Rand, "", "text", "0sQQ==", "\x00\xff")), 0))
	}
}

// walk visits "." and all below it. Package fs takes only names in UTF-8.
func walk(t *testing.T, root string, visit func(key string)) {
	must(t, filepath.WalkDir(root, func(name string, _ fs.DirEntry, err error) error {
		if err == nil {
			visit(path.Join(".", name[len(root):]))
		}
		return err
	}))
}

// look is all that a copy is to keep of an entry.
type look struct {
	mode, uid, gid  uint32
	xattrs, content string
	mtime           unix.Timespec // of all but directories, whose times follow their entries
	first           string        // of the names of its file
	sparse          bool
}

func (l look) isDir() bool  { return l.mode&unix.S_IFMT == unix.S_IFDIR }
func (l look) isLink() bool { return l.mode&unix.S_IFMT == unix.S_IFLNK }
func (l look) isFile() bool { return l.mode&unix.S_IFMT == unix.S_IFREG }

func looks(t *testing.T, root string) map[string]look {
	all, firsts := make(map[string]look), make(map[uint64]string)
	buffer := make([]byte, 64<<10)
	walk(t, root, func(key string) {
		name := root + "/" + key
		var stat unix.Stat_t
		must(t, unix.Lstat(name, &stat))
		l := look{mode: stat.Mode, uid: stat.Uid, gid: stat.Gid}
		n, err := unix.Llistxattr(name, buffer)
		must(t, err)
		for _, xattr := range slices.Sorted(strings.SplitSeq(string(buffer[:n]), "\x00")) {
			if xattr != "" && xattr != "security.selinux" {
				n, err := unix.Lgetxattr(name, xattr, buffer)
				must(t, err)
				l.xattrs += fmt.Sprintf("%q=%x ", xattr, buffer[:n])
			}
		}
		if l.isFile() {
			data, err := os.ReadFile(name)
			must(t, err)
			l.content, l.sparse = fmt.Sprintf("%.8x", sha256.Sum256(data)), stat.Size-stat.Blocks*512 >= hole
		} else if l.isLink() {
			l.content, err = os.Readlink(name)
			must(t, err)
		}
		if !l.isDir() {
			if firsts[stat.Ino] == "" {
				firsts[stat.Ino] = key
			}
			l.mtime, l.first = stat.Mtim, firsts[stat.Ino]
		}
		all[key] = l
	})
	return all
}

func expectLooks(t *testing.T, got, want map[string]look) {
	t.Helper()
	both := maps.Clone(want)
	maps.Copy(both, got)
	for _, key := range slices.Sorted(maps.Keys(both)) {
		if got[key] != want[key] {
			t.Errorf("%.80q is\n%+v, and was\n%+v", key, got[key], want[key])
		}
	}
}

// as runs do as a person, with a descriptor of a directory.
func (p person) as(t *testing.T, dir string, do func(dir int)) {
	var thread sync.WaitGroup
	defer thread.Wait()
	thread.Go(func() {
		runtime.LockOSThread() // so the thread ends with the goroutine
		fd, err := unix.Open(dir, unix.O_PATH|unix.O_CLOEXEC, 0)
		if err != nil {
			t.Error(err)
			return
		}
		defer unix.Close(fd)
		if unix.Setfsgid(p.gid) != nil || unix.Setfsuid(p.uid) != nil {
			t.Error("the thread keeps its user")
		}
		do(fd)
	})
}

func canRead(dir int, key string) bool {
	fd, err := unix.Openat(dir, key, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	return err == nil && unix.Close(fd) == nil
}

// secrets returns the files of a tree that each person cannot read.
func secrets(t *testing.T, root string) map[person][]string {
	all := make(map[person][]string)
	files := looks(t, root)
	for _, p := range people {
		p.as(t, root, func(dir int) {
			for key, l := range files {
				if l.isFile() && !canRead(dir, key) {
					all[p] = append(all[p], key)
				}
			}
		})
	}
	return all
}

// spyOn has each person try to read her secrets in the tree at root while something is done, and after it.
func spyOn(t *testing.T, root string, secrets map[person][]string, do func()) {
	watched, end := context.WithCancel(t.Context())
	var spy sync.WaitGroup
	defer spy.Wait()
	defer end()
	spy.Go(func() {
		for last := false; !last && !t.Failed(); {
			last = watched.Err() != nil
			began := time.Now()
			for p, keys := range secrets {
				p.as(t, filepath.Dir(root), func(dir int) {
					for _, key := range keys {
						if canRead(dir, filepath.Base(root)+"/"+key) {
							t.Errorf("user %d can read %.80q in %s", p.uid, key, root)
						}
					}
				})
			}
			select { // it leaves the processors to what it watches
			case <-watched.Done():
			case <-time.After(time.Millisecond + time.Since(began)):
			}
		}
	})
	do()
}
