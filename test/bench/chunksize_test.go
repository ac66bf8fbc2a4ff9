//go:build linux

package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
)

// chunkSizes are the default of the setting chunk-size, and the value that the status advises.
var chunkSizes = []system{
	{name: "4 MiB", measure: func(t *turn) { weighChunkSize(t, "4MiB") }},
	{name: "16 MiB", measure: func(t *turn) { weighChunkSize(t, "16MiB") }},
}

func weighChunkSize(t *turn, setting string) {
	const uploaders = 8
	c := t.servers(4)
	t.run(c.dfs("admin", "config", "set", "chunk-size", setting))
	gateway := c.follower()
	s3, objects := c.s3(gateway), t.size("LARGE_OBJECTS", 8, 4)
	t.record("PUT 64 MiB, 8 clients, MiB/s", largeSize/mib*t.together(uploaders, objects, putUnique(s3, noise(largeSize), uploaders, 0)))
	t.record("peak memory of that server, MiB", t.memoryMiB("VmHWM", c.PID(gateway)), lessIsBetter)
	t.record("chunks of an object, on average", meanChunks(c, objects), lessIsBetter)
	t.record(largeGets, largeSize/mib*t.together(largeClients, objects, get(s3, largeSize)))
	getRange := func(ctx context.Context, _ int) error {
		offset := rand.IntN(largeSize - pageSize)
		a := s3.Do(ctx, "GET", fmt.Sprint("/box/", 1+rand.IntN(objects)), nil, "Range", fmt.Sprintf("bytes=%d-%d", offset, offset+pageSize-1))
		if a.Status != http.StatusPartialContent || len(a.Body) != pageSize {
			return fmt.Errorf("not %d bytes: %s", pageSize, a)
		}
		return nil
	}
	t.record("GET of 4 KiB at random, 16 clients, per second", t.forAWhile(smallClients, getRange))
	t.record("KiB moved by such a GET", t.kibMoved(func() error { return getRange(t.Context(), 0) }), lessIsBetter)

	editImage(t, c)

	stored := t.size("REPAIR_SIZE", 256*mib, 128*mib)
	repair := c.benchWithFaults("recover", "--node", "s4", "--count", fmt.Sprint(stored/largeSize), "--size", fmt.Sprint(largeSize))["recover"]
	t.record("repair after losing one server of four, MiB/s", repair.mibRate())
}

func meanChunks(c *cluster, objects int) float64 {
	operator, chunks := c.Client(), 0
	for i := range objects {
		entry, err := operator.Stat(c.t.Context(), fmt.Sprint("/s3/box/", 1+i))
		c.t.must(err)
		chunks += entry.Chunks
	}
	return float64(chunks) / float64(objects)
}

// editImage overwrites pages of a large file on a mount.
func editImage(t *turn, c *cluster) {
	m := c.mount()
	im := newImage(t, filepath.Join(m.dir, "image"), 2*largeSize)
	defer im.close(t) // the mount ends before the test's cleanup
	t.record("peak memory of a mount that writes one file, MiB", t.memoryMiB("VmHWM", m.pid()), lessIsBetter)
	t.record("4 KiB reads at random on it, per second", t.forAWhile(1, im.read))
	edits, before := t.size("OVERWRITES", 1500, 200), t.loopbackBytes()
	t.record("synced 4 KiB overwrites at random, per second", t.together(1, edits, func(context.Context, int) error {
		if err := im.somewhere(im.file.WriteAt); err != nil {
			return err
		}
		return im.file.Sync()
	}))
	t.record("KiB moved by each, with the compaction meanwhile", (t.loopbackBytes()-before)/kib/float64(edits), lessIsBetter)
}
