//go:build linux

package bench

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// addStreams moves files over links with delay, more and more at once. Then it reads a large file twice.
func addStreams(t *turn) {
	c := t.servers(3)
	s3 := c.s3(c.follower())
	dir := filepath.Join(c.mount().dir, "s3/box")
	data := noise(t.size("MIB", 16, 8) * mib)
	undo := faults.DelayLoopback(t, t.roundTrip()/2)
	first := 0
	for _, streams := range []int{1, 4, 16} {
		t.column = fmt.Sprint(streams, " at once")
		files := max(streams, 4)
		measure := func(row string, do func(context.Context, int) error) {
			busyBefore, allBefore := t.machineTime()
			rate := t.together(streams, files, func(ctx context.Context, i int) error { return do(ctx, first+i) })
			busy, all := t.machineTime()
			t.record(row+", MiB/s", rate*float64(len(data))/mib)
			t.record(row+": processors busy, %", 100*(busy-busyBefore)/(all-allBefore))
		}
		measure("PUT", put(s3, data))
		measure("GET", get(s3, len(data)))
		measure("write on a mount", func(_ context.Context, i int) error {
			return writeDurably(filepath.Join(dir, fmt.Sprint("written", i)), data, len(data))
		})
		measure("read on a mount", func(_ context.Context, i int) error { return readThrough(filepath.Join(dir, strconv.Itoa(i))) })
		first += files
	}
	undo()

	t.column = "1 at once"
	large, size := filepath.Join(dir, "large"), t.size("LARGE_MIB", 2048, 300)*mib
	t.writeNoise(large, size)
	t.must(readThrough(large))
	before := t.loopbackBytes()
	t.must(readThrough(large))
	t.record("a second read of "+byteSize(size)+": bytes on the link, %", 100*(t.loopbackBytes()-before)/float64(size), atMost(1))
}

func readThrough(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close() // only read from
	_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{f}, make([]byte, mib))
	return err
}

// machineTime returns the ticks of all processors so far. Waiting for a disk is not busy.
func (t *turn) machineTime() (busy, all float64) {
	const idle, waiting, guest = 3, 4, 8 // columns; those of guests are in others already
	stat, err := os.ReadFile("/proc/stat")
	t.must(err)
	for column, text := range strings.Fields(string(stat))[1 : 1+guest] {
		ticks, err := strconv.ParseFloat(text, 64)
		t.must(err)
		all += ticks
		if column != idle && column != waiting {
			busy += ticks
		}
	}
	return busy, all
}
