package raftport

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/internal/seat"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxPooledConnections = 3 // for each peer
	rpcTimeout           = 10 * time.Second
)

// Transport wraps raft's NetworkTransport, and changes it in the following ways. pipeline.go and votes.go
// describe one more change each.
//
// The accepting side is replaced. See receiver.
//
// A response with an implausible term is treated as a failure. See terms.
//
// A follower hears of no commit beyond the entries that it was asked about. See
// bound.
//
// Raft's fast path for heartbeats is off: it can raise the term behind the back of
// a node that has just won an election (hashicorp/raft#695). heartbeat.go has a
// safe one.
//
// It remembers when each peer last acknowledged this leader, by the time the
// request was sent. Raft's VerifyLeader also counts a response to a request
// that was under way already when it was called: a leader that was paused for
// longer than an election would find such responses in its sockets, and take
// itself for the leader still.
//
// It remembers what each peer has acknowledged and voted for, and does not count
// the response of a process that another one has replaced since. See package seat.
//
// Raft sees no acknowledgement of an entry before that is durable on this node. See
// accept.
//
// A follower compares the content of the previous entry, not only its term. See validateContent.
//
// A follower that returns gets its entries at once. See awaitReachable.
type Transport struct {
	*raft.NetworkTransport
	seats     *seat.Table
	receiver  *receiver
	terms     *terms
	followers *followers
	spawn     func(func()) bool // Port.spawn

	clock atomic.Uint64 // counts events; orders them without trusting a wall clock
	mu    sync.Mutex
	acks  map[raft.ServerID]ack // the latest of each peer; guarded by mu
	next  chan struct{}         // closed at the next acknowledgement; nil when nobody waits for it; guarded by mu
	lines map[*pipeline]line    // that raft has open; guarded by mu
}

// line says which process a pipeline leads to: the one that held the seat of id when the pipeline was opened.
// changes is the seat's count of changes at that time; see seat.Table.State.
type line struct {
	id      raft.ServerID
	changes uint64
}

// ack says that a peer was in term, and not in a later one, at some moment
// after the event numbered sent.
type ack struct {
	term uint64
	sent uint64
}

// NewTransport makes what raft speaks through p. Snapshots go to in first.
func NewTransport(p *Port, in *raftdir.Incoming, logger hclog.Logger) *Transport {
	receiver := newReceiver(p, in, logger)
	p.carry = receiver.serve
	return &Transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:  p,
			MaxPool: maxPooledConnections,
			Timeout: rpcTimeout,
			Logger:  logger,
		}),
		seats:     p.Seats,
		receiver:  receiver,
		terms:     receiver.terms,
		followers: newFollowers(),
		spawn:     p.spawn,
		acks:      make(map[raft.ServerID]ack),
		lines:     make(map[*pipeline]line),
	}
}

// Consumer is part of raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.receiver.consume }

// SetHeartbeatHandler does nothing, which raft.Transport allows.
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntries also carries the heartbeats.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	bound(args)
	trim(args)
	if !isHeartbeat(args) {
		if err := t.awaitReachable(id, args.Term); err != nil {
			return err
		}
		// For the follower's validateContent. A pipeline needs no checksum: it continues a request that succeeded here.
		wire.SetPrevChecksum(args, t.receiver.view.Checksum(args.PrevLogEntry, args.PrevLogTerm))
	}
	sent, changes := t.Now(), t.changes(id)
	err := t.NetworkTransport.AppendEntries(id, target, args, resp)
	t.followers.recordRequest(id, err)
	if err == nil {
		err = t.terms.check(resp.Term, nil)
	}
	if err != nil || !resp.Success || resp.Term > args.Term {
		return err
	}
	if err := t.accept(t.receiver.ctx, id, changes, args); err != nil {
		return err
	}
	t.acknowledge(id, ack{term: args.Term, sent: sent})
	return nil
}

