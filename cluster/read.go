package cluster

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftport"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// readIndex owns the rounds in which the leader confirms, for linearizable reads,
// that it still leads.
type readIndex struct {
	life      *lifecycle
	leader    *leadership
	raft      *raft.Raft
	transport *raftport.Transport
	id        dfs.NodeID

	reads readRounds
}

func newReadIndex(id dfs.NodeID, life *lifecycle, leader *leadership, r *raft.Raft, transport *raftport.Transport) *readIndex {
	x := &readIndex{life: life, leader: leader, raft: r, transport: transport, id: id}
	x.reads.check, x.reads.spawn = x.confirmLeadership, life.spawn
	return x
}

// ReadIndex returns nil when the state machine of this node may be read now and
// the response is linearizable. It returns dfs.NotLeader when this node does not
// lead, and dfs.Timeout when ctx ends first.
//
// It makes sure that this node was the leader at some moment after the call
// began. Then everything that had been acknowledged by then has been applied
// here: entries of this term are acknowledged only after they were applied on
// this node, and all earlier ones were applied by the barrier that made
// leadership effective. There is no index left to wait for.
func (x *readIndex) ReadIndex(ctx context.Context) error {
	r := x.leader.reign.Load()
	if r == nil || x.raft.State() != raft.Leader {
		return dfs.Errorf(dfs.NotLeader, "this NameNode is not the leader")
	}
	select {
	case <-r.effective:
	case <-r.ctx.Done():
		return dfs.Errorf(dfs.NotLeader, "this NameNode is no longer the leader")
	case <-ctx.Done():
		return dfs.Errorf(dfs.Timeout, "the leader is not up to date yet: %w", ctx.Err())
	}
	return x.reads.join(ctx)
}

// confirmLeadership returns nil when a majority has confirmed, after the call
// began, that this node leads in the term of an effective reign.
//
// VerifyLeader is called only because it sends heartbeats at once. Its success is no proof, since it may count
// responses to earlier heartbeats, and calling it repeatedly would send more heartbeats each time. So the loop
// below checks the followers' responses itself as they arrive.
func (x *readIndex) confirmLeadership() error {
	since := x.transport.Now() // a logical time; only responses to requests sent after it count
	r := x.leader.reign.Load()
	if r == nil || !r.isEffective() {
		return dfs.Errorf(dfs.NotLeader, "this NameNode is no longer the leader")
	}
	heard := x.transport.Heard() // closed at the next acknowledgment of any follower
	verifyResult := make(chan error, 1)
	if !x.life.spawn(func() { verifyResult <- x.raft.VerifyLeader().Error() }) {
		return errShuttingDown()
	}
	for {
		var err error
		select {
		case <-heard: // count the majority again, below
		case err = <-verifyResult: // fires once; after a success, only acknowledgments are waited for
		case <-r.ctx.Done():
			err = r.ctx.Err()
		case <-x.life.lost:
			err = raft.ErrRaftShutdown
		}
		if err != nil {
			return dfs.Errorf(dfs.NotLeader, "this NameNode is no longer the leader: %w", err)
		}
		if x.raft.CurrentTerm() != r.term.Load() || x.raft.State() != raft.Leader {
			return dfs.Errorf(dfs.NotLeader, "this NameNode is no longer the leader")
		}
		heard = x.transport.Heard() // before counting, so that no acknowledgment is missed
		voters := x.raft.GetConfiguration().Configuration()
		if x.transport.MajoritySince(since, r.term.Load(), raft.ServerID(x.id), voters) {
			return nil
		}
	}
}

// readRounds lets concurrent reads share one confirmation. A read only ever
// shares one that starts after the read did: it waits for the next round while
// one is under way.
type readRounds struct {
	check func() error      // one confirmation: confirmLeadership
	spawn func(func()) bool // runs a function in the background, unless shutting down

	mu      sync.Mutex
	running bool       // the goroutine of run exists; enlist sets it, and run clears it
	next    *readRound // the round that new reads join; nil if none waits
}

type readRound struct {
	done chan struct{}
	err  error // set before done is closed
}

// join takes part in the next round and waits for its end, or for that of ctx.
func (q *readRounds) join(ctx context.Context) error {
	round := q.enlist()
	if round == nil {
		return errShuttingDown()
	}
	select {
	case <-round.done:
		return round.err
	case <-ctx.Done():
		return dfs.Errorf(dfs.Timeout, "the leader could not confirm its leadership in time: %w", ctx.Err())
	}
}

// enlist returns the next round, and starts run if it is not running. It returns nil during a shutdown.
func (q *readRounds) enlist() *readRound {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.running {
		if !q.spawn(q.run) {
			return nil
		}
		q.running = true
	}
	if q.next == nil {
		q.next = &readRound{done: make(chan struct{})}
	}
	return q.next
}

// run holds rounds for as long as somebody waits for one.
func (q *readRounds) run() {
	for {
		q.mu.Lock()
		round := q.next
		q.next = nil
		q.running = round != nil
		q.mu.Unlock()
		if round == nil {
			return
		}
		round.err = q.check()
		close(round.done)
	}
}
