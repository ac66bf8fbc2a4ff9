package inproc_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestClientsGoAroundAStalledDataNode writes and reads while one of three DataNodes stalls, which
// the leader does not suspect yet. No call waits for a timeout, and the third replica comes later.
func TestClientsGoAroundAStalledDataNode(t *testing.T) {
	for name, stall := range map[string]func(*inproc.Cluster){
		"silent":    func(cluster *inproc.Cluster) { cluster.Cut("dn2", memnet.Any) },
		"hung disk": func(cluster *inproc.Cluster) { cluster.SlowDisk("dn2", 20*time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				cluster, c := inproc.Run(t, 1, 3)
				// Sent to all at once; through a pipeline and packed; in four pipelines, in random orders.
				for _, size := range []int{4 << 10, 40 << 10, 4 << 20} {
					goAround(t, cluster, c, inproc.Content(size, 1), stall)
				}
				inproc.CheckAllReadable(t, c)
			})
		})
	}
}

func goAround(t *testing.T, cluster *inproc.Cluster, c *client.Client, data []byte, stall func(*inproc.Cluster)) {
	const beforeAnyTimeout = 4500 * time.Millisecond // the leader waits 5 s, a pipeline 6 s, a client 10 s
	options := client.UploadOptions{Size: int64(len(data)), ChunkSize: 1 << 20, Overwrite: true}
	virtual.Eventually(t, "all DataNodes take chunks", func() bool {
		result, err := c.Upload(t.Context(), "/before", bytes.NewReader(data), options)
		return err == nil && result.UnderReplicated == 0
	})
	stall(cluster)
	first := inproc.NewClient(t, cluster.ClientConfig())
	second := inproc.NewClient(t, cluster.ClientConfig()) // knows only what the leader tells it
	for i, c := range []*client.Client{first, first, second} {
		path := fmt.Sprintf("/around/%d-%d", len(data), i)
		began := time.Now()
		if _, err := c.Upload(t.Context(), path, bytes.NewReader(data), options); err != nil {
			t.Fatal(err)
		}
		written := time.Now()
		inproc.Expect(t, c, "/before", data)
		if write, read := written.Sub(began), time.Since(written); max(write, read) > beforeAnyTimeout {
			t.Errorf("%s was written in %s, and the read took %s", path, write, read)
		}
	}
	cluster.Heal()
	cluster.SlowDisk("dn2", 0)
	waitFsck(t, c, "every chunk has three replicas", healthy)
}
