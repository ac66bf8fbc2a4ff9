//go:build linux

package mount

import (
	"context"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The kernel reports every signal to a thread that waits for the mount. Programs expect no EINTR from a
// file system, and a database takes it for a failed disk. So a request is given up only for a signal
// that kills, whose program never sees the error. The mount looks for one after it has waited for patience.
const (
	patience   = time.Second
	signalPoll = 100 * time.Millisecond
)

var errTimedOut = dfs.Errorf(dfs.Timeout, "the cluster has been unavailable for --timeout; accepted writes are kept, and committed when it is back")

// serve answers a request of the kernel with the error of do.
func (fs *fileSystem) serve(in *fuse.InHeader, do func(context.Context) error) fuse.Status {
	return fs.status(fs.await(in.Pid, do))
}

// await calls do with a context that ends when the thread gives up, or when it has waited through an outage
// for the timeout. The thread is 0 if no program waits.
func (fs *fileSystem) await(thread uint32, do func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(fs.ctx)
	defer cancel(nil)
	began := time.Now()
	timer := time.AfterFunc(patience, func() {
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
