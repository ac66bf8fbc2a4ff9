package inproc_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// dataNodeMetric returns a counter without labels.
func dataNodeMetric(t *testing.T, cluster *inproc.Cluster, id dfs.NodeID, name string) int {
	t.Helper()
	metrics := visitor{}.expect(t, "", "GET", cluster.DataNode(id).URL()+"/metrics", "")
	match := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindStringSubmatch(metrics)
	if match == nil {
		t.Fatalf("%s has no %s", id, name)
	}
	value, err := strconv.ParseFloat(match[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return int(value)
}

func TestGatewaySendsAChunkWhileItArrives(t *testing.T) {
	const size, held, received = 6 << 20, 64 << 10, "dfs_datanode_received_bytes_total"
	broken := errors.New("the source is broken")
	for name, c := range map[string]struct {
		meanwhile func(*inproc.Cluster) error // while the last bytes are held back
		sent      int                         // to dn1 in all, at most
	}{
		"in time":           {func(*inproc.Cluster) error { return nil }, size},
		"the source stalls": {func(*inproc.Cluster) error { time.Sleep(time.Minute); return nil }, size + 2<<20},
		"the source fails":  {func(*inproc.Cluster) error { return broken }, size},
		"a DataNode stops":  {func(c *inproc.Cluster) error { return c.Crash("dn3") }, size + 2<<20},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				cluster, direct := inproc.Run(t, 1, 3)
				config := cluster.ClientConfig()
				config.Relayed = true
				gateway, data := inproc.NewClient(t, config), inproc.Content(size, 1)
				var failure error
				pause := onRead(func() error {
					time.Sleep(100 * time.Millisecond)
					synctest.Wait()
					for i := range 3 {
						id := dfs.NodeID(fmt.Sprint("dn", i+1))
						if lacks := size - dataNodeMetric(t, cluster, id, received); lacks >= 1<<20 {
							t.Errorf("%s lacks %d bytes", id, lacks)
						}
					}
					failure = c.meanwhile(cluster)
					return failure
				})
				source := io.MultiReader(bytes.NewReader(data[:size-held]), pause, bytes.NewReader(data[size-held:]))
				_, err := gateway.Upload(t.Context(), "/f", source, client.UploadOptions{Size: size, ChunkSize: 4 << 20})
				if !errors.Is(err, failure) {
					t.Fatalf("the upload gives %v; want %v", err, failure)
				}
				if sent := dataNodeMetric(t, cluster, "dn1", received); sent > c.sent {
					t.Errorf("dn1 has received %d bytes; want at most %d", sent, c.sent)
				}
				if failure == nil {
					inproc.Expect(t, direct, "/f", data)
				} else if _, err := direct.Stat(t.Context(), "/f"); !errors.Is(err, client.ErrNotFound) {
					t.Errorf("the file is there: %v", err)
				}
			})
		})
	}
}
