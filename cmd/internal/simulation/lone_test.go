package simulation

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/testbed/virtual"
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
