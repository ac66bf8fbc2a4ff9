package daemon

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// StopTimeout is how long a daemon may take to stop in good order.
	StopTimeout = 30 * time.Second
	// faultTimeout replaces StopTimeout after a fatal fault. It is short, because the daemon may be waiting for the
	// very thing that is broken, while others wait to take its place.
	faultTimeout = 3 * time.Second
	// closeMargin is the extra time after StopTimeout, when transfers are cut off, before the process exits anyway.
	closeMargin = 5 * time.Second
	// flushTimeout is how long the end of the process waits for whoever reads
	// the log.
	flushTimeout = time.Second
)

// Daemon is what a NameNode, a DataNode and a gateway have in common.
type Daemon interface {
	Open(ctx context.Context) error
	Wait() error // nil after Close, or the fault that ended it
	Close(ctx context.Context) error
}

// ballast is how many bytes Serve allocates and never touches. They make the heap look larger, so that the garbage
// collector does not run each time a small heap has doubled.
const ballast = 32 << 20

// Serve runs a daemon until ctx ends or it cannot go on. From the moment that
// ctx ends it takes a bounded time, whatever hangs.
func Serve(ctx context.Context, d Daemon, logger hclog.Logger) error {
	reserved := make([]byte, ballast)
	defer runtime.KeepAlive(reserved)
	if err := open(ctx, d, StopTimeout); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- d.Wait() }() // Wait returns at the latest after Close
	select {
	case <-ctx.Done():
	case fault := <-ended:
		if fault != nil {
			logger.Error("this process cannot continue and exits", "error", fault)
			abandon(d, faultTimeout)
			return fault
		}
	}
	logger.Info("stopping gracefully; a second signal exits immediately", "because", context.Cause(ctx))
	if err := shut(ctx, d, ended); err != nil {
		return err
	}
	logger.Info("stopped")
	return nil
}

// open opens a daemon. A disk that hangs can block that for ever, so once ctx has ended, open waits only for
// timeout.
func open(ctx context.Context, d Daemon, timeout time.Duration) error {
	opened := make(chan error, 1)
	go func() { opened <- d.Open(ctx) }() // ends with the process, if not before
	select {
	case err := <-opened:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-opened:
		return err
	case <-time.After(timeout):
		return fmt.Errorf("the daemon was stopped during startup, which did not finish within %s; a disk may be unresponsive", timeout)
	}
}

// shut closes a daemon gracefully. It gives up when that takes too long, or soon after a fault arrives on ended,
// which carries the result of Wait.
func shut(ctx context.Context, d Daemon, ended <-chan error) error {
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), StopTimeout)
	defer cancel()
	closed := make(chan error, 1)
	go func() { closed <- d.Close(closing) }() // ends with the process, if not before
	timeout := time.NewTimer(StopTimeout + closeMargin)
	defer timeout.Stop()
	for {
		select {
		case err := <-closed:
			if err != nil {
				return fmt.Errorf("the daemon did not stop gracefully: %w", err)
			}
			return nil
		case fault := <-ended:
			if fault != nil {
				timeout.Reset(faultTimeout)
			}
		case <-timeout.C:
			return fmt.Errorf("the daemon did not stop gracefully within %s; a disk may be unresponsive", StopTimeout+closeMargin)
		}
	}
}

// abandon closes what can be closed of a daemon with a fault. It does not wait
// for the rest: a write to a disk that hangs never ends.
func abandon(d Daemon, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	closed := make(chan struct{})
	go func() { // ends with the process, if not before
		defer close(closed)
		_ = d.Close(ctx) // the fault is what counts
	}()
	select {
	case <-closed:
	case <-time.After(2 * timeout): // Close has ignored the end of ctx
	}
}
