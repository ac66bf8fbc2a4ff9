package synctest

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

// There are few names, so that edits collide and change the type of an entry.
var names = []string{"a", "b", "cache", "conf", "x.log", "keep.log", "y.txt", "s p", "r[1]", "*", "über", ".hidden", "-n"}

func pick[T any](random *rand.Rand, from ...T) T { return from[random.IntN(len(from))] }

// editor changes a local tree. Equal seeds make equal changes to equal trees.
type editor struct {
	*testing.T
	*rand.Rand
	root string
}

func edit(t *testing.T, root string, seed uint64, edits int) {
	e := editor{t, rand.New(rand.NewPCG(seed, 0)), root}
	must(t, os.MkdirAll(root, 0o755))
	unlock(t, root)
	for range edits {
		e.change()
	}
	dirs, _ := entriesOf(t, root)
	e.stamp(root, 0o755, 0o700, 0o1777) // with --files-from, neither program makes the top writable
	for _, dir := range dirs[1:] {
		e.stamp(filepath.Join(root, dir), 0o755, 0o755, 0o700, 0o555, 0o1777, 0o2775)
	}
}

// entriesOf returns the keys of the directories and of all else in a tree.
func entriesOf(t *testing.T, root string) (dirs, others []string) {
	must(t, fs.WalkDir(os.DirFS(root), ".", func(key string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			dirs = append(dirs, key)
		} else {
			others = append(others, key)
		}
		return err
	}))
	return dirs, others
}

// unlock makes all directories writable.
func unlock(t *testing.T, root string) {
	dirs, _ := entriesOf(t, root)
	for _, dir := range dirs {
		must(t, os.Chmod(filepath.Join(root, dir), 0o755))
	}
}

func (e editor) change() {
	dirs, others := entriesOf(e.T, e.root)
	fresh := filepath.Join(e.root, pick(e.Rand, dirs...), pick(e.Rand, names...))
	action := e.IntN(14)
	if action < 10 || len(others) == 0 {
		must(e.T, os.RemoveAll(fresh))
	}
	switch {
	case action < 4 || len(others) == 0:
		e.write(fresh, pick(e.Rand, 0, 8, 8, 8192, 8192, 8192, 8192*40))
	case action < 7:
		must(e.T, os.Mkdir(fresh, 0o755))
	case action == 7:
		must(e.T, os.Symlink(pick(e.Rand, "a", "..", "/nowhere", "../cache"), fresh))
		e.setTime(fresh, e.time())
	case action == 8:
		_ = os.Rename(filepath.Join(e.root, pick(e.Rand, append(dirs, others...)...)), fresh) // fails for a move into itself
	case action > 9:
		e.modify(filepath.Join(e.root, pick(e.Rand, others...)))
	}
}

// modify changes a file, and keeps its size.
func (e editor) modify(name string) {
	info, err := os.Lstat(name)
	if must(e.T, err); !info.Mode().IsRegular() {
		return
	}
	if e.IntN(3) == 0 {
		e.stampFile(name)
		return
	}
	must(e.T, os.Remove(name))
	e.write(name, int(info.Size()))
	e.setTime(name, pick(e.Rand, info.ModTime(), info.ModTime().Add(time.Nanosecond), e.time()))
}

// write makes a file that ends in its own CRC-32C, so all files of one size have the same.
func (e editor) write(name string, size int) {
	data := inproc.Content(size, e.Uint64())
	if size > 0 {
		binary.LittleEndian.PutUint32(data[size-4:], crc32.Checksum(data[:size-4], crc32.MakeTable(crc32.Castagnoli)))
	}
	must(e.T, os.WriteFile(name, data, 0o644))
	e.stampFile(name)
}

func (e editor) stampFile(name string) {
	e.stamp(name, 0o644, 0o644, 0o600, 0o444, 0o755, 0o4755, 0o1644)
}

func (e editor) stamp(name string, modes ...uint32) {
	must(e.T, unix.Chmod(name, pick(e.Rand, modes...)))
	e.setTime(name, e.time())
}

func (e editor) time() time.Time {
	year := pick(e.Rand, 1950, 1969, 2001, 2020, 2020, 2040, 2300)
	return time.Date(year, 1, 1, 0, 0, e.IntN(1e7), e.IntN(1e9), time.UTC)
}

func (e editor) setTime(name string, mtime time.Time) {
	at, err := unix.TimeToTimespec(mtime)
	must(e.T, err)
	must(e.T, unix.UtimesNanoAt(unix.AT_FDCWD, name, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW))
}

// entry is all that sync is to keep of a file, a link or a directory.
type entry struct {
	mode           fs.FileMode
	mtime, content string
}

func (e entry) String() string { return fmt.Sprint(e.mode, " ", e.mtime, " ", e.content) }

func describe(t *testing.T, files fs.FS, root string) map[string]entry {
	all := make(map[string]entry)
	must(t, fs.WalkDir(files, root, func(name string, found fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := found.Info()
		if err != nil {
			return err
		}
		e := entry{mode: info.Mode(), mtime: info.ModTime().UTC().Format(time.RFC3339Nano)}
		if stored, ok := info.Sys().(client.Entry); ok {
			if node, _ := stored.Attributes.Get("posix.node"); node == "fifo" {
				e.mode |= fs.ModeNamedPipe
			}
		}
		switch e.mode.Type() {
		case fs.ModeSymlink:
			e.mode = fs.ModeSymlink
			e.content, err = fs.ReadLink(files, name)
		case 0:
			var data []byte
			data, err = fs.ReadFile(files, name)
			e.content = fmt.Sprintf("%d bytes %.8x", len(data), sha256.Sum256(data))
		}
		key, _ := filepath.Rel(root, name)
		all[path.Clean(key)] = e
		return err
	}))
	return all
}
