package cluster

import (
	"context"
	"reflect"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftport"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/runclock"
)

// Raft's timeouts go by the clock, so a node that is paused or short of processor time
// blames its peers for its own delay. Here a timeout only begins a grace period, which is
// measured on a runclock.Clock: a clock that counts only the time in which this process runs.
const (
	graceTick     = 5 * time.Millisecond
	followerGrace = 200 * time.Millisecond // before a follower asks for pre-votes
	// Before a leader steps down; a follower's grace begins later, and an election follows it.
	leaderGrace = 400 * time.Millisecond
)

// staysUnresponsive waits until this process has run for grace, and tells whether contact has
// not changed from last by then. It returns false when ctx ends.
func staysUnresponsive(ctx context.Context, grace time.Duration, last time.Time, contact func() time.Time) bool {
	clock := runclock.New(graceTick)
	for began := clock.Tick(); clock.Tick().Sub(began) < grace; {
		if !contact().Equal(last) || dfs.Sleep(ctx, graceTick) != nil {
			return false
		}
		runtime.Gosched() // a timer jumps the run queue, in which a message has to wait
	}
	return contact().Equal(last)
}

// leaderLease decides, in the place of raft, when a leader has lost its majority.
type leaderLease struct {
	state     *raftState
	raft      *raft.Raft
	transport *raftport.Transport
	length    time.Duration // Timing.LeaderLease
	logger    hclog.Logger
}

// keepLease is part of leaderTasks. It steps down when no majority has responded for the lease and the grace
// period.
func (l *leaderLease) keepLease(ctx context.Context) {
	contact := func() time.Time { return l.transport.QuorumContact(l.state.otherVoters("")) }
	for wait := l.length; dfs.Sleep(ctx, wait) == nil; {
		last := contact()
		wait = l.length - time.Since(last) // what is left of the lease
		if wait > 0 || !staysUnresponsive(ctx, leaderGrace, last, contact) {
			continue
		}
		if term := termLed(l.raft); term != 0 {
			l.logger.Warn("no majority of the NameNodes responds; stepping down", "term", term)
			l.transport.StepDown(ctx, term)
		}
		wait = l.length
	}
}

// graceTransport holds a follower's pre-vote back for the grace period. Without a
// pre-vote it enters no term, and follows again at the leader's next message.
type graceTransport struct {
	*raftport.Transport
	ctx context.Context

	lock    chan struct{} // one token, held during a grace period
	givenUp time.Time     // the last contact with a leader whose grace period is over
}

func newGraceTransport(ctx context.Context, t *raftport.Transport) *graceTransport {
	return &graceTransport{Transport: t, ctx: ctx, lock: make(chan struct{}, 1)}
}

// RequestPreVote is part of raft.WithPreVote.
func (t *graceTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if !t.leaderIsGone() {
		*resp = raft.RequestPreVoteResponse{Term: args.Term} // not granted
		return nil
	}
	return t.Transport.RequestPreVote(id, target, args, resp)
}

// leaderIsGone waits out the grace period, and tells whether the leader has stayed silent. It waits only once for
// each silence, because raft may have abandoned the pre-vote by the end of the wait, and the next must not wait
// again. A leader whose connection has ended gets no grace.
func (t *graceTransport) leaderIsGone() bool {
	last := t.LeaderContact()
	t.lock <- struct{}{}
	defer func() { <-t.lock }()
	if last.IsZero() || last.Equal(t.givenUp) || staysUnresponsive(t.ctx, followerGrace, last, t.LeaderContact) {
		t.givenUp = last
		return true
	}
	return t.LeaderContact().IsZero() // zero: the leader's connection has ended meanwhile
}

// setRaftLease changes the lease of a running raft, so that keepLease can come first.
// Raft neither reloads its lease nor accepts one beyond the heartbeat timeout, so this goes
// to its private field. With a version that lacks the field, raft's lease stays as configured.
// The caller must exclude ReloadConfig.
func setRaftLease(r *raft.Raft, lease time.Duration) {
	field := reflect.ValueOf(r).Elem().FieldByName("conf")
	if !field.IsValid() || field.Type() != reflect.TypeFor[atomic.Value]() {
		return
	}
	live := (*atomic.Value)(field.Addr().UnsafePointer())
	if config, ok := live.Load().(raft.Config); ok {
		config.LeaderLeaseTimeout = lease
		live.Store(config)
	}
}
