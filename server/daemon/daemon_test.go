package daemon

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// fakeDaemon ends with its fault, or when it is closed.
type fakeDaemon struct {
	open, fault, close error
	hangsIn            string // "Open" or "Close", which returns when release is closed, whatever ctx says
	release, closed    chan struct{}
}

func newFake(d fakeDaemon) *fakeDaemon {
	d.release, d.closed = make(chan struct{}), make(chan struct{})
	return &d
}

func (d *fakeDaemon) Open(context.Context) error {
	if d.hangsIn == "Open" {
		<-d.release
	}
	return d.open
}

func (d *fakeDaemon) Wait() error {
	if d.fault == nil {
		<-d.closed
	}
	return d.fault
}

func (d *fakeDaemon) Close(ctx context.Context) error {
	if d.hangsIn == "Close" {
		<-d.release
	}
	close(d.closed)
	if ctx.Err() != nil {
		return errors.New("no time to close")
	}
	return d.close
}

// TestFaultIsLoggedAtOnce: why a daemon ends is in its log before it tries to
// close anything, and it ends although closing takes for ever.
func TestFaultIsLoggedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFake(fakeDaemon{fault: errors.New("the disk hangs"), hangsIn: "Close"})
		var log bytes.Buffer
		served := make(chan error, 1)
		go func() { served <- Serve(t.Context(), d, hclog.New(&hclog.LoggerOptions{Output: &log})) }()
		synctest.Wait()
		if text := log.String(); !strings.Contains(text, "the disk hangs") {
			t.Errorf("the log when it closes: %q", text)
		}
		if err := <-served; err != d.fault {
			t.Errorf("the fault: %v", err)
		}
		close(d.release)
		<-d.closed
	})
}

// TestStopIsBounded: a daemon that is told to stop ends in a bounded time,
// whether it hangs while it opens or while it closes.
func TestStopIsBounded(t *testing.T) {
	for _, method := range []string{"Open", "Close"} {
		synctest.Test(t, func(t *testing.T) {
			d := newFake(fakeDaemon{hangsIn: method})
			ctx, stop := context.WithCancel(t.Context())
			served := make(chan error, 1)
			began := time.Now()
			go func() { served <- Serve(ctx, d, hclog.NewNullLogger()) }()
			synctest.Wait()
			stop()
			err := <-served
			if err == nil || !strings.Contains(err.Error(), "a disk may be unresponsive") || time.Since(began) > StopTimeout+closeMargin {
				t.Errorf("%s hangs: after %s: %v", method, time.Since(began), err)
			}
			close(d.release)
		})
	}
}

func TestServe(t *testing.T) {
	fault, refused := errors.New("the disk is gone"), errors.New("the port is taken")
	running, cancelled := t.Context(), func() context.Context {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		return ctx
	}()
	for name, test := range map[string]struct {
		ctx    context.Context
		daemon fakeDaemon
		want   error
	}{
		"stopped":      {cancelled, fakeDaemon{}, nil},
		"cannot open":  {running, fakeDaemon{open: refused}, refused},
		"fault":        {running, fakeDaemon{fault: fault, close: refused}, fault},
		"cannot close": {cancelled, fakeDaemon{close: refused}, refused},
	} {
		if err := Serve(test.ctx, newFake(test.daemon), hclog.NewNullLogger()); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
	}
}
