//go:build linux

package bench

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

// mountAims are ratios to CephFS, and for the last one to a writer who is alone.
type mountAims struct{ unpack, search, missing, build, importing, beside float64 }

// sharedFiles is a file system with one mount to begin with.
type sharedFiles struct {
	dir     string
	remount func()        // gives dir a mount that has nothing in its caches
	another func() string // mounts it once more
}

var fileSystems = []system{
	ours(func(t *turn) {
		useFiles(t, t.servers(3).files(), mountAims{unpack: 0.75, search: 1.4, missing: 1.5, build: 2, importing: 2, beside: 0.9})
	}),
	{name: "`--writeback`", measure: func(t *turn) { useFiles(t, t.servers(3).files("--writeback"), mountAims{unpack: 2}) }},
	peer("CephFS", func(t *turn) { useFiles(t, filesOf(peers.CephFS(t)), mountAims{}) }),
	{name: "MooseFS", peer: true, apart: true, measure: func(t *turn) { useFiles(t, filesOf(peers.MooseFS(t)), mountAims{}) }},
}

var shortFileSystems = []system{
	ours(func(t *turn) { useFilesShortly(t, t.servers(3).files()) }),
	peer("CephFS", func(t *turn) { useFilesShortly(t, filesOf(peers.CephFS(t))) }),
}

func filesOf(f *peers.FileSystem) sharedFiles { return sharedFiles{f.Dir, f.Remount, f.Mount} }

// files has the flags only on the first mount.
func (c *cluster) files(flags ...string) sharedFiles {
	first := c.mount(flags...)
	return sharedFiles{first.dir, first.remount, func() string { return c.mount().dir }}
}

type mounted struct {
	dir     string
	pid     func() int
	remount func()
}

func (c *cluster) mount(flags ...string) mounted {
	return c.mountOn(func(*exec.Cmd) {}, flags...)
}

// mountOn mounts with a command that place may move to another machine.
func (c *cluster) mountOn(place func(*exec.Cmd), flags ...string) mounted {
	if os.Getuid() != 0 || unix.Access("/dev/fuse", unix.W_OK) != nil {
		c.t.Skip("a mount needs root and /dev/fuse")
	}
	dir := c.t.TempDir()
	var cmd *exec.Cmd
	start := func() {
		cmd = c.dfs(append([]string{"mount", "--foreground", dir}, flags...)...)
		cmd.Env = append(cmd.Env, "XDG_CACHE_HOME="+c.t.TempDir())
		cmd.Stderr = c.t.Output()
		place(cmd)
		c.t.must(cmd.Start())
		c.WaitUntil("it is mounted", func() bool {
			var fs unix.Statfs_t
			return unix.Statfs(dir, &fs) == nil && fs.Type == unix.FUSE_SUPER_MAGIC
		})
	}
	start()
	c.t.Cleanup(func() {
		_ = cmd.Wait() // it is killed
		c.t.must(unix.Unmount(dir, unix.MNT_DETACH))
	})
	return mounted{dir, func() int { return cmd.Process.Pid }, func() {
		c.t.run(c.dfs("umount", dir))
		c.t.must(cmd.Wait())
		start()
	}}
}

// rate runs a script on a new mount, and returns an amount over its seconds.
func (f sharedFiles) rate(t *turn, amount int, script string, args ...string) float64 {
	f.remount()
	return float64(amount) / t.shell(f.dir, script, args...).seconds
}

// sustainedRate is rate for a script that is repeated until its runs have taken the turn's duration.
func (f sharedFiles) sustainedRate(t *turn, amount int, script string, args ...string) float64 {
	var seconds, runs float64
	for ; seconds < t.duration().Seconds(); runs++ {
		seconds += 1 / f.rate(t, 1, script, args...)
	}
	return runs * float64(amount) / seconds
}

const (
	writeLarge = "write a large file and fsync, MiB/s"
	readLarge  = "read and compare it, MiB/s"
	unpackTree = "`tar x` and `sync`, names per second"
)

// makeInputs returns a local directory with the file large, of some MiB, and with tree.tar, which has so many names.
func makeInputs(t *turn, size int) (local string, names int) {
	local = t.TempDir()
	t.must(os.WriteFile(filepath.Join(local, "large"), noise(size*mib), 0o600))
	tree := cmp.Or(os.Getenv("TREE"), ".")
	if *quick {
		tree = "fsm"
	}
	listed := t.shell("../..", `git archive -o "$1/tree.tar" HEAD "$2"; tar tf "$1/tree.tar"`, local, tree)
	return local, bytes.Count(listed.output, []byte("\n"))
}

// useFilesShortly has the four rows of useFiles that the README shows, each for the turn's duration.
func useFilesShortly(t *turn, f sharedFiles) {
	t.need("gcc", "git", "python3")
	size := t.size("MIB", 256, 32)
	local, names := makeInputs(t, size)
	syscall.Sync()
	t.record(writeLarge, f.sustainedRate(t, size, `dd if="$1/large" of="$(mktemp -p . large.XXXXXX)" bs=1M conv=fsync`, local))
	t.record(readLarge, f.sustainedRate(t, size, `files=(large.*); cmp "$1/large" "${files[0]}"`, local))
	t.record(unpackTree, f.sustainedRate(t, names, `tar xf "$1/tree.tar" -C "$(mktemp -d -p .)"; sync .`, local))
	t.shell(f.dir, copyProject, makeProject(t))
	t.record("C build, files per second", f.sustainedRate(t, cFiles, buildProject))
}

// useFiles is one program at a time, with a large file and the source tree of this project.
func useFiles(t *turn, f sharedFiles, aims mountAims) {
	t.need("gcc", "git", "python3")
	size, synced := t.size("MIB", 256, 32), t.size("SYNCS", 500, 100)
	local, names := makeInputs(t, size)

	rate := func(amount int, script string) float64 {
		syscall.Sync()
		return f.rate(t, amount, script, local)
	}
	syncing := func(name string, flags int, write func(*os.File) (int, error)) float64 {
		file, err := os.OpenFile(filepath.Join(f.dir, name), os.O_CREATE|os.O_WRONLY|flags, 0o600)
		t.must(err)
		defer func() { t.must(file.Close()) }()
		return t.together(1, synced, func(context.Context, int) error {
			_, err := write(file)
			return errors.Join(err, file.Sync())
		})
	}
	page, places := noise(4*kib), rand.New(rand.NewPCG(1, 1))
	overwrite := func(f *os.File) (int, error) {
		return f.WriteAt(page, int64(places.IntN(size*mib/len(page))*len(page)))
	}
	extend := func(f *os.File) (int, error) { return f.Write(page[:200]) }

	t.record(writeLarge, rate(size, `dd if="$1/large" of=large bs=1M conv=fsync`))
	t.record(readLarge, rate(size, `cmp "$1/large" large`))
	t.record("synced 4 KiB overwrites per second", syncing("large", 0, overwrite))
	t.record("synced appends per second", syncing("log", os.O_APPEND, extend))
	t.record(unpackTree, rate(names, `mkdir tree; tar xf "$1/tree.tar" -C tree; sync .`), times(aims.unpack, "CephFS"))
	t.record("`grep -r`, names per second", rate(names, "grep -rc . tree"), times(aims.search, "CephFS"))
	t.record("`rm -r` and `sync`, names per second", rate(names, "rm -r tree; sync ."))
	develop(t, f, aims)
	t.record(fmt.Sprintf("creating files beside %d mounts that search the tree, over alone", searchers), writeBesideSearchers(t, f), atLeast(aims.beside))
}
