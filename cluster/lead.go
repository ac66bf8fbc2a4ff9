package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftport"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	failurePause  = time.Second // before a leader whose tasks fail repeatedly gives way or tries again
	failureMemory = time.Minute // within which a failure counts as repeated
)

// leadership owns the current reign: it begins and ends one as raft wins and loses
// elections, and transfers the leadership to another member (transfer.go).
type leadership struct {
	life        *lifecycle
	state       *raftState
	raft        *raft.Raft
	eligibility *eligibilityWatch
	transport   *raftport.Transport
	timeouts    *electionTimeouts
	logger      hclog.Logger
	closing     *atomic.Bool // set when Close begins

	reign       atomic.Pointer[reign] // nil while not leading; written by watchLeadership only
	writes      writeGate             // pauses writes during a transfer
	lastFailure time.Time             // when the leaderTasks last failed; used by runReign only
}

// leaderTasks is what a leader does during a reign.
type leaderTasks interface {
	// prepareToLead must succeed before the reign is effective.
	prepareToLead(ctx context.Context) error
	// lead returns when ctx ends or a leader task fails.
	lead(ctx context.Context) error
	// keepLease runs beside both, until ctx ends.
	keepLease(ctx context.Context)
}

// reign is one stretch of leadership. It becomes effective when a barrier has brought the state machine up to date.
type reign struct {
	ctx        context.Context // ends with the leadership
	cancel     context.CancelFunc
	goroutines sync.WaitGroup // those that run the leaderTasks

	effective chan struct{} // closed after the barrier
	term      atomic.Uint64 // set before effective is closed
}

func (r *reign) isEffective() bool {
	select {
	case <-r.effective:
		return r.ctx.Err() == nil
	default:
		return false
	}
}

// IsLeader tells whether this node leads and its state machine holds everything
// that earlier leaders acknowledged.
func (l *leadership) IsLeader() bool {
	r := l.reign.Load()
	return r != nil && r.isEffective() && l.raft.State() == raft.Leader
}

// watchLeadership starts the tasks when this node becomes leader and ends
// them, and waits for them, when it no longer is. It must not do anything slow
// besides, because raft waits for it.
func (l *leadership) watchLeadership(notify <-chan bool, tasks leaderTasks) {
	var current *reign
	end := func() {
		if current != nil {
			l.reign.Store(nil)
			current.cancel()
			current.goroutines.Wait()
			current = nil
		}
	}
	defer end()
	for {
		select {
		case leading := <-notify:
			end()
			if leading {
				current = l.beginReign(tasks)
			}
		case <-l.life.ctx.Done():
			return
		}
	}
}

func (l *leadership) beginReign(tasks leaderTasks) *reign {
	r := &reign{effective: make(chan struct{})}
	r.ctx, r.cancel = context.WithCancel(l.life.ctx)
	l.reign.Store(r)
	r.goroutines.Go(func() { l.runReign(r, tasks) })
	r.goroutines.Go(func() { tasks.keepLease(r.ctx) })
	return r
}

// runReign runs the leader's tasks until the reign ends. When they fail, it tries to give the leadership to another
// member, and runs them again if this node has to stay the leader.
func (l *leadership) runReign(r *reign, tasks leaderTasks) {
	for r.ctx.Err() == nil {
		err := l.makeEffective(r, tasks)
		if err == nil {
			err = tasks.lead(r.ctx)
		}
		if r.ctx.Err() != nil || l.closing.Load() {
			return // the tasks were stopped, and have not failed
		}
		if l.raft.State() != raft.Leader {
			return // raft fails the calls of a deposed leader before the notification that ends r.ctx
		}
		l.logger.Error("cannot run the leader's background tasks; transferring leadership", "term", l.raft.CurrentTerm(), "error", err)
		// Members that all fail would otherwise pass the leadership around without a pause.
		repeated := time.Since(l.lastFailure) < failureMemory
		l.lastFailure = time.Now()
		if repeated && dfs.Sleep(r.ctx, failurePause) != nil {
			return
		}
		if l.giveWay(r) {
			return
		}
	}
}

// giveWay tries to transfer the leadership, and tells whether the reign has ended. A leader that has not passed its
// barrier serves nobody, and its heartbeats keep the others from electing. So it steps down even if no successor
// can be found.
func (l *leadership) giveWay(r *reign) bool {
	term := termLed(l.raft)
	err := l.Yield(r.ctx)
	if err == nil {
		return true
	}
	if r.ctx.Err() != nil || dfs.CodeOf(err) == dfs.NotLeader { // the reign has ended by itself
		return true
	}
	if r.isEffective() || len(l.state.otherVoters("")) == 0 { // it serves, or nobody else could be elected
		l.logger.Warn("cannot transfer leadership; retrying the leader's background tasks", "error", err)
		return false
	}
	l.logger.Warn("cannot transfer leadership; stepping down", "term", term, "error", err)
	l.transport.StepDown(r.ctx, term)
	return true
}

// makeEffective brings the state machine up to date with all that earlier leaders
// acknowledged, and then marks the reign as effective.
func (l *leadership) makeEffective(r *reign, tasks leaderTasks) error {
	if r.isEffective() {
		return nil
	}
	term := l.raft.CurrentTerm()
	if err := tasks.prepareToLead(r.ctx); err != nil {
		return err
	}
	// Terms only grow. So if this node still leads in the same term, the barrier was committed in that term.
	if l.raft.CurrentTerm() != term || l.raft.State() != raft.Leader {
		return dfs.Errorf(dfs.NotLeader, "the leadership of term %d is over", term)
	}
	r.term.Store(term)
	close(r.effective)
	l.logger.Info("leading", "term", term)
	return nil
}

// LeaderTerm returns the term in which this node leads, 0 when it does not. Unlike Term it does not rise when the
// node hears of its successor, so it is what commands of this leader are to be fenced with.
func (l *leadership) LeaderTerm() uint64 {
	if r := l.reign.Load(); r != nil {
		return r.term.Load()
	}
	return 0
}
