//go:build linux

package mount

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// The kernel reports every signal to a thread that waits for the mount, and a Go program gets them
// all the time. Few programs expect EINTR from a file system. So a request is given up only when it
// has waited for patience, and the signal is one that asks the program to end.
const (
	patience   = time.Second
	signalPoll = 100 * time.Millisecond
)

// serve answers a request of the kernel with the error of do. A queued file is uploaded first.
func (fs *fileSystem) serve(interrupted <-chan struct{}, in *fuse.InHeader, do func(context.Context) error) fuse.Status {
	ctx, cancel := context.WithCancelCause(fs.ctx)
	defer cancel(nil)
	thread := in.Pid
	timer := time.AfterFunc(patience, func() {
		for !givesUp(thread, interrupted) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(signalPoll):
			}
		}
		cancel(syscall.EINTR)
	})
	defer timer.Stop()
	var err error
	if fs.config.Writeback {
		if f := fs.nodes.queuedFile(in.NodeId); f != nil {
			err = fs.unqueue(ctx, f)
		}
	}
	if err == nil {
		err = do(ctx)
	}
	if _, plain := err.(syscall.Errno); err != nil && !plain && errors.Is(context.Cause(ctx), syscall.EINTR) {
		return fuse.EINTR
	}
	return fs.status(err)
}

func givesUp(thread uint32, interrupted <-chan struct{}) bool {
	return isClosed(interrupted) && askedToEnd(thread) || dying(thread)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
