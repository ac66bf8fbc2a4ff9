//go:build linux

package delegation

import (
	"context"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

const (
	maxLateCloses  = 128     // files whose commit Config.Writeback does not wait for
	maxLateSize    = 1 << 20 // bytes of each
	closeGroupSize = 32      // late closes whose commits begin together; see closeGroup
	// minWindow is how many bytes of late closes may be pending if the mount has stored nothing lately. On a link of
	// 1 Mbit/s, more would delay the renewals until the leader takes the mount for unresponsive.
	minWindow = 128 << 10
)

// LateClose is the background commit of a file whose close(2) has already returned (Config.Writeback). The mount
// holds the file's lock from the start, so the next user of the file waits for the commit. The commit names its
// delegation: after a revocation other clients may have written to the file, and the cluster then rejects the commit.
type LateClose struct {
	d      *Delegator
	held   *delegation // the write delegation under which the file was closed
	size   int64       // bytes that it takes of the window
	group  *closeGroup
	done   chan struct{}
	failed bool // set before done is closed
}

// window limits the pending bytes of late closes to what the cluster has recently stored in one second. A recall must
// wait for those bytes, so this keeps it short on a slow link too. One file always fits. Delegator.mu guards it.
type window struct {
	pending                int64     // bytes of the late closes that have not ended
	thisSecond, lastSecond int64     // bytes that were stored in the current second, and in the second before it
	since                  time.Time // when the current second began
}

// advance starts a new second if the current one is over. After two seconds, nothing counts as stored lately.
func (w *window) advance() {
	switch age := time.Since(w.since); {
	case age >= 2*time.Second:
		w.lastSecond, w.thisSecond = 0, 0
		w.since = time.Now()
	case age >= time.Second:
		w.lastSecond, w.thisSecond = w.thisSecond, 0
		w.since = w.since.Add(time.Second)
	}
}

// admit adds size to the pending bytes if it fits, and tells whether it did. The caller must then call release.
func (w *window) admit(size int64) bool {
	w.advance()
	if w.pending > 0 && w.pending+size > max(minWindow, w.thisSecond, w.lastSecond) {
		return false
	}
	w.pending += size
	return true
}

func (w *window) release(size int64) {
	w.advance()
	w.pending -= size
	w.thisSecond += size
}

// closeGroup is a set of late closes whose commits begin together, so that they share batches and log entries. The
// commits begin when the group is full, after Config.QueueDelay, or when somebody waits for one of them.
type closeGroup struct {
	size    int // guarded by Delegator.mu
	once    sync.Once
	started chan struct{}
}

// start lets the group's commits begin. It may be called repeatedly, and on nil.
func (c *closeGroup) start() {
	if c != nil {
		c.once.Do(func() { close(c.started) })
	}
}

// BeginClose registers a late close, and keeps the delegation until LateClose.End. It returns nil if the close must
// wait for its commit. The size is that of the file's content, and changed is the ctime that programs have seen.
func (d *Delegator) BeginClose(at dfs.Ref, size int64, changed time.Time) *LateClose {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := d.writer()
	if !d.usable(g) || g.Quota { // under a quota the commit may be rejected, and close(2) must report that
		return nil
	}
	if size > maxLateSize || len(g.closing) >= maxLateCloses || len(g.operations) >= maxQueued {
		return nil
	}
	info, cached, _ := g.find(at)
	renaming := d.changing[at.Dir] > 0 // a rename in flight could overtake the setattr that is queued below
	if !cached || renaming || !d.window.admit(size) {
		return nil
	}
	// The commit keeps the ctime that the cluster has. So queue an empty setattr, which stores the ctime of the writes.
	if changed.After(info.CTime) {
		g.operations = append(g.operations, inodes.Operation{Kind: inodes.OperationSetattr, At: at, Time: changed})
		d.schedule(g)
	}
	if g.group == nil || isClosed(g.group.started) {
		g.group = &closeGroup{started: make(chan struct{})}
		time.AfterFunc(d.config.QueueDelay, g.group.start)
	}
	g.group.size++
	if g.group.size == closeGroupSize {
		g.kick() // store the queued creates while the content is uploaded
		g.group.start()
	}
	late := &LateClose{d: d, held: g, size: size, group: g.group, done: make(chan struct{})}
	g.closing[late] = true
	g.users.Add(1)
	return late
}

// Token returns the token of the delegation, which fences the commit.
func (c *LateClose) Token() uint64 { return c.held.Token }

// Started is closed when the commit is to begin.
func (c *LateClose) Started() <-chan struct{} { return c.group.started }

// Hurry has the commit begin now, because somebody waits for it.
func (c *LateClose) Hurry() { c.group.start() }

// Done is closed by End.
func (c *LateClose) Done() <-chan struct{} { return c.done }

// Lasting returns a channel that is closed when the cluster has been rejecting the delegation's changes for
// Config.SpaceWait. Callers that wait for the commit then fail with the error from Rejection.
func (c *LateClose) Lasting() <-chan struct{} {
	c.d.mu.Lock()
	defer c.d.mu.Unlock()
	return c.held.rejections.lasting
}

// Rejection returns the error of the cluster that closed the channel from Lasting.
func (c *LateClose) Rejection() error {
	c.d.mu.Lock()
	defer c.d.mu.Unlock()
	return c.held.rejections.latest
}

// Repeats tells whether a rejected commit should be sent again. If so, it sleeps until the retry is due.
func (c *LateClose) Repeats(rejection error) bool {
	if !temporary(rejection) {
		return false
	}
	c.d.mu.Lock()
	pause := c.d.recordRejection(c.held, rejection)
	c.d.mu.Unlock()
	return dfs.Sleep(c.d.life, pause) == nil
}

// End must be called after the commit. It wakes the waiters, and ends this close's use of the delegation.
func (c *LateClose) End(failed bool) {
	c.d.mu.Lock()
	defer c.d.mu.Unlock()
	c.failed = failed
	close(c.done)
	c.d.window.release(c.size)
	delete(c.held.closing, c)
	c.held.users.Done()
}

// Drain waits for all late closes, and then until the queue is stored.
func (d *Delegator) Drain(ctx context.Context) error {
	if _, err := d.storeCloses(ctx); err != nil {
		return err
	}
	return d.Flush(ctx)
}

// BeforeRemove waits for all late closes before a file is removed, and returns EIO if one of them failed. For
// example, gzip removes the original after it has closed the copy, and that close could not report a failure.
func (d *Delegator) BeforeRemove(ctx context.Context) error {
	failed, err := d.storeCloses(ctx)
	if failed {
		return syscall.EIO
	}
	return err
}

// storeCloses starts the commits of all late closes, waits for them, and tells whether one of them has failed.
func (d *Delegator) storeCloses(ctx context.Context) (failed bool, _ error) {
	d.mu.Lock()
	g := d.writer()
	if g == nil {
		d.mu.Unlock()
		return false, nil
	}
	closing := slices.Collect(maps.Keys(g.closing))
	lasting := g.rejections.lasting
	g.group.start()
	d.mu.Unlock()
	for _, late := range closing {
		if err := d.waitFor(ctx, g, late.done, lasting); err != nil {
			return false, err
		}
		if late.failed {
			failed = true
		}
	}
	return failed, nil
}
