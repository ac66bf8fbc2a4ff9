package client_test

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// However often a chunk is tried, each node hears of it once a download.
func TestReportedOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 2)
		data := randomBytes(chunkSize)
		stored(t, f, data)
		c := f.client()
		for downloads := 1; downloads <= 2; downloads++ {
			for _, n := range f.nodes {
				var tries atomic.Int32
				n.setBefore(func(w http.ResponseWriter, r *http.Request) bool {
					return tries.Add(1) > 3 || badReplicas["corrupt"](w, r)
				})
			}
			inproc.Expect(t, c, "/file", data)
			for _, n := range f.nodes {
				if told := n.suspicions(); len(told) != downloads {
					t.Errorf("after %d downloads %s was told of %v", downloads, n.id, told)
				}
			}
		}
	})
}

// A node that does not take the report holds nobody up for long, and is no
// reason to fail.
func TestReportThatIsNotTaken(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 2)
		data := randomBytes(20 * chunkSize)
		stored(t, f, data)
		f.nodes[0].setBefore(badReplicas["corrupt"])
		f.nodes[0].deaf = true
		c, began := f.client(), time.Now()
		inproc.Expect(t, c, "/file", data)
		if took := time.Since(began); len(f.nodes[0].suspicions()) == 0 || took > 2*time.Second {
			t.Errorf("the download took %s, and reported %v", took, f.nodes[0].suspicions())
		}
		ctx, cancel := context.WithCancel(t.Context())
		_, err := c.Download(ctx, "/file", cancelling{cancel}, client.DownloadOptions{})
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// cancelling ends the download that writes to it.
type cancelling struct{ cancel context.CancelFunc }

func (c cancelling) Write(p []byte) (int, error) {
	c.cancel()
	return len(p), nil
}
