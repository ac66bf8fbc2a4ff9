package inproc_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/testhook"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestANewDiskFillsWhileTheBalancerIsOn(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const files, size, capacity = 8, 1 << 20, 16 << 20
		mount := func(dir string) {
			t.Cleanup(testhook.Mount(dir, func() (int64, int64) {
				chunks, _ := filepath.Glob(dir + "/chunks/*/*") // the pattern is valid
				return capacity, capacity - size*int64(len(chunks))
			}))
		}
		cluster, c := inproc.Run(t, 1, 2, inproc.OnDataNodes(func(config *datanode.Config) {
			mount(config.DataDirs[0])
			config.Reserve = 1
			config.Disks.Registry = new(diskRegistry)
			config.DiskHook = func(op disk.Op, _ string) error {
				if op == disk.OpRead {
					time.Sleep(time.Second) // so that heartbeats see the moves
				}
				return nil
			}
		}))
		b := &diskBed{cluster, t, c, admin.New(c)}
		_, err := b.operator.SetConfig(t.Context(), "balance", "false", false)
		b.must(err)
		for i := range files {
			_, err := c.Upload(t.Context(), fmt.Sprint("/", i), bytes.NewReader(inproc.Content(size, uint64(i))), client.UploadOptions{Size: size})
			b.must(err)
		}
		added := cluster.DataDir("dn1") + "-new"
		b.must(os.Mkdir(added, 0o700))
		mount(added)
		_, err = b.operator.AddDisk(t.Context(), "dn1", added)
		b.must(err)
		time.Sleep(time.Minute)
		b.await("the new disk is empty", func(s *health.Status) bool { return s.DataNodes[0].Disks[1].Chunks == 0 })

		_, err = b.operator.SetConfig(t.Context(), "balance", "true", false)
		b.must(err)
		b.await("the progress is shown", func(s *health.Status) bool { return s.DataNodes[0].Disks[0].ToBalance > 0 })
		b.await("the disks are even", func(s *health.Status) bool {
			disks := s.DataNodes[0].Disks
			return disks[0].ToBalance == 0 && disks[1].Chunks >= files/2-1
		})
		inproc.CheckAllReadable(t, c)
	})
}
