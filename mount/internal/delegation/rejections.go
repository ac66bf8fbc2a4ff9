//go:build linux

package delegation

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

const (
	// defaultSpaceWait is how long the cluster may reject a queue temporarily before the calls that wait for the queue
	// fail. The queue itself is kept.
	defaultSpaceWait = 30 * time.Second
	longestPause     = 5 * time.Second // between two tries
)

// temporary tells whether a rejection ends when somebody frees space, or signs in again.
func temporary(err error) bool {
	code := client.CodeOf(err)
	return code == client.ErrNoSpace || code == client.ErrUnauthenticated
}

// rejections tracks the temporary rejections of a delegation's queue and late closes. The changes are kept and
// retried, but once the rejections have gone on for Config.SpaceWait, the calls that wait for the changes fail.
// Delegator.mu guards it.
type rejections struct {
	since   time.Time     // zero before the first
	latest  error         // the rejection that last closed lasting
	lasting chan struct{} // closed and replaced at each rejection, once Config.SpaceWait has passed since the first
}

// recordRejection notes a temporary rejection, retires the delegation, and returns how long to wait before the next
// try. The caller holds mu.
func (d *Delegator) recordRejection(g *delegation, err error) time.Duration {
	d.retire(g) // nothing more is queued
	r := &g.rejections
	if r.since.IsZero() {
		r.since = time.Now()
		d.config.Log.Warn("the cluster refuses changes that were queued under a delegation; they are kept and sent again", "path", g.top, "error", err)
	}
	lasted := time.Since(r.since)
	if lasted >= d.config.SpaceWait {
		r.latest = err
		close(r.lasting)
		r.lasting = make(chan struct{})
	}
	return min(max(renewalPause, lasted/4), longestPause)
}

// waitFor waits until the channel event is closed. It fails when ctx ends, or with the cluster's latest rejection
// when lasting is closed. The caller has read lasting from g.rejections, and does not hold mu.
func (d *Delegator) waitFor(ctx context.Context, g *delegation, event, lasting <-chan struct{}) error {
	select {
	case <-event:
	case <-lasting:
	case <-ctx.Done():
		return ctx.Err()
	}
	if !isClosed(lasting) {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return g.rejections.latest
}
