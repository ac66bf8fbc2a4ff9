package client_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const page = 4 << 10

// metered returns a further client of a cluster, whose bytes are counted.
func metered(t *testing.T, cluster *inproc.Cluster) (*client.Client, *memnet.Meter) {
	t.Helper()
	config := cluster.ClientConfig()
	meter := &memnet.Meter{Network: config.Network}
	config.Network = meter
	return inproc.NewClient(t, config), meter
}

func store(t *testing.T, c *client.Client, name string, data []byte, options client.UploadOptions) client.UploadResult {
	t.Helper()
	result, err := c.Upload(t.Context(), name, bytes.NewReader(data), options)
	succeeds(t, err)
	return result
}

func wantAt(t *testing.T, r io.ReaderAt, content []byte, offset, length int) {
	t.Helper()
	got := make([]byte, length)
	if _, err := r.ReadAt(got, int64(offset)); err != nil || !bytes.Equal(got, content[offset:offset+length]) {
		t.Fatalf("%d bytes at %d are wrong: %v", length, offset, err)
	}
}

// overwrite changes a page of a draft, and of the content that it should have.
func overwrite(t *testing.T, d *client.Draft, content []byte, offset int) {
	t.Helper()
	for i := range page {
		content[offset+i]++
	}
	_, err := d.WriteAt(content[offset:offset+page], int64(offset))
	succeeds(t, err)
}

func TestReadingAPageMovesAboutAPage(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, _ := inproc.Run(t, 1, 1)
		c, meter := metered(t, cluster)
		succeeds(t, c.Mkdir(t.Context(), "zstd"))
		_, err := c.SetPolicy(t.Context(), "zstd", client.PolicyChange{Set: map[string]string{client.SettingCompression: "zstd"}})
		succeeds(t, err)
		for name, content := range map[string][]byte{
			"large":   inproc.Content(5*block+100, 1),
			"packed":  inproc.Content(block, 2),
			"batched": inproc.Content(4*page, 3),
			"zstd/f":  fmt.Appendf(nil, "%x", inproc.Content(2*block, 4)),
		} {
			store(t, c, name, content, client.UploadOptions{Replication: new(1)})
			f, err := c.Open(t.Context(), name)
			succeeds(t, err)
			for _, offset := range []int{0, 1, min(block-7, len(content)/2), len(content) - page} {
				if moved := meter.During(func() { wantAt(t, f, content, offset, page) }); moved > 3*page {
					t.Errorf("a page at %d of %s moves %d bytes", offset, name, moved)
				}
			}
			succeeds(t, f.Close())
		}
	})
}

func TestAnEditedFileIsReadInOrderWithoutWaste(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, _ := inproc.Run(t, 1, 1)
		c, meter := metered(t, cluster)
		content := inproc.Content(2<<20, 1)
		store(t, c, "f", content, client.UploadOptions{Replication: new(1)})
		d := sharedDraft(t, c, "f", client.NewScratch(t.TempDir(), 1<<30, 1))
		for offset := page; offset < len(content); offset += 11 * page {
			overwrite(t, d, content, offset)
		}
		succeeds(t, d.Merge(client.Attributes{}))
		f, err := c.Open(t.Context(), "f")
		succeeds(t, err)
		defer f.Close()
		// The overwritten pages travel too, as gaps: that is one in eleven. A request for each extent would add 4 %.
		if moved := meter.During(func() { wantAt(t, f, content, 0, len(content)) }); moved > int64(len(content))*111/100 {
			t.Errorf("reading %d bytes moves %d", len(content), moved)
		}
	})
}

// withFlippedBit returns the client of a cluster in which the only replica of the file f is damaged.
func withFlippedBit(t *testing.T, at int64) *client.Client {
	t.Helper()
	_, c := inproc.Run(t, 1, 1)
	store(t, c, "f", inproc.Content(3*block, 1), client.UploadOptions{Replication: new(1)})
	layout, err := c.Layout(t.Context(), "f")
	succeeds(t, err)
	chunk, err := admin.New(c).LocateChunk(t.Context(), layout.Chunks[0].ID, admin.Current)
	succeeds(t, err)
	inproc.Flip(t, chunk.Replicas[0].File, chunk.Replicas[0].Offset+at)
	return c
}

func TestARangeFindsAFlippedBitInItsBlocks(t *testing.T) {
	const offset = block + 3*page
	for name, at := range map[string]int64{"before": block, "within": offset + 9, "after": 2*block - 1} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				c := withFlippedBit(t, at)
				n, err := c.ReadRange(t.Context(), "f", io.Discard, offset, page)
				if n > 0 || !errors.Is(err, client.ErrCorrupt) && !errors.Is(err, client.ErrUnavailable) {
					t.Errorf("%d bytes were read: %v", n, err)
				}
				succeeds(t, c.Delete(t.Context(), "f", client.DeleteOptions{Permanent: true}))
			})
		})
	}
}
