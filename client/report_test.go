package client_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/testbed/inproc"
	"github.com/dfs-go/dfs-go/internal/testbed/virtual"
)

// A node whose replica is not what it should be is told so, once for each chunk
// and download, and nobody else is.
func TestBadReplicasAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		bad      func(http.ResponseWriter, *http.Request) bool
		reported bool
	}{
		"corrupt":   {badReplicas["corrupt"], true},
		"short":     {badReplicas["short"], true},
		"long":      {badReplicas["long"], true},
		"endless":   {badReplicas["endless"], true},
		"missing":   {badReplicas["missing"], false}, // the node knows
		"damaged":   {badReplicas["damaged"], false}, // the node says so itself
		"busy":      {badReplicas["busy"], false},
		"stalled":   {badReplicas["stalled"], false},
		"hangs up":  {badReplicas["hangs up"], false},
		"cut short": {badReplicas["cut short"], false},
		"good":      {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				f := newFakeCluster(t, 3)
				data := randomBytes(6 * chunkSize)
				stored(t, f, data)
				f.nodes[0].setBefore(c.bad)
				inproc.Expect(t, f.client(func(config *client.Config) { config.Parallelism = 1 }), "/file", data)
				told := f.nodes[0].suspicions()
				if c.reported != (len(told) > 0) || len(slices.Compact(slices.Clone(told))) != len(told) {
					t.Errorf("dn1 was told of %v", told)
				}
				for _, n := range f.nodes[1:] {
					if told := n.suspicions(); len(told) > 0 {
						t.Errorf("%s was told of %v", n.id, told)
					}
				}
			})
		})
	}
}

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