// accept returns nil when raft may see that a follower has carried out args.
//
// A leader syncs its log while it replicates, and raft counts the leader's copy before that sync has ended. But
// each commit needs a follower's response, too. accept holds the response back until the sync has ended, so
// "committed" still means durable on a majority and on the leader. A heartbeat names no entry, and does not wait.
// A snapshot need not wait either, since it holds only what is committed.
func (t *Transport) accept(ctx context.Context, id raft.ServerID, changes uint64, args *raft.AppendEntriesRequest) error {
	t.receiver.contacts.recordFollower(id)
	acked := appended(args)
	if await := t.receiver.view.AwaitDurable; await != nil {
		if err := await(ctx, acked.Index); err != nil {
			return err
		}
	}
	if err := t.seats.Remember(dfs.NodeID(id), changes, acked); err != nil {
		return err
	}
	t.followers.recordReplicated(id, acked)
	return nil
}

// InstallSnapshot is part of raft.Transport.
func (t *Transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.awaitReachable(id, args.Term); err != nil {
		return err
	}
	changes := t.changes(id)
	err := t.NetworkTransport.InstallSnapshot(id, target, args, resp, data)
	t.followers.recordRequest(id, err)
	if err == nil {
		err = t.terms.check(resp.Term, nil)
	}
	if err != nil || !resp.Success || resp.Term > args.Term {
		return err
	}
	return t.seats.Remember(dfs.NodeID(id), changes, seat.Memory{Term: args.Term, Index: args.LastLogIndex, LastTerm: args.LastLogTerm})
}

// changes returns how often the process that acts as id has changed. It is read before a request, so that
// seat.Table.Remember can refuse the response if the process was replaced meanwhile.
func (t *Transport) changes(id raft.ServerID) uint64 {
	_, _, changes := t.seats.State(dfs.NodeID(id))
	return changes
}

func (t *Transport) addLine(p *pipeline, l line) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines[p] = l
}

func (t *Transport) removeLine(p *pipeline) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.lines, p)
}

// HoldsOldLine tells whether raft still has a pipeline open to a process that has
// lost the seat of id.
func (t *Transport) HoldsOldLine(id raft.ServerID) bool {
	changes := t.changes(id)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.lines {
		if l.id == id && l.changes != changes {
			return true
		}
	}
	return false
}

// appended is what a follower acknowledges that has carried out args.
func appended(args *raft.AppendEntriesRequest) seat.Memory {
	m := seat.Memory{Term: args.Term, Index: args.PrevLogEntry, LastTerm: args.PrevLogTerm}
	if n := len(args.Entries); n > 0 {
		m.Index, m.LastTerm = args.PrevLogEntry+uint64(n), args.Entries[n-1].Term
	}
	return m
}

// bound keeps the commit index within what the request compares: "the index of
// the last new entry", as the Raft paper has it in figure 2. Raft takes the end
// of the follower's log instead, and sends a commit index that is newer than the
// entries beside it, by as much as it waited before it tried a peer again. After
// a snapshot a follower may hold more entries than the request speaks of, that
// were never committed: it would apply them.
func bound(args *raft.AppendEntriesRequest) {
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, args.PrevLogEntry+uint64(len(args.Entries)))
}

// acknowledge records a, unless id has acknowledged a later request already, and wakes the callers of Heard.
func (t *Transport) acknowledge(id raft.ServerID, a ack) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a.sent <= t.acks[id].sent {
		return
	}
	t.acks[id] = a
	if t.next != nil {
		close(t.next)
		t.next = nil
	}
}

// Heard returns a channel that is closed when a peer acknowledges something anew.
func (t *Transport) Heard() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.next == nil {
		t.next = make(chan struct{})
	}
	return t.next
}

// Now advances the logical clock, and returns a value to pass to MajoritySince.
func (t *Transport) Now() uint64 { return t.clock.Add(1) }

// MajoritySince tells whether a majority of the voters, self among them,
// acknowledged the leader of term in response to a request sent after since.
func (t *Transport) MajoritySince(since, term uint64, self raft.ServerID, c raft.Configuration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	voters, votes := 0, 0
	for _, s := range c.Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if a := t.acks[s.ID]; s.ID == self || a.term == term && a.sent > since {
			votes++
		}
	}
	return votes > voters/2
}
