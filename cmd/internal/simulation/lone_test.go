package simulation

import (
	"bytes"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// One replica is enough for a commit on a lone server, but not for a file that wants three to share a chunk.
func TestALoneServerCopiesAFileThatHasOneReplica(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := New(t, Server{})
		b.WaitReady()
		c := b.Client()
		content := strings.Repeat("line\n", 1000)
		_, err := c.Upload(t.Context(), "/once", strings.NewReader(content), client.UploadOptions{Replication: new(1)})
		b.must(err)
		source, err := c.Open(t.Context(), "/once")
		b.must(err)
		defer source.Close()
		_, err = c.Compose(t.Context(), "/thrice", []client.Part{{File: source, Length: source.Size()}}, client.UploadOptions{})
		b.must(err)
		if got, err := b.Dfs("cat", "/thrice"); err != nil || got != content {
			t.Errorf("the copy has %d bytes, %v; want %d", len(got), err, len(content))
		}
	})
}

// A stream asks for chunks in growing batches, of which the last does not fit.
func TestAStreamOfUnknownLengthCanUseTheFreeSpace(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := New(t, Server{Disks: []int64{reserve + 50<<20}})
		b.WaitReady()
		c := b.Client()
		var free int64
		virtual.Eventually(t, "the status has the free space", func() bool {
			status, err := admin.New(c).Status(t.Context())
			free = status.Capacity.UsableFree
			return err == nil && free > 0
		})
		size := free * 9 / 10
		stream := bytes.NewReader(make([]byte, size))
		result, err := c.Upload(t.Context(), "/stream", stream, client.UploadOptions{Size: -1, ChunkSize: 1 << 20})
		if err != nil || size < 8<<20 || result.Size != size {
			t.Errorf("%d of %d bytes are stored, with %d free: %v", result.Size, size, free, err)
		}
	})
}
