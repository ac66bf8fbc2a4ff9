//go:build linux

package mount

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

const (
	defaultRound = 10 * time.Second
	sessionTTL   = 2 * time.Minute // for which the files of a mount that has died stay pinned
	// maxPinnedReaders leaves half of a session's pins to writers, and to what is deleted.
	maxPinnedReaders = 512
	retryTime        = time.Second // after which the kernel is taken to have given a retry up
	farewell         = 2 * time.Second
)

// keep does, until ctx ends, what no request of the kernel asks for.
func (fs *fileSystem) keep(ctx context.Context) {
	ticker := time.NewTicker(fs.config.round)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		fs.dropRetries(time.Now().Add(-retryTime))
		fs.tend(fs.renew(ctx))
	}
}

// renew keeps the session or begins another. It returns its token, or 0 when that has failed.
func (fs *fileSystem) renew(ctx context.Context) uint64 {
	var session client.Lease
	var err error
	if fs.locked(func() { session = fs.session }); session.Token != 0 {
		if err = fs.c.Renew(ctx, session.Token); err != nil && !errors.Is(err, client.ErrConflict) {
			return 0
		}
	}
	if err != nil {
		fs.log.Warn("the session has ended, and open files that were deleted are lost", "error", err)
	}
	if err != nil || session.Token == 0 {
		if session, err = fs.c.NewSession(ctx, sessionTTL); err != nil {
			fs.log.Debug("there is no session, so open files are not pinned", "error", err)
		}
		fs.locked(func() { fs.session = session })
	}
	return session.Token
}

// tend frees the memory of files that nobody reads, and pins those that stay open. To pin each
// at its open would cost two entries in the log of the cluster.
func (fs *fileSystem) tend(session uint64) {
	open := make(map[*node]bool)
	fs.locked(func() {
		for _, h := range fs.handles {
			open[h.node] = true
		}
	})
	for n := range open {
		if !n.using.TryLock() { // it is at work, and has its turn in the next round
			continue
		}
		if n.draft != nil {
			n.draft.Rest()
			if session != 0 && n.pinning != session && len(open) <= maxPinnedReaders {
				if n.pinning = session; fs.pin(n) != nil {
					n.pinning, session = 0, 0
				}
			}
		}
		n.using.Unlock()
	}
}

// dropRetries forgets those that began before a time.
func (fs *fileSystem) dropRetries(before time.Time) {
	var old []*retry
	fs.locked(func() {
		maps.DeleteFunc(fs.retries, func(_ uint32, r *retry) bool {
			if r.since.Before(before) {
				old = append(old, r)
			}
			return r.since.Before(before)
		})
	})
	for _, r := range old {
		r.drop()
	}
}

// close frees what the kernel has left, when nothing else runs any more. It commits nothing: no
// program has said that those changes are complete.
func (fs *fileSystem) close() {
	fs.dropRetries(time.Now())
	for _, l := range fs.listings {
		l.end()
	}
	for _, h := range fs.handles {
		fs.exit(h.node)
	}
	if fs.session.Token != 0 {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(fs.ctx), farewell)
		defer cancel()
		_ = fs.c.Release(ctx, fs.session.Token) // else it expires
	}
}
