//go:build linux

package bench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
)

// Costs in a large file are compared with those in one of this size.
const referenceSize = 64 * mib

// writeNoise makes a file of so many bytes, and syncs it.
func (t *turn) writeNoise(name string, size int) {
	f, err := os.Create(name)
	t.must(err)
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, io.LimitReader(rand.NewChaCha8([32]byte{byte(size / mib)}), int64(size)), make([]byte, mib))
	t.must(err, f.Sync(), f.Close())
}

// loopbackBytes returns what all processes have sent each other so far.
func (t *turn) loopbackBytes() float64 {
	table, err := os.ReadFile("/proc/net/dev")
	t.must(err)
	return field(strings.ReplaceAll(string(table), " lo:", "\nlo:"), "lo:")
}

// kibMoved returns the median of what an operation sends over loopback, between all processes.
func (t *turn) kibMoved(do func() error) float64 {
	costs := make([]float64, 21)
	for i := range costs {
		before := t.loopbackBytes()
		t.must(do())
		costs[i] = (t.loopbackBytes() - before) / kib
	}
	return median(costs)
}

// readRanges copies a large object with the AWS CLI, and reads parts of it as a reader of Parquet does.
func readRanges(t *turn, s store) {
	c := s.S3
	t.need("aws")
	size, dir := t.size("LARGE_MIB", 10<<10, 256)*mib, t.TempDir()
	copyWithCLI := func(from, to string) (seconds float64) {
		cmd := t.command("aws", "--endpoint-url", c.URL, "s3", "cp", "--only-show-errors", from, to)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID="+c.Name, "AWS_SECRET_ACCESS_KEY="+c.Key, "AWS_DEFAULT_REGION=us-east-1",
			"AWS_CONFIG_FILE="+os.DevNull, "AWS_EC2_METADATA_DISABLED=true")
		return t.run(cmd).seconds
	}
	getRange := func(ctx context.Context, key string, size, length int) error {
		offset, want := rand.IntN(size-length), make([]byte, length)
		local, err := os.Open(filepath.Join(dir, key))
		if err != nil {
			return err
		}
		defer local.Close()
		if _, err := local.ReadAt(want, int64(offset)); err != nil {
			return err
		}
		if a := c.Do(ctx, "GET", "/box/"+key, nil, "Range", fmt.Sprintf("bytes=%d-%d", offset, offset+length-1)); !bytes.Equal(a.Body, want) {
			return fmt.Errorf("%d bytes at %d of %s are wrong: %s", length, offset, key, a)
		}
		return nil
	}
	t.writeNoise(filepath.Join(dir, "reference"), referenceSize)
	t.writeNoise(filepath.Join(dir, "large"), size)
	copyWithCLI("reference", "s3://box/reference")
	t.record("size of the object, MiB", float64(size/mib), aim{Check: true})
	t.record("`aws s3 cp` up, MiB/s", float64(size/mib)/copyWithCLI("large", "s3://box/large"), timesPeer(1.2))
	t.record("`aws s3 cp` down, MiB/s", float64(size/mib)/copyWithCLI("s3://box/large", "copy"), timesPeer(1.2))
	t.shell(dir, "cmp large copy; rm copy")
	t.record("GET of 64 KiB at random, 16 clients, per second", t.forAWhile(smallClients, func(ctx context.Context, _ int) error {
		return getRange(ctx, "large", size, 64*kib)
	}), timesPeer(1.5))
	reference := t.kibMoved(func() error { return getRange(t.Context(), "reference", referenceSize, kib) })
	large := t.kibMoved(func() error { return getRange(t.Context(), "large", size, kib) })
	t.record("KiB moved by a GET of 1 KiB", large, lessIsBetter)
	t.record("the same, over that in an object of 64 MiB", large/reference, checkAtMost(2))
}
