//go:build linux

package bench

import (
	"cmp"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// codesOfThree are the two codes that leave two thirds of three servers usable.
var codesOfThree = []system{
	{name: "4+2 in pairs", measure: codeOnThree("4+2", "2")},
	peer("2+1", codeOnThree("2+1", "1")),
}

// codeOnThree measures a code on three servers with four disks each. The disks are in memory.
func codeOnThree(code, shardsPerServer string) func(*turn) {
	return func(t *turn) {
		if os.Geteuid() != 0 {
			t.Skip("the disks need root")
		}
		size := int64(t.size("MIB", 1024, 64)+15) / 16 * 16 * mib
		server := faults.Server{DataDisks: slices.Repeat([]faults.Disk{{Kind: faults.Ext4, Size: size/2 + 512*mib}}, 4)}
		c := t.start(faults.Options{Servers: slices.Repeat([]faults.Server{server}, 3)})
		b := &codingBench{run: newRun(c), c: c.Client(), size: size}
		t.run(c.Command("admin", "config", "set", "shards-per-server", shardsPerServer, "--yes"))
		t.run(c.Command("mkdir", "/coded"))
		t.run(c.Command("policy", "set", "/coded", "--allow-weaker", "--redundancy", code, "--encode-after", "0s"))
		_, err := b.c.Upload(t.Context(), "/coded/f", io.LimitReader(rand.NewChaCha8([32]byte{}), size), client.UploadOptions{Size: size})
		t.must(err)
		t.run(c.Command("policy", "wait", "/coded"))

		var disks []string
		for _, id := range c.Servers() {
			disks = append(disks, c.Dirs(id)...)
		}
		stored := chunkFileBytes(disks)
		t.record("stored bytes over the file's size", float64(stored)/float64(size), atMost(1.55))
		t.record("read, MiB/s", b.bestRead("/coded/f"))

		away := slices.DeleteFunc(c.Servers(), func(id string) bool { return id == c.Leader() })[0]
		c.Stop(away)
		t.record("read without one server, MiB/s", b.bestRead("/coded/f"))
		c.Start(away)
		t.run(c.Command("policy", "wait", "/coded"))

		broken := slices.MaxFunc(c.Dirs(away), func(a, b string) int {
			return cmp.Compare(chunkFileBytes([]string{a}), chunkFileBytes([]string{b}))
		})
		lost := chunkFileBytes([]string{broken})
		others := slices.DeleteFunc(disks, func(dir string) bool { return dir == broken })
		waitFor := func(bytes int64) time.Time {
			c.WaitUntil("the shards of "+broken+" are rebuilt", func() bool { return chunkFileBytes(others) >= bytes })
			return time.Now()
		}
		failed := time.Now()
		c.BreakDiskOf(broken)
		began := waitFor(stored - lost + 1)
		ended := waitFor(stored)
		t.record("a failed disk held, MiB", float64(lost)/mib)
		t.record("from its failure to the last rebuilt shard, s", ended.Sub(failed).Seconds(), lessIsBetter)
		t.record("rebuild, from the first shard on, MiB/s", float64(lost)/mib/ended.Sub(began).Seconds())
	}
}

func chunkFileBytes(dirs []string) (total int64) {
	for _, dir := range dirs {
		names, _ := filepath.Glob(filepath.Join(dir, "chunks/*/*")) // the pattern is valid
		for _, name := range names {
			if info, err := os.Stat(name); err == nil { // it may just have been moved
				total += info.Size()
			}
		}
	}
	return total
}
