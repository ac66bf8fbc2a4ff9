package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/internal/raftport"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// lifecycle owns the goroutines of a Group and the two ways in which it ends:
// an orderly shutdown and a fatal error.
//
// Until adopt sets opened, there is nothing to stop, so fatal only records its error in openFault. After that,
// fatal closes lost, and shutdown sets closed. Either of the two makes spawn refuse new operations.
type lifecycle struct {
	report func(error) // Config.Fatal

	// The parts that it stops. adopt sets them, and then opened.
	raft      *raft.Raft
	transport *raftport.Transport
	port      *raftport.Port
	dir       *raftdir.Dir

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup // background tasks

	opened    atomic.Bool
	openFault atomic.Pointer[error] // the first fatal error during Open
	fatalOnce sync.Once
	lost      chan struct{} // closed by fatal
	stopOnce  sync.Once
	stopped   raft.Future // of raft's Shutdown; see stopRaft

	mu       sync.Mutex
	closed   bool           // guarded by mu
	inflight sync.WaitGroup // operations handed to raft
}

func newLifecycle(report func(error)) *lifecycle {
	l := &lifecycle{report: report, lost: make(chan struct{})}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// adopt makes l responsible for stopping a member that has been opened.
func (l *lifecycle) adopt(r *raft.Raft, transport *raftport.Transport, port *raftport.Port, dir *raftdir.Dir) {
	l.raft, l.transport, l.port, l.dir = r, transport, port, dir
	l.opened.Store(true)
	// A recorded fault matters only if it has broken the directory since Open last checked. Raft has got past any
	// other, such as a snapshot that could not be restored, by using an older one.
	if fault := l.openFault.Load(); fault != nil && dir.Broken() {
		l.tasks.Go(func() { l.fatal(*fault) })
	}
	ended := make(chan raft.Observation, 1)
	r.RegisterObserver(raft.NewObserver(ended, false, func(o *raft.Observation) bool {
		return o.Data == raft.Shutdown
	}))
	l.tasks.Go(func() { l.watchRaft(ended) })
}

// isClosed tells whether shutdown has begun.
func (l *lifecycle) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

// watchRaft notices that raft has stopped by itself: it does so when this node
// was removed while it led.
func (l *lifecycle) watchRaft(ended <-chan raft.Observation) {
	select {
	case <-ended:
		if l.ctx.Err() == nil {
			l.fatal(dfs.Errorf(dfs.Unavailable, "raft has stopped: this NameNode was removed from the Raft group"))
		}
	case <-l.ctx.Done():
	}
}

// fatal takes this node out of the group, so that the others notice at once,
// and reports why it cannot go on. Only the first call does anything.
func (l *lifecycle) fatal(err error) {
	if !l.opened.Load() {
		l.openFault.CompareAndSwap(nil, &err) // Open decides whether it matters
		// Check again: if adopt has run meanwhile, it may have missed the fault, which is then handled below.
		if !l.opened.Load() {
			return
		}
	}
	l.fatalOnce.Do(func() {
		l.dir.StopWriting()
		close(l.lost)
		_ = l.transport.Close() // always nil
		l.stopRaft()
		l.report(err)
	})
}

// isLost tells whether a fatal error has taken this node out of the group.
func (l *lifecycle) isLost() bool {
	select {
	case <-l.lost:
		return true
	default:
		return false
	}
}

// stopRaft tells raft to stop and returns what to wait for. The future is kept, because only the first call of
// raft's Shutdown returns one that waits.
func (l *lifecycle) stopRaft() raft.Future {
	l.stopOnce.Do(func() { l.stopped = l.raft.Shutdown() })
	return l.stopped
}

// Abandon takes this node out of the group at once, because of err, and reports
// that to Config.Fatal: the others hear no more of it and elect.
func (l *lifecycle) Abandon(err error) { l.fatal(err) }

// await hands an operation to raft and waits for its end or that of ctx. Raft
// cannot be told to give up, so an operation that nobody waits for any longer
// goes on; Close waits for it.
func (l *lifecycle) await(ctx context.Context, begin func() raft.Future) error {
	done := make(chan error, 1)
	if !l.spawn(func() { done <- begin().Error() }) {
		return errShuttingDown()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-l.lost:
		return raft.ErrRaftShutdown
	}
}

// spawn runs f in the background, and Close waits for f. If raft has stopped or is
// about to, spawn returns false instead.
func (l *lifecycle) spawn(f func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.isLost() {
		return false
	}
	l.inflight.Go(f)
	return true
}

// errShuttingDown has the code NotLeader, so that the caller retries at another NameNode, which leads by then.
func errShuttingDown() error {
	return dfs.Errorf(dfs.NotLeader, "this NameNode is shutting down")
}

// shutdown stops the background tasks, then raft, and closes the log last.
func (l *lifecycle) shutdown(ctx context.Context) error {
	l.cancel()
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	err := waitFor(ctx, "the leader's background tasks", l.tasks.Wait)
	if !l.isLost() {
		// Wait before raft is stopped, because a stopped raft never answers the operations in its queue. After a
		// fatal error raft has stopped already, and the wait might never end.
		err = errors.Join(err, waitFor(ctx, "operations in the Raft log", l.inflight.Wait))
	}
	stopped := l.stopRaft()
	err = errors.Join(err, l.transport.Close()) // or raft would wait for peers that hang
	stopErr := waitFor(ctx, "raft", func() {
		_ = stopped.Error() // only waits; the error is always nil
		l.port.Wait()
	})
	if stopErr != nil {
		return errors.Join(err, stopErr) // the log stays open, because raft still uses it
	}
	var closeErr error
	if timeoutErr := waitFor(ctx, "the Raft log", func() { closeErr = l.dir.Close() }); timeoutErr != nil {
		return errors.Join(err, timeoutErr)
	}
	return errors.Join(err, closeErr)
}

// waitFor calls wait, and returns dfs.Timeout if ctx ends before wait has returned. what is for the message.
func waitFor(ctx context.Context, what string, wait func()) error {
	done := make(chan struct{})
	go func() {
		wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return dfs.Errorf(dfs.Timeout, "%s did not stop in time", what)
	}
}
