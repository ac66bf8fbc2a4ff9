//go:build linux

package openfile

import (
	"context"
	"errors"

	"github.com/dfs-go/dfs-go/internal/batch"
)

// The lock of a file is a mutex of this process, unrelated to the fcntl and flock locks in locks.go. It is held
// during requests to the cluster too. Waiters get it in the order of their arrival. The methods here take it, so
// their callers must not hold it.

// ErrLeftRunning says that a request was given up, while its work goes on.
var ErrLeftRunning = errors.New("the request was interrupted")

// Take waits for the lock. If a late close (the background commit of CloseLater) holds the lock, Take hurries that
// commit. It fails when ctx ends, or once the cluster has been rejecting that commit for long.
func (f *File[F]) Take(ctx context.Context) error { return f.take(ctx, true) }

// TakeAtLast is Take, but keeps waiting through rejections. It fails only when ctx ends.
func (f *File[F]) TakeAtLast(ctx context.Context) error { return f.take(ctx, false) }

func (f *File[F]) take(ctx context.Context, mayBeRefused bool) error {
	if f.TryTake() {
		return nil
	}
	var lasting <-chan struct{} // closed once the rejections have gone on too long; while nil, it blocks for ever
	late := f.lateClose.Load()
	if late != nil {
		late.Hurry()
		if mayBeRefused {
			lasting = late.Lasting()
		}
	}
	select {
	case f.lock <- struct{}{}:
		return nil
	case <-lasting:
		return late.Rejection()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// TryTake takes the lock if it is free, and tells whether it did.
func (f *File[F]) TryTake() bool {
	select {
	case f.lock <- struct{}{}:
		return true
	default:
		return false
	}
}

// Give releases the lock.
func (f *File[F]) Give() { <-f.lock }

// WithLock runs work with the lock, in another goroutine. If ctx ends meanwhile, it returns ErrLeftRunning and the
// work goes on, so that the caller's timeout aborts no commit. So the work must not use the memory of the request.
func (f *File[F]) WithLock(ctx context.Context, work func() error) error {
	if err := f.Take(ctx); err != nil {
		return err
	}
	done := make(chan error) // unbuffered, so that a result is either received or logged
	abandoned := make(chan struct{})
	f.m.Go(func() {
		batch.GrowStack()
		err := work()
		f.Give()
		select {
		case done <- err:
		case <-abandoned:
			if err != nil {
				f.m.Log.Warn("an interrupted operation has failed", "error", err)
			}
		}
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		close(abandoned)
		return ErrLeftRunning
	}
}

// Eventually is WithLock for work that must be done even if ctx ends before its lock comes.
func (f *File[F]) Eventually(ctx context.Context, work func() error) error {
	taken := f.TryTake() // before the goroutine starts, so that no later caller gets a free lock first
	done := make(chan error, 1)
	f.m.Go(func() {
		batch.GrowStack()
		if !taken && f.TakeAtLast(f.m.Life) != nil {
			return // the mount has ended, and so has ctx
		}
		err := work()
		f.Give()
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ErrLeftRunning
	}
}
