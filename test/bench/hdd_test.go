//go:build linux

package bench

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/harddisk"
	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

// The figures here are the time for which the model of a hard disk is busy, not that of a clock.

const (
	fullDiskBytes = 20e12
	fullDiskFiles = fullDiskBytes / dfs.DefaultChunkSize
	diskWriters   = 10 // as many as 'aws s3 cp' has
)

var modelDiskStores = []system{
	ours(func(t *turn) {
		t.part("one server", useServerOnDisk)
		t.part("beside an SSD", placeSmallChunks)
		t.part("three servers", recoverOnDisk)
	}),
	peer("MinIO", func(t *turn) {
		hdd := harddisk.New(t)
		s3 := peers.MinIOOn(t, filepath.Join(hdd.Dir, "minio")).S3
		useDisk(t, hdd, putUnique(s3, noise(t.diskFile()), diskWriters, 0), get(s3, t.diskFile()))
	}),
	peer("MooseFS", func(t *turn) {
		t.need("mfsmaster")
		hdd := harddisk.New(t)
		dir, data := peers.MooseFSOn(t, hdd.Dir).Dir, noise(t.diskFile())
		name := func(i int) string { return filepath.Join(dir, strconv.Itoa(i)) }
		useDisk(t, hdd,
			func(_ context.Context, i int) error { return writeDurably(name(i), data, len(data)) },
			func(_ context.Context, i int) error { return readUncached(name(i)) })
	}),
}

// diskFile is the size of the files, in bytes.
func (t *turn) diskFile() int { return t.size("MIB", 64, 16) * mib }

func readUncached(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	if err = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err == nil {
		_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{f}, make([]byte, mib))
	}
	return errors.Join(err, f.Close())
}

// useDisk writes the files 1 to diskWriters, and reads each of them once.
func useDisk(t *turn, hdd *harddisk.Disk, write, read func(context.Context, int) error) {
	rate := func(clients, files int, do func(context.Context, int) error) float64 {
		hdd.UncacheFiles()
		counts := hdd.Measure(func() { t.together(clients, files, do) })
		bytes := files * t.diskFile()
		if moved := counts.ReadBytes + counts.WrittenBytes; moved < int64(bytes)*8/10 {
			t.Fatalf("only %d of %d bytes have passed the disk", moved, bytes)
		}
		return float64(bytes) / 1e6 / counts.Busy.Seconds()
	}
	t.record("model disk: ten writers, MB/s", rate(diskWriters, diskWriters, write))
	one := rate(1, diskWriters-8, func(ctx context.Context, i int) error { return read(ctx, 8+i) })
	eight := rate(8, 8, read)
	t.record("model disk: one reader, MB/s", one)
	t.record("model disk: eight readers, MB/s", eight, atLeast(60))
	t.record("eight readers over one", eight/one, atLeast(0.5))
}

func (t *turn) chunkFiles(dataDir string) int {
	files, err := filepath.Glob(filepath.Join(dataDir, "chunks", "*", "*"))
	t.must(err)
	return len(files)
}

// daysForAFullDisk scales the time for so many bytes.
func daysForAFullDisk(counts harddisk.Counts, bytes int) float64 {
	return counts.Busy.Hours() / 24 * fullDiskBytes / float64(bytes)
}

func useServerOnDisk(t *turn) {
	hdd := harddisk.New(t)
	dir := filepath.Join(hdd.Dir, "dfs")
	c := t.start(faults.Options{Servers: []faults.Server{{Flags: []string{"--data-dir", dir}}}})
	id := c.Servers()[0]
	s3, bytes := c.s3(id), diskWriters*t.diskFile()
	useDisk(t, hdd, putUnique(s3, noise(t.diskFile()), diskWriters, 0), get(s3, t.diskFile()))
	t.record("mean chunk of the ten writers, MiB", float64(bytes)/mib/float64(t.chunkFiles(dir)), atLeast(4))

	hdd.UncacheFiles()
	scrub := hdd.Measure(func() { t.run(c.dfs("admin", "scrub", "--wait", id)) })
	t.record("model disk: scrub 20 TB, days", daysForAFullDisk(scrub, bytes), lessIsBetter)
}

// placeSmallChunks has an SSD of an eightieth of the hard disk's size.
func placeSmallChunks(t *turn) {
	const files = 100
	dir := filepath.Join(harddisk.New(t).Dir, "dfs")
	ssd := faults.Disk{Kind: faults.Tmpfs, Size: harddisk.Size / 80}
	c := t.start(faults.Options{Servers: []faults.Server{{DataDisks: []faults.Disk{ssd}, Flags: []string{"--data-dir", dir}}}})
	id := c.Servers()[0]
	t.together(1, files, putUnique(c.s3(id), noise(384*kib), 1, 0))
	t.record("small chunks on the SSD, %", 100*float64(t.chunkFiles(c.Dirs(id)[0]))/files, atLeast(100))
}

func recoverOnDisk(t *turn) {
	hdd := harddisk.New(t)
	dir := filepath.Join(hdd.Dir, "dfs")
	c := t.start(faults.Options{Servers: []faults.Server{{}, {}, {Flags: []string{"--data-dir", dir}}}})
	id := c.Servers()[2]

	c.Stop(id)
	bytes := 4 * t.diskFile()
	local := filepath.Join(t.TempDir(), "file")
	t.must(os.WriteFile(local, noise(bytes), 0o600))
	t.run(c.dfs("put", "-q", local, "/file"))
	refill := hdd.Measure(func() {
		c.Start(id)
		c.WaitUntil("the disk is refilled", func() bool { return t.chunkFiles(dir) >= bytes/dfs.DefaultChunkSize })
	})
	t.record("model disk: refill 20 TB, days", daysForAFullDisk(refill, bytes), atMost(3))

	c.Stop(c.Servers()...) // without a leader, nobody deletes the planted chunks
	startOnDisk(t, c, id, hdd, dir)
}

func startOnDisk(t *turn, c *cluster, id string, hdd *harddisk.Disk, dir string) {
	load := func() {
		loads := func() int { return strings.Count(c.Log(id), "the data directory is open") }
		before := loads()
		c.Start(id)
		c.WaitUntil("the disk is loaded", func() bool { return loads() > before })
	}
	afterACrash := func() (seconds float64) {
		load()
		c.Stop(id) // every version has an inventory now
		load()
		c.Kill(id)
		hdd.Remount()
		counts := hdd.Measure(load)
		c.Kill(id)
		return counts.Busy.Seconds()
	}
	empty := afterACrash()

	// The files lie in a few of the 256 directories, so that those are large like the ones of a full disk.
	const directories = 8
	var ids []dfs.ChunkID
	for i := range dfs.ChunkID(t.size("CHUNKS", 20_000, 4000)) {
		ids = append(ids, 1<<40+i/directories<<8+i%directories)
	}
	hdd.PlantChunks(dir, ids)
	eachFile := (afterACrash() - empty) / float64(len(ids))
	t.record("model disk: load 20 TB after a crash, minutes", (empty+eachFile*fullDiskFiles)/60, atMost(10))
}
