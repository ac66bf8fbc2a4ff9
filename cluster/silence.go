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

// Raft's timeouts go by the wall clock, so a node that is paused or short of processor time
// blames its peers for its own delay. Here a timeout only begins a grace period, which is
// measured on a runclock.Clock: a clock that counts only the time in which this process runs.
//
// The leader's grace is the longer one, so that it does not step down long before it could be replaced. When contact
// is lost, the leader's lease runs out before the followers' heartbeat timeouts do, and after their grace the
// followers still have to hold an election.
const (
	graceTick     = 5 * time.Millisecond   // between two checks for contact during a grace period
	followerGrace = 200 * time.Millisecond // from a follower's heartbeat timeout to its request for pre-votes
	leaderGrace   = 400 * time.Millisecond // from the end of a leader's lease to its stepping down
)

// staysUnresponsive waits until this process has run for grace, and tells whether no new message has arrived by
// then. contact returns the time of the latest message, and last is that time from before the wait. It returns
// false as soon as the two differ, or ctx ends.
func staysUnresponsive(ctx context.Context, grace time.Duration, last time.Time, contact func() time.Time) bool {
	clock := runclock.New(graceTick)
	began := clock.Tick()
	for clock.Tick().Sub(began) < grace {
		if !contact().Equal(last) || dfs.Sleep(ctx, graceTick) != nil {
			return false
		}
		// Yield, so that a goroutine with a waiting message runs before the contact time is read again.
		runtime.Gosched()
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
	wait := l.length
	for dfs.Sleep(ctx, wait) == nil {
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

// graceTransport holds a follower's requests for pre-votes back for the grace period. Without
// pre-votes the follower starts no election, and it follows the leader again at the next message.
type graceTransport struct {
	*raftport.Transport
	ctx context.Context

	lock           chan struct{} // a mutex that guards expiredContact; held during a grace period
	expiredContact time.Time     // the leader contact after which a whole grace period has passed in silence
}

func newGraceTransport(ctx context.Context, t *raftport.Transport) *graceTransport {
	return &graceTransport{Transport: t, ctx: ctx, lock: make(chan struct{}, 1)}
}

// RequestPreVote is part of raft.WithPreVote. It sends the request only if the leader is gone, and otherwise
// answers it with a refusal itself.
func (t *graceTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if !t.leaderIsGone() {
		*resp = raft.RequestPreVoteResponse{Term: args.Term} // not granted
		return nil
	}
	return t.Transport.RequestPreVote(id, target, args, resp)
}

// leaderIsGone tells whether the leader has disconnected, or has stayed silent for the grace period. It blocks
// until that is known.
func (t *graceTransport) leaderIsGone() bool {
	last := t.LeaderContact()
	t.lock <- struct{}{}
	defer func() { <-t.lock }()
	switch {
	case noLeaderConnected(last):
		// There is nobody to wait for.
	case last.Equal(t.expiredContact):
		// An earlier call has waited out this silence. Raft may abandon a pre-vote during the wait, so if each
		// call waited anew, no election might ever begin.
	default:
		if !staysUnresponsive(t.ctx, followerGrace, last, t.LeaderContact) {
			// The wait was cut short. The leader is gone only if the cause was the end of its connection.
			return noLeaderConnected(t.LeaderContact())
		}
	}
	t.expiredContact = last
	return true
}

// noLeaderConnected interprets a result of LeaderContact, which is the zero time if no leader has ever sent a
// message, or if the leader's connection has ended.
func noLeaderConnected(contact time.Time) bool { return contact.IsZero() }

// setRaftLease changes the leader lease of a running raft. With a long one, keepLease acts before raft does.
// Raft neither reloads its lease nor accepts one beyond the heartbeat timeout, so this writes to raft's private
// field conf. With a version of raft that lacks the field, the lease stays as configured.
// It must not run concurrently with ReloadConfig.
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
