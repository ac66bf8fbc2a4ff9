//go:build linux

package bench

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

const (
	probeObjects, probeClients = 200, 4
	backgroundFiles            = 16
)

// readBesideMaintenance measures what a scrub and a repair do to the latency of small GETs. The repair
// gives each chunk its third replica, as after the loss of a server.
func readBesideMaintenance(t *turn) {
	c := t.servers(4)
	s3, native := c.s3(c.follower()), c.Client()
	operator := admin.New(native)
	t.together(smallClients, probeObjects, put(s3, noise(smallSize)))
	data := noise(t.size("SIZE", gib, 64*mib) / backgroundFiles)
	t.together(2, backgroundFiles, func(ctx context.Context, i int) error {
		_, err := native.Upload(ctx, fmt.Sprint("/large/", i), bytes.NewReader(data), client.UploadOptions{Size: int64(len(data)), Replication: new(2)})
		return err
	})

	idle := t.slowGet(s3, func(context.Context) error { time.Sleep(t.duration()); return nil })
	t.record("GET 4 KiB, 4 clients, 99th percentile, ms", idle, lessIsBetter)
	scrubbing := t.slowGet(s3, func(ctx context.Context) error {
		scrub, err := operator.ScrubNodes(ctx)
		if err == nil {
			_, err = scrub.Wait(ctx, func(admin.ScrubReport) {})
		}
		return err
	})
	t.record("during a scrub, over idle", scrubbing/idle, atMost(3))

	t.together(1, backgroundFiles, func(ctx context.Context, i int) error { return native.SetReplication(ctx, fmt.Sprint("/large/", i), 3) })
	lacking := func(ctx context.Context) (int64, error) {
		report, err := operator.Fsck(ctx)
		return report.UnderReplicated, err
	}
	repairing := t.slowGet(s3, func(ctx context.Context) error {
		for end := time.Now().Add(12 * t.duration()); time.Now().Before(end); time.Sleep(time.Second / 2) {
			if chunks, err := lacking(ctx); err != nil || chunks == 0 {
				return err
			}
		}
		return nil // a paced repair may go on
	})
	t.record("during a repair, over idle", repairing/idle, atMost(3))
}

// slowGet returns the 99th percentile of small GETs, in milliseconds, for as long as work takes.
func (t *turn) slowGet(s3 *gateways.S3, work func(context.Context) error) float64 {
	var failure error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		failure = work(t.Context())
	}()
	working := func(i int) bool {
		select {
		case <-ended:
			return i <= 100 // enough for the percentile
		default:
			return true
		}
	}
	var mu sync.Mutex
	var times []time.Duration
	t.repeat(probeClients, working, func(ctx context.Context, i int) error {
		began := time.Now()
		err := get(s3, smallSize)(ctx, 1+i%probeObjects)
		took := time.Since(began)
		mu.Lock()
		defer mu.Unlock()
		times = append(times, took)
		return err
	})
	t.must(failure)
	slices.Sort(times)
	return float64(times[len(times)*99/100]) / float64(time.Millisecond)
}
