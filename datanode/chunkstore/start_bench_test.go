package chunkstore

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

var (
	chunkFilesFlag = flag.Int("chunk-files", 10000, "chunk files of BenchmarkStartAfterCrash")
	coldFlag       = flag.Bool("cold", false, "drop the kernel's caches before each start; needs root")
)

// BenchmarkStartAfterCrash measures how long after Open the first read succeeds, the first
// write succeeds, and the inventory is complete. `make bench NAME=start` runs it at full size.
// Each chunk file takes one block of $TMPDIR.
func BenchmarkStartAfterCrash(b *testing.B) {
	count := *chunkFilesFlag
	dir, data := b.TempDir(), make([]byte, 100)
	sum := dfs.ChecksumOf(data)
	s := benchStore(b, dir)
	files := s.volumes()[0].files
	if err := s.Close(); err != nil {
		b.Fatal(err)
	}
	inParallel(b, 4, count, func(i int) error {
		footer := chunkfile.Footer{ID: dfs.ChunkID(i), Size: int64(len(data)), CRC32C: sum, Blocks: []dfs.Checksum{sum}}
		return os.WriteFile(files.Path(footer.ID), append(data, footer.Encode()...), 0o600)
	})
	var read, write, complete time.Duration
	starts := 0
	for b.Loop() {
		if err := os.Remove(files.InventoryPath()); err != nil && !disk.IsMissing(err) { // the worst case
			b.Fatal(err)
		}
		dropCaches(b)
		starts++
		began := time.Now()
		s, err := Open(Config{Dirs: []string{dir}, NodeID: "dn1", Reserve: 1})
		if err != nil {
			b.Fatal(err)
		}
		read += firstSuccess(b, began, func() error {
			c, err := s.OpenChunk(dfs.ChunkID(count))
			if err != nil {
				return err
			}
			_, err = c.ReadAt(make([]byte, len(data)), 0)
			return errors.Join(err, c.Close())
		})
		write += firstSuccess(b, began, func() error {
			_, err := s.Put(dfs.ChunkID(count+starts), data, sum)
			return err
		})
		complete += firstSuccess(b, began, func() error { return s.WaitLoaded(b.Context()) })
		if held := s.Totals().Count; held != int64(count+starts) {
			b.Fatalf("%d chunks are held, want %d", held, count+starts)
		}
		if err := s.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(read.Seconds()/float64(starts), "s/first_read")
	b.ReportMetric(write.Seconds()/float64(starts), "s/first_write")
	b.ReportMetric(complete.Seconds()/float64(starts), "s/inventory")
}

func dropCaches(b *testing.B) {
	if !*coldFlag {
		return
	}
	if out, err := exec.Command("sync").CombinedOutput(); err != nil {
		b.Fatalf("sync: %v: %s", err, out)
	}
	if err := os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0); err != nil {
		b.Fatal(err)
	}
}

// firstSuccess repeats try while it fails with Unavailable, and returns the time since began.
func firstSuccess(b *testing.B, began time.Time, try func() error) time.Duration {
	err := try()
	for ; dfs.CodeOf(err) == dfs.Unavailable; err = try() {
		time.Sleep(time.Millisecond)
	}
	if err != nil {
		b.Fatal(err)
	}
	return time.Since(began)
}
