//go:build linux

package mount

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	minPoll   = 100 * time.Millisecond // the shortest wait for the cluster's changes that is worth a request
	pollPause = 250 * time.Millisecond // after a poll that has found changes, an idle mount waits so long for the next
	idleAfter = time.Second            // a mount is idle after so long without a lookup of a file

	noWait time.Duration = 0 // has takeChanges return at once, even if nothing has changed
)

// pacer slows down the polls of an idle mount, so that each change by a busy mount does not cost every other mount a
// poll. A mount is in one of these states:
//
//	current  a poll is under way, so a change is known a round trip after its commit
//	behind   it is idle and has paused after a poll with changes; a lookup of a file then asks the cluster
//
// A lookup of a file ends the pause. The mount is current again when the next poll has returned.
type pacer struct {
	behind atomic.Bool
	used   atomic.Int64  // when a lookup has last found a file, in Unix nanoseconds
	wake   chan struct{} // has room for one
}

// recordUse notes that a lookup has found a file, and ends a pause.
func (p *pacer) recordUse() {
	p.used.Store(time.Now().UnixNano())
	if !p.behind.Load() {
		return
	}
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// pause follows a poll that has found changes. It returns at once unless the mount is idle.
func (p *pacer) pause(ctx context.Context, length time.Duration) {
	idle := time.Since(time.Unix(0, p.used.Load())).Abs() > idleAfter
	p.behind.Store(idle)
	if !idle {
		return
	}
	select {
	case <-ctx.Done():
	case <-p.wake:
	case <-time.After(length):
	}
}

// watch long-polls the cluster for changes below the root, and invalidates the cached nodes. A response proves the
// cache current only as of the moment of its request, so a poll waits a third of AttrTimeout at most. While polls
// fail, attributes expire, and the cluster is asked for each.
func (fs *fileSystem) watch() {
	var root uint64  // the inode of the watched directory
	var since uint64 // the log index up to which changes were taken in; 0 begins anew
	for fs.ctx.Err() == nil {
		if inode := fs.rootInfo().Inode; inode != root { // the first poll, or another directory has become the root
			root = inode
			since = 0
			fs.watched.Store(0)
		}
		requestedAt := time.Now()
		wait := fs.config.AttrTimeout / 3
		if fs.pacer.behind.Load() {
			wait = noWait // catch up at once
		}
		next, changed, err := fs.takeChanges(fs.ctx, root, since, wait)
		if !changed {
			fs.pacer.behind.Store(false)
		}
		if err != nil {
			fs.log.Debug("the changes of the cluster are not known, so nothing is cached for long", "error", err)
			pause := time.Second
			if !unanswered(err) { // the key may not read the root, or the root is gone
				pause = 10 * time.Second
				since = 0
				fs.watched.Store(0)
			}
			select {
			case <-fs.ctx.Done():
			case <-time.After(pause):
			}
			continue
		}
		since = next
		fs.watched.Store(since)
		if changed {
			interval := min(pollPause, fs.config.AttrTimeout/3)
			fs.pacer.pause(fs.ctx, interval-time.Since(requestedAt))
		}
	}
}

// takeChanges fetches what has changed below the directory root after the log index since, and invalidates those
// nodes. The cluster waits up to wait for a change. takeChanges returns the index to go on from.
func (fs *fileSystem) takeChanges(ctx context.Context, root, since uint64, wait time.Duration) (next uint64, changed bool, _ error) {
	requestedAt := time.Now()
	changes, next, err := fs.requests.Changes(ctx, root, since, wait)
	if err != nil {
		return 0, false, err
	}
	first := since == 0 // the first response only says where to begin
	// A change of inode 0 means that anything may have changed.
	if !first && slices.ContainsFunc(changes, func(c protocol.Invalidation) bool { return c.Inode == 0 }) {
		fs.expireAll()
	}
	for _, id := range fs.nodes.Invalidate(changes, requestedAt) {
		fs.dropAttributes(id)
	}
	return next, !first && len(changes) > 0, nil
}
