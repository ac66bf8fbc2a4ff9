//go:build linux

package bench

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
)

// useTrees uploads a tree, copies it to a hundred times its size, and runs the commands that walk all of it.
func useTrees(t *turn) {
	c, local := t.servers(3, largeSettings()...), t.TempDir()
	files := t.size("TREE_FILES", 10_000, 500)
	for i := range files {
		dir := filepath.Join(local, fmt.Sprint(i/100))
		t.must(os.MkdirAll(dir, 0o755))
		t.must(os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), fmt.Appendf(nil, "%1024d", i), 0o644))
	}
	seconds := func(args ...string) float64 { return t.run(c.dfs(args...)).seconds }
	seconds("mkdir", "/all")
	seconds("mkdir", "/all/0")
	count := number(float64(files))
	t.record("`dfs put -r` of "+count+" files of 1 KiB, per second", float64(files)/seconds("put", "-r", local, "/all/0/0"))
	t.record("`dfs sync` of them, unchanged, s", seconds("sync", local, "dfs:/all/0/0"))

	for i := 1; i < 10; i++ {
		seconds("cp", "-r", "/all/0/0", fmt.Sprint("/all/0/", i))
	}
	var copies []float64
	for i := 1; i < 10; i++ {
		copies = append(copies, seconds("cp", "-r", "/all/0", fmt.Sprint("/all/", i)))
	}
	t.record("`dfs cp -r` of "+number(float64(10*files))+" files, s", median(copies))

	of := " of " + number(float64(100*files)) + " such copies"
	t.record("`dfs fsck`"+of+", s", seconds("fsck"))
	t.record("`dfs admin backup`"+of+", s", seconds("admin", "backup", filepath.Join(t.TempDir(), "all.dfsbackup")))
	const wait = "another client's longest wait during "
	t.record(wait+"`snapshot create`"+of+", ms", c.longestWait("snapshot", "create", "/all", "before"))
	t.record(wait+"their `rm -r --permanent`, ms", c.longestWait("rm", "-r", "--permanent", "/all/*"))
	t.record(wait+"`snapshot rm`, ms", c.longestWait("snapshot", "rm", "/all", "before"))
}

// longestWait runs a command beside a client that makes directories, and returns the milliseconds
// of the slowest. The client goes on after the command, since the cluster frees trees in the background.
func (c *cluster) longestWait(args ...string) float64 {
	native := c.Client()
	probing, stop := context.WithCancel(c.t.Context())
	defer stop()
	var longest time.Duration
	var probe errgroup.Group
	probe.Go(func() error {
		for probing.Err() == nil {
			began := time.Now()
			if err := native.MkdirAll(c.t.Context(), fmt.Sprint("/probe/", began.UnixNano())); err != nil {
				return err
			}
			longest = max(longest, time.Since(began))
		}
		return nil
	})
	c.t.run(c.dfs(args...))
	time.Sleep(c.t.duration())
	stop()
	c.t.must(probe.Wait())
	return 1000 * longest.Seconds()
}
