package client_test

import (
	"bytes"
	"crypto/rand"
	"io"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// interlude is an empty reader that runs a function.
type interlude func()

func (i interlude) Read([]byte) (int, error) {
	i()
	return 0, io.EOF
}

// Disabling any key ends the chunk access tokens of all clients.
func TestExpiredTokensCostAnUploadNoReplicas(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, operator := inproc.Run(t, 1, 5)
		user := inproc.ClientWith(t, cluster, inproc.NewKey(t, operator, "user", "write:/"))
		inproc.NewKey(t, operator, "other", "write:/")
		const chunk = 200 << 10
		content := make([]byte, 40*chunk)
		rand.Read(content)
		var disabled time.Time
		source := io.MultiReader(bytes.NewReader(content[:5*chunk]), interlude(func() {
			if _, err := admin.New(operator).DisableKey(t.Context(), "other", true); err != nil {
				t.Error(err)
			}
			disabled = time.Now()
		}), bytes.NewReader(content[5*chunk:]))
		options := client.UploadOptions{Size: int64(len(content)), ChunkSize: chunk, Replication: new(3), Buffers: 1}
		result, err := user.Upload(t.Context(), "/f", source, options)
		succeeds(t, err)
		if took := time.Since(disabled); result.UnderReplicated > 0 || took > 2*time.Second {
			t.Errorf("%d of %d chunks lack a replica, after %v", result.UnderReplicated, result.Chunks, took)
		}
		var stored bytes.Buffer
		if _, err := user.Download(t.Context(), "/f", &stored, client.DownloadOptions{}); err != nil || !bytes.Equal(stored.Bytes(), content) {
			t.Errorf("the %d stored bytes differ: %v", stored.Len(), err)
		}
	})
}
