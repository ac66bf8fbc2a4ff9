package client_test

import (
	"bytes"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The leader applies some commits whose responses never arrive, and falls silent. Every call goes on
// soon after the election, each change is applied once, and no DataNode becomes suspect.
func TestCallsGoOnSoonAfterTheLeaderHangs(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, _ := inproc.Run(t, 3, 3)
		config := cluster.ClientConfig()
		config.LongRunning = true // as a mount or gateway, which commits a small file with its first request
		c := inproc.NewClient(t, config)
		ctx, leader := t.Context(), string(inproc.LeaderID(t, c))
		inproc.Put(t, c, "/log", []byte("a"))
		store(t, c, "/warm", []byte("a"), client.UploadOptions{})

		hangs := make(chan struct{})
		beforeCommit := func() error { <-hangs; return nil }
		upload := func(name string, size int) error { // it fails if it is applied twice
			_, err := c.Upload(ctx, name, bytes.NewReader(randomBytes(size)), client.UploadOptions{Size: int64(size), Check: beforeCommit})
			return err
		}
		var callers sync.WaitGroup
		var hung time.Time
		for name, call := range map[string]func() error{
			"a small file":  func() error { return upload("/small", 100) },
			"another":       func() error { return upload("/another", 100) },
			"a larger file": func() error { return upload("/larger", 70_000) },
			"an append": func() error {
				_, err := c.Append(ctx, "/log", bytes.NewReader([]byte("b")), client.UploadOptions{Check: beforeCommit})
				return err
			},
			"a directory": func() error { <-hangs; return c.Mkdir(ctx, "/directory") },
			"a backup": func() error {
				<-hangs
				return admin.New(c).Backup(ctx, "", func(r io.Reader) error { _, err := io.Copy(io.Discard, r); return err })
			},
		} {
			callers.Go(func() {
				if err := call(); err != nil || time.Since(hung) > 5*time.Second {
					t.Errorf("%s took %s: %v", name, time.Since(hung), err)
				}
			})
		}
		time.Sleep(time.Second)
		cluster.CutOneWay(leader, "client")
		hung = time.Now()
		close(hangs)
		time.Sleep(100 * time.Millisecond)
		cluster.Cut(leader, memnet.Any)
		callers.Wait()
		inproc.Expect(t, c, "/log", []byte("ab"))

		for ; time.Since(hung) < 10*time.Second; time.Sleep(200 * time.Millisecond) {
			nodes, err := admin.New(c).Nodes(ctx)
			succeeds(t, err)
			for _, node := range nodes {
				if node.State != admin.StateUp {
					t.Fatalf("%s is %s", node.ID, node.State)
				}
			}
		}
	})
}
