//go:build linux

package mount

import (
	"context"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The kernel reports every signal to a thread that waits for the mount, and a Go program gets them
// all the time. Few programs expect EINTR from a file system. So a request is given up only when it
// has waited for patience, and the signal is one that asks the program to end.
const (
	patience   = time.Second
	signalPoll = 100 * time.Millisecond
)

var errTimedOut = dfs.Errorf(dfs.Timeout, "the cluster has been unavailable for --timeout; accepted writes are kept, and committed when it is back")

// serve answers a request of the kernel with the error of do.
func (fs *fileSystem) serve(interrupted <-chan struct{}, in *fuse.InHeader, do func(context.Context) error) fuse.Status {
	return fs.status(fs.await(interrupted, in.Pid, do))
}

// await calls do with a context that ends when the thread gives up, or when it has waited through an outage
// for the timeout. The thread is 0 if no program waits.
func (fs *fileSystem) await(interrupted <-chan struct{}, thread uint32, do func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(fs.ctx)
	defer cancel(nil)
	began := time.Now()
	timer := time.AfterFunc(patience, func() {
		for !givesUp(thread, interrupted) {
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

// givesUp does not wait to be told of SIGKILL: when many requests wait, the mount reads no more from the kernel.
func givesUp(thread uint32, interrupted <-chan struct{}) bool {
	return isClosed(interrupted) && pending(thread, endingSignals) || pending(thread, killSignal) || dying(thread)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
