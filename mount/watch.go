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
	pollPause = 250 * time.Millisecond // from a poll of an idle mount that has found changes to the next
	idleAfter = time.Second            // without a lookup of a file
)

// pacer keeps each change of a busy mount from costing every other mount a poll. A mount is in one of these states:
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

// recordUse is for a lookup that has found a file.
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
	var top, since uint64 // the root's inode, and the log index reached; 0 begins anew
	for fs.ctx.Err() == nil {
		if root := fs.nodes.Info(fs.nodes.Root()).Inode; root != top {
			top, since = root, 0
			fs.watched.Store(0)
		}
		requestedAt := time.Now()
		wait := fs.config.AttrTimeout / 3
		if fs.pacer.behind.Load() {
			wait = 0 // catch up at once
		}
		next, changed, err := fs.takeChanges(fs.ctx, top, since, wait)
		if !changed {
			fs.pacer.behind.Store(false)
		}
		if err != nil {
			fs.log.Debug("the changes of the cluster are not known, so nothing is cached for long", "error", err)
			pause := time.Second
			if !unanswered(err) { // the key may not read the root, or that is gone
				pause, since = 10*time.Second, 0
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
			fs.pacer.pause(fs.ctx, min(pollPause, fs.config.AttrTimeout/3)-time.Since(requestedAt))
		}
	}
}

// takeChanges takes in what has changed below a directory after a log index, and returns the index to go on from.
func (fs *fileSystem) takeChanges(ctx context.Context, top, since uint64, wait time.Duration) (next uint64, changed bool, _ error) {
	requestedAt := time.Now()
	changes, next, err := fs.requests.Changes(ctx, top, since, wait)
	if err != nil {
		return 0, false, err
	}
	// A change of inode 0 means that anything may have changed.
	if since != 0 && slices.ContainsFunc(changes, func(c protocol.Invalidation) bool { return c.Inode == 0 }) {
		fs.expireAll()
	}
	for _, id := range fs.nodes.Invalidate(changes, requestedAt) {
		fs.dropAttributes(id)
	}
	return next, since != 0 && len(changes) > 0, nil // the first response only says where to begin
}
