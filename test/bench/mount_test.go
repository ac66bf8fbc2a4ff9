//go:build linux

package bench

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/testbed/peers"
)

// mountAims are ratios to MooseFS.
type mountAims struct{ unpack, list, search, remove float64 }

var fileSystems = []system{
	ours(func(t *turn) { useFiles(t, t.servers(3).mount().dir, mountAims{list: 1.2, search: 0.8}) }),
	{name: "`--delegations`", measure: func(t *turn) {
		useFiles(t, t.servers(3).mount("--delegations").dir, mountAims{search: 1.5})
	}},
	{name: "`--writeback`", measure: func(t *turn) {
		useFiles(t, t.servers(3).mount("--writeback").dir, mountAims{unpack: 1.5, remove: 1.5})
	}},
	peer("CephFS", func(t *turn) { useFiles(t, peers.CephFS(t).Dir, mountAims{}) }),
	{name: "MooseFS", peer: true, apart: true, measure: func(t *turn) { useFiles(t, peers.MooseFS(t).Dir, mountAims{}) }},
}

type mounted struct {
	dir string
	pid int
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
	cmd := c.dfs(append([]string{"mount", "--foreground", dir}, flags...)...)
	cmd.Env = append(cmd.Env, "XDG_CACHE_HOME="+c.t.TempDir())
	cmd.Stderr = c.t.Output()
	place(cmd)
	c.t.must(cmd.Start())
	c.t.Cleanup(func() {
		_ = cmd.Wait() // it is killed
		c.t.must(unix.Unmount(dir, unix.MNT_DETACH))
	})
	c.WaitUntil("it is mounted", func() bool {
		var fs unix.Statfs_t
		return unix.Statfs(dir, &fs) == nil && fs.Type == unix.FUSE_SUPER_MAGIC
	})
	return mounted{dir, cmd.Process.Pid}
}

// useFiles is one program at a time, with a large file and the source tree of this project.
func useFiles(t *turn, dir string, aims mountAims) {
	size, synced := t.size("MIB", 256, 32), t.size("SYNCS", 500, 100)
	local := t.TempDir()
	t.must(os.WriteFile(filepath.Join(local, "large"), noise(size*mib), 0o600))
	tree := cmp.Or(os.Getenv("TREE"), ".")
	if *quick {
		tree = "fsm"
	}
	listed := t.shell("../..", `git archive -o "$1/tree.tar" HEAD "$2"; tar tf "$1/tree.tar"`, local, tree)
	names := bytes.Count(listed.output, []byte("\n"))

	rate := func(amount int, script string) float64 {
		t.shell(dir, "sync; echo 2 >/proc/sys/vm/drop_caches") // the inodes of a mount go with their pages
		return float64(amount) / t.shell(dir, script, local).seconds
	}
	syncing := func(name string, flags int, write func(*os.File) (int, error)) float64 {
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_WRONLY|flags, 0o600)
		t.must(err)
		defer func() { t.must(f.Close()) }()
		return t.together(1, synced, func(context.Context, int) error {
			_, err := write(f)
			return errors.Join(err, f.Sync())
		})
	}
	page, places := noise(4*kib), rand.New(rand.NewPCG(1, 1))
	overwrite := func(f *os.File) (int, error) {
		return f.WriteAt(page, int64(places.IntN(size*mib/len(page))*len(page)))
	}
	extend := func(f *os.File) (int, error) { return f.Write(page[:200]) }

	t.record("write a large file and fsync, MiB/s", rate(size, `dd if="$1/large" of=large bs=1M conv=fsync`))
	t.record("read and compare it, MiB/s", rate(size, `dd if=large iflag=nocache count=0; cmp "$1/large" large`))
	t.record("synced 4 KiB overwrites per second", syncing("large", 0, overwrite))
	t.record("synced appends per second", syncing("log", os.O_APPEND, extend))
	t.record("`tar x` and `sync`, names per second", rate(names, `mkdir tree; tar xf "$1/tree.tar" -C tree; sync .`), times(aims.unpack, "MooseFS"))
	t.record("`ls -lR`, names per second", rate(names, "ls -lR tree"), times(aims.list, "MooseFS"))
	t.record("`grep -r`, names per second", rate(names, "grep -rc . tree"), times(aims.search, "MooseFS"))
	t.record("`rm -r` and `sync`, names per second", rate(names, "rm -r tree; sync ."), times(aims.remove, "MooseFS"))
}
