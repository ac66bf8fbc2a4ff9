package cluster

import (
	"context"
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// futureOf is an operation of raft that ends when it is sent its result.
type futureOf chan error

func (f futureOf) Error() error { return <-f }

func TestAwaitEndsWithItsContextAndTheOperationGoesOn(t *testing.T) {
	l := newLifecycle(nil)
	operation := make(futureOf)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := l.await(ctx, func() raft.Future { return operation }); !errors.Is(err, context.Canceled) {
		t.Errorf("await returned %v", err)
	}
	wantCode(t, waitFor(ctx, "operations", l.inflight.Wait), dfs.Timeout)
	operation <- nil
	l.inflight.Wait()
}

func TestNothingStartsAfterTheEnd(t *testing.T) {
	for name, end := range map[string]func(*lifecycle){
		"closed": func(l *lifecycle) { l.closed = true },
		"lost":   func(l *lifecycle) { close(l.lost) },
	} {
		l := newLifecycle(nil)
		end(l)
		wantCode(t, l.await(t.Context(), func() raft.Future {
			t.Errorf("%s: an operation was started", name)
			return nil
		}), dfs.NotLeader)
	}
}

func TestFatalErrorDuringOpenIsLeftToOpen(t *testing.T) {
	l := newLifecycle(func(err error) { t.Errorf("reported %v", err) })
	first := errors.New("first")
	l.fatal(first)
	l.fatal(errors.New("second"))
	if fault := l.openFault.Load(); fault == nil || *fault != first || l.isLost() {
		t.Errorf("fault %v, lost %v", fault, l.isLost())
	}
}
