package inproc_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// A work leaves data at the path, and calls pause on its way.
type work func(ctx context.Context, c *client.Client, path string, data []byte, pause func()) error

func pausesBeforeCommit(ctx context.Context, c *client.Client, path string, data []byte, pause func()) error {
	_, err := c.Upload(ctx, path, bytes.NewReader(data), client.UploadOptions{Size: int64(len(data)), Check: func() error { pause(); return nil }})
	return err
}

func pausesBetweenChunks(ctx context.Context, c *client.Client, path string, data []byte, pause func()) error {
	_, err := c.Upload(ctx, path, pausing(data, pause), client.UploadOptions{Size: int64(len(data)), ChunkSize: dfs.BlockSize})
	return err
}

func pausesBeforeReading(ctx context.Context, c *client.Client, path string, data []byte, pause func()) error {
	if err := pausesBeforeCommit(ctx, c, path, data, func() {}); err != nil {
		return err
	}
	file, err := c.Open(ctx, path)
	if err != nil {
		return err
	}
	pause()
	_, err = io.Copy(io.Discard, file)
	return errors.Join(err, file.Close())
}

// Access tokens and claims end with the secret that made them. Whoever holds one at that moment
// gets another, and the caller sees no error.
func TestWorkOutlivesItsSecret(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2)
		key := inproc.NewKey(t, c, "alice", "write:/")
		virtual.Eventually(t, "small files get chunks from a pool", func() bool {
			response := visitor{bearer: key}.expect(t, "", "POST", cluster.URLs()[0]+"/files", `{"path":"/probe","num_chunks":1,"single":true}`)
			return decoded[protocol.Allocation](t, response).Pool != 0
		})
		works := map[string]struct {
			do   work
			data []byte
		}{
			"/small-before-put":     {pausesBeforeCommit, inproc.Content(100, 1)},
			"/large-before-commit":  {pausesBeforeCommit, inproc.Content(3*dfs.BlockSize, 2)},
			"/large-between-chunks": {pausesBetweenChunks, inproc.Content(16*dfs.BlockSize, 3)},
			"/small-open":           {pausesBeforeReading, inproc.Content(100, 4)},
			"/large-open":           {pausesBeforeReading, inproc.Content(3*dfs.BlockSize, 5)},
		}
		var paused, ended sync.WaitGroup
		defer ended.Wait()
		rotating, rotated := context.WithCancel(t.Context())
		defer rotated()
		paused.Add(len(works))
		for path, w := range works {
			alice, arrive := inproc.ClientWith(t, cluster, key), sync.OnceFunc(paused.Done)
			ended.Go(func() {
				defer arrive()
				if err := w.do(t.Context(), alice, path, w.data, func() { arrive(); <-rotating.Done() }); err != nil {
					t.Errorf("%s: %v", path, err)
				}
			})
		}
		paused.Wait()
		rotate(t, cluster, "nn1")
		rotated()
		ended.Wait()
		for path, w := range works {
			inproc.Expect(t, inproc.ClientWith(t, cluster, key), path, w.data)
		}
	})
}

// rotate replaces the secret of a cluster, and drops the old one.
func rotate(t *testing.T, cluster *inproc.Cluster, nameNodes ...dfs.NodeID) {
	t.Helper()
	must(t, cluster.SetSecrets(inproc.SecretOf(t, cluster), credential.NewSecret()))
	for _, id := range nameNodes {
		must(t, cluster.NameNode(id).ReloadSecrets())
	}
	operator := admin.New(inproc.ClientWith(t, cluster, cluster.Credential()))
	if _, err := operator.UseSecret(t.Context(), "2"); err != nil {
		t.Fatal(err)
	}
	if _, err := operator.DropSecret(t.Context(), "1"); err != nil {
		t.Fatal(err)
	}
}

func TestSeparateDaemonsAreRotatedByHand(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 1)
		_, err := admin.New(c).RotateSecret(t.Context(), admin.RotateOptions{})
		if dfs.CodeOf(err) != dfs.Conflict || !strings.Contains(err.Error(), "separate daemons") {
			t.Errorf("the rotation gives: %v", err)
		}
		// This route sends new secrets, so not even an admin's key may use it.
		boss := visitor{bearer: inproc.NewKey(t, c, "boss", "admin")}
		boss.expect(t, dfs.Forbidden, "POST", cluster.URLs()[0]+"/cluster/secret/sync", `{"id":"dn1"}`)
	})
}
