package datanode_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// Whatever the disk does to a chunk, the scrubber finds it, and says so.
func TestScrub(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, d, c := one(t, func(c *datanode.Config) { c.ScrubRate, c.ScrubInterval = 1<<40, time.Second })
		data := content(1, 200_000)
		putChunks(t, d, 6, data)
		n.reported(t, "dn1", 6, true)
		inproc.Flip(t, chunkFile(c, 1), 0)
		inproc.Flip(t, chunkFile(c, 3), 199_999)
		inproc.Flip(t, chunkFile(c, 4), 200_000+10) // the footer
		succeeds(t, os.Truncate(chunkFile(c, 5), 100_000))
		succeeds(t, os.Remove(chunkFile(c, 6)))
		for _, id := range []dfs.ChunkID{1, 3, 4, 5, 6} {
			n.reported(t, "dn1", id, false)
			checkHoldsNot(t, d, id)
		}
		virtual.Eventually(t, "the metrics", func() bool { return metric(t, d, "dfs_datanode_scrub_damaged_total 5") })
		checkHolds(t, d, 2, data)
		n.checkCorrupt(t, "dn1", 1, 3, 4, 5, 6)
		stop(t, d)
		var saved struct {
			Format int
			Done   *bool
		}
		content, err := os.ReadFile(filepath.Join(c.DataDirs[0], "scrub.json"))
		if err == nil {
			err = json.Unmarshal(content, &saved)
		}
		if err != nil || saved.Format != 1 || saved.Done == nil {
			t.Errorf("%s, %v", content, err)
		}
	})
}

func TestScrubIsOffUnlessAskedFor(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, d, c := one(t)
		stop(t, d)
		if _, err := os.Stat(filepath.Join(c.DataDirs[0], "scrub.json")); !os.IsNotExist(err) {
			t.Errorf("scrub.json: %v", err)
		}
	})
}
