package cluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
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

// Raft never answers the entries that wait for the state machine when it stops.
func TestCloseLetsQueuedEntriesEnd(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1").start()
		awaitCluster(t, n)
		n.applyTime.Store(int64(100 * time.Millisecond))
		group, ctx := n.Group, testContext(t)
		var callers sync.WaitGroup
		for range 20 {
			callers.Go(func() {
				if _, err := group.Apply(ctx, []byte("queued")); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(time.Millisecond) // each is a batch of its own
		}
		n.stop()
		callers.Wait()
	})
}

// Raft waits for its goroutines only in its first Shutdown, which a fatal error has called.
func TestCloseAfterAFatalErrorWaitsForRaft(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1").start()
		awaitCluster(t, n)
		n.applyTime.Store(int64(time.Second))
		n.raft.Apply([]byte("slow"), 0)
		time.Sleep(100 * time.Millisecond)
		n.crash()
		if entries := n.machine.entries(); len(entries) != 1 {
			t.Errorf("after Close, the state machine still works; it holds %q", entries)
		}
	})
}
