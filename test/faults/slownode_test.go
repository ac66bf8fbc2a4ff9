//go:build linux

package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

// TestFrozenDataNode stops the process of a DataNode that the leader does not suspect.
func TestFrozenDataNode(t *testing.T) {
	h := newHealing(t, 3, neverSuspect)
	h.goAround(func() { h.b.Pause("dn2") }, func() { h.b.Continue("dn2") })
}

// TestDataNodeWithHungDisk lets the only disk of a DataNode hang, while its process responds.
func TestDataNodeWithHungDisk(t *testing.T) {
	h := newHealing(t, 3, func(o *faults.Options) {
		neverSuspect(o)
		o.DataNodeDisk = faults.Disk{Kind: faults.Ext4, Size: 256 << 20}
		o.DataNodeFlags = append(o.DataNodeFlags, "-reserve", "4MiB")
	})
	h.goAround(func() { h.b.Freeze("dn2") }, func() { h.b.Thaw("dn2") })
}

func neverSuspect(o *faults.Options) {
	o.NameNodeFlags = append(o.NameNodeFlags, "-suspect-after", "5m", "-down-after", "10m")
}

// goAround writes and reads files of every kind while one of three DataNodes stalls. Each must
// be done before a timeout could have ended the wait, and gets its third replica afterwards.
func (h *healing) goAround(stall, resume func()) {
	const beforeAnyTimeout = 4500 * time.Millisecond // the leader waits 5 s, a pipeline 6 s, a client 10 s
	timed := func(what string, do func(context.Context) error) {
		h.t.Helper()
		ctx, cancel := context.WithTimeout(h.t.Context(), beforeAnyTimeout)
		defer cancel()
		began := time.Now()
		if err := do(ctx); err != nil {
			h.t.Errorf("%s: %v", what, err)
		}
		h.t.Logf("%s: %s", what, time.Since(began).Round(time.Millisecond))
	}
	// Sent to all at once; through a pipeline and packed; in four pipelines, in random orders.
	for _, size := range []int{4 << 10, 40 << 10, 4 << 20} {
		data := randomData(h.random, size)
		options := client.UploadOptions{Size: int64(size), ChunkSize: 1 << 20, Overwrite: true}
		h.b.WaitUntil("all DataNodes take chunks", func() bool {
			result, err := h.c.Upload(h.t.Context(), "/before", bytes.NewReader(data), options)
			return err == nil && result.UnderReplicated == 0
		})
		stall()
		c := h.b.Client()
		for i := range 3 {
			if i == 2 {
				c = h.b.Client() // as another process, which knows only what the leader tells it
			}
			path := fmt.Sprintf("/around/%d-%d", size, i)
			h.want[path], h.paths = contentOf(data), append(h.paths, path)
			timed("write "+path, func(ctx context.Context) error {
				_, err := c.Upload(ctx, path, bytes.NewReader(data), options)
				return err
			})
			timed("read what it holds", func(ctx context.Context) error {
				var got bytes.Buffer
				if _, err := c.Download(ctx, "/before", &got, client.DownloadOptions{}); err != nil || bytes.Equal(got.Bytes(), data) {
					return err
				}
				return errors.New("it is not what was written")
			})
		}
		resume()
	}
	h.t.Logf("repaired after %s", h.waitFsck("every chunk has three replicas", func(r admin.Report) bool { return r.UnderReplicated == 0 }))
	h.readAll()
}
