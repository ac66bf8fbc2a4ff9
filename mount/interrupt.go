//go:build linux

package mount

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// The kernel reports every signal to a thread that waits for the mount. Programs expect no EINTR from a
// file system, and a database takes it for a failed disk. So a request is given up only for a signal
// that kills, whose program never sees the error. The mount looks for one after it has waited for patience.
const (
	timeout    = time.Second
	signalPoll = 100 * time.Millisecond
)

var errTimedOut = dfs.Errorf(dfs.Timeout, "the cluster has been unavailable for --timeout; accepted writes are kept, and committed when it is back")

// serve answers a request of the kernel with the error of do.
func (fs *fileSystem) serve(in *fuse.InHeader, do func(context.Context) error) fuse.Status {
	return fs.status(fs.await(in, func(ctx context.Context) error {
		err := do(ctx)
		if err != syscall.ESTALE && client.CodeOf(err) != client.ErrConflict {
			return err
		}
		if n := fs.nodes.Get(in.NodeId); n != nil && isHidden(ctx, fs.c, fs.nodes.Info(n).Path) {
			return dfs.Errorf(dfs.Forbidden, "the key has no grant for %s any more", fs.nodes.Info(n).Path)
		}
		return err
	}))
}

// isHidden tells whether the key has no right at a path. The cluster then calls its inode stale, as if that were deleted.
func isHidden(ctx context.Context, c *client.Client, path string) bool {
	if _, err := inodes.NewClient(c).Stat(ctx, dfs.Ref{Name: path}); !errors.Is(err, client.ErrNotFound) || !waiting.IsRejection(err) {
		return false
	}
	return errors.Is(c.Preflight(ctx).Put(path, client.Amount{}, true), client.ErrForbidden) // a key that may only add sees no file either
}

// await calls do with a context that ends when the thread of a request gives up, or when it has waited through an outage
// for the timeout. The request is nil for the mount's own work.
func (fs *fileSystem) await(in *fuse.InHeader, do func(context.Context) error) error {
	var thread uint32 // 0 if no program waits
	if in != nil {
		thread = in.Pid
		fs.barrier.enter()
		defer fs.barrier.respond()
	}
	ctx, cancel := context.WithCancelCause(fs.ctx)
	defer cancel(nil)
	began := time.Now()
	timer := time.AfterFunc(timeout, func() {
		for !givesUp(thread) {
			if fs.outages.TimedOut(began) {
				cancel(errTimedOut)
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(signalPoll):
			}
		}
		cancel(syscall.EINTR)
	})
	defer timer.Stop()
	err := do(ctx)
	if _, plain := err.(syscall.Errno); err != nil && !plain && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// givesUp does not wait to be told of a signal: when many requests wait, the mount reads no more from the kernel.
func givesUp(thread uint32) bool { return hasFatalSignal(thread) || dying(thread) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
