//go:build linux

package bench

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// uncachedRelease is the last release whose mount reads files from 256 MiB on past the page cache.
const uncachedRelease, uncachedRevision = "0.8.0", "4bfdb86f"

var largeReaders = []system{
	ours(func(t *turn) { readLargeFile(t, times(1, uncachedRelease)) }),
	peer(uncachedRelease, func(t *turn) {
		t.binary = faults.Earlier(t, uncachedRevision)
		readLargeFile(t, aim{Check: true}) // the manual has no figures of earlier releases
	}),
}

// readLargeFile reads one file through a new mount for each way of reading.
func readLargeFile(t *turn, firstPass aim) {
	c := t.servers(3)
	size := t.size("LARGE_MIB", 512, 256) * mib
	t.writeNoise(filepath.Join(c.mount().dir, "large"), size)
	t.must(readThrough(filepath.Join(c.mount().dir, "large"))) // the servers' first read of a chunk costs more
	noAim := aim{Check: firstPass.Check}

	name := filepath.Join(c.mount().dir, "large")
	t.record("first pass, calls of 1 MiB, MiB/s", t.readRate(name, size, mib, 0), firstPass)
	t.record("second pass, calls of 1 MiB, MiB/s", t.readRate(name, size, mib, 0), noAim)
	name = filepath.Join(c.mount().dir, "large")
	t.record("first pass, calls of 32 KiB, MiB/s", t.readRate(name, size, 32*kib, 0), firstPass)
	name = filepath.Join(c.mount().dir, "large")
	t.record("`O_DIRECT`, calls of 1 MiB, MiB/s", t.readRate(name, size, mib, syscall.O_DIRECT), firstPass)
}

// readRate reads a file to its end in calls of one length, and returns MiB a second.
func (t *turn) readRate(name string, size, length, flags int) float64 {
	f, err := os.OpenFile(name, os.O_RDONLY|flags, 0)
	t.must(err)
	defer f.Close() // only read from
	buffer := make([]byte, length)
	calls := t.together(1, size/length, func(context.Context, int) error {
		_, err := io.ReadFull(f, buffer)
		return err
	})
	return calls * float64(length) / mib
}
