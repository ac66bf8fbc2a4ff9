package inproc_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const packedFile = 100 << 10

// putPacked stores files of which every replica is packed.
func (k *coded) putPacked(count int) {
	k.t.Helper()
	for i := range count {
		k.put(fmt.Sprint("/c/f", i), packedFile)
	}
	if paths, _ := k.chunkFiles("*"); len(paths) > 0 {
		k.t.Fatalf("%q are not packed", paths)
	}
}

// bytesOnDisks is the size of all chunk files and segments.
func (k *coded) bytesOnDisks() int64 {
	_, bytes := k.chunkFiles("*")
	segments, _ := filepath.Glob(filepath.Join(k.DataDir("*"), "segments", "*.seg")) // the pattern is good
	for _, path := range segments {
		if info, err := os.Stat(path); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

func TestPackedFilesAreCodedInPairsAndSurviveTwoDisks(t *testing.T) {
	for _, dead := range [][2]dfs.NodeID{{"dn1", "dn2"}, {"dn2", "dn3-second"}, {"dn3", "dn1-second"}} {
		t.Run(fmt.Sprint(dead), func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				const files = 48
				s := runOnTwoDisks(t)
				s.putPacked(files)
				s.openSecondDisks()
				s.askForPairs()
				if policy := s.settled(); policy.Coded != files*packedFile {
					t.Fatalf("%+v", policy)
				}
				s.await("the replicas have given their space back", func(status *health.Status) bool {
					return status.State == health.Healthy && s.bytesOnDisks() < 1.6*files*packedFile
				})
				s.expectDiskMargin(2)
				for _, name := range dead {
					must(t, os.RemoveAll(s.DataDir(name)))
				}
				s.readAll(s.c)
				time.Sleep(time.Minute) // until the DataNodes have closed the segments of those disks
				s.readAll(s.c)
			})
		})
	}
}

// damageBlocks flips a byte in another block of each replica of a file, from the first block on.
func (k *coded) damageBlocks(path string, first int64) {
	k.t.Helper()
	must(k.t, admin.New(k.c).Locate(k.t.Context(), path, admin.Current, func(chunk admin.Chunk) error {
		for i, replica := range chunk.Replicas {
			inproc.Flip(k.t, replica.File, replica.Offset+(first+int64(i))*dfs.BlockSize)
		}
		return nil
	}))
}

func TestPackedReplicasThatAreDamagedInDifferentBlocksAreSalvaged(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runCoded(t, 2, "2")
		k.putPacked(1)
		k.damageBlocks("/c/f0", 0)
		if report := k.scrub("/c/f0"); report.Damaged != 2 {
			t.Fatalf("%+v", report)
		}
		k.waitRepaired("/c/f0")
	})
}

func TestPackedShardsThatAreDamagedInDifferentBlocksAreSalvaged(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		k := runCoded(t, 3, "2+1")
		k.put("/c/a", packedFile)
		k.put("/c/b", packedFile)
		if policy := k.settled(); policy.Coded != policy.Bytes {
			t.Fatalf("%+v", policy)
		}
		k.damageBlocks("/c/a", 0)
		k.damageBlocks("/c/b", 1)
		if report := k.scrub("/c/a"); report.Damaged+report.Gone != 2 {
			t.Fatalf("%+v", report)
		}
		k.waitRepaired("/c/a", "/c/b")
	})
}
