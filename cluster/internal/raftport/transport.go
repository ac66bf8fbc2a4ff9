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

// Transport wraps raft's NetworkTransport, and changes it in these ways:
//
//   - The accepting side is replaced by receiver, which validates each message.
//   - A response with an implausible term is treated as a failure. See terms.
//   - The commit index in a request never exceeds the last entry of that request. See bound.
//   - Raft's fast path for heartbeats is off, because it can raise the term behind the back of a node that has
//     just won an election (hashicorp/raft#695). heartbeat.go has a safe fast path.
//   - The Transport records when each acknowledged request was sent, so that MajoritySince can confirm leadership.
//     Raft's VerifyLeader also counts responses to requests that were sent before it was called. A leader that was
//     paused for longer than an election would find such responses in its sockets, and believe that it still leads.
//   - The Transport records what each peer has acknowledged and voted for. It discards a response if the process
//     that sent it has been replaced since. See package seat.
//   - Raft sees no acknowledgement of an entry before the entry is durable on this node. See accept.
//   - A follower compares the content of the previous entry, not only its term. See validateContent.
//   - A follower that becomes reachable again gets its entries at once. See awaitReachable.
//   - A pipeline closes itself when raft stops reading its responses. See pipeline.
//   - A vote request is repeated if its pooled connection was closed. See skipClosedConnections.
type Transport struct {
	*raft.NetworkTransport
	seats     *seat.Table
	receiver  *receiver
	terms     *terms
	followers *followers
	spawn     func(func()) bool // Port.spawn

	clock     atomic.Uint64 // counts events; orders them without trusting a wall clock
	mu        sync.Mutex
	acks      map[raft.ServerID]ack        // the latest of each peer; guarded by mu
	nextAck   chan struct{}                // closed at the next acknowledgement; nil without waiters; guarded by mu
	pipelines map[*pipeline]pipelineTarget // that raft has open; guarded by mu
}

// pipelineTarget is the process that a pipeline leads to: the holder of the seat of id when the pipeline was opened.
// changes is the seat's count of changes at that time; see seat.Table.State.
type pipelineTarget struct {
	id      raft.ServerID
	changes uint64
}

// ack is a peer's acknowledgement of a request. It proves that the peer had not entered a later term than the
// request's at some moment after the request was sent.
type ack struct {
	term uint64 // of the request
	sent uint64 // Transport.clock when the request was sent
}

// NewTransport returns raft's transport over p, and makes p hand its accepted connections to that transport.
// A received snapshot is stored in incoming before raft sees it.
func NewTransport(p *Port, incoming *raftdir.Incoming, logger hclog.Logger) *Transport {
	receiver := newReceiver(p, incoming, logger)
	p.handOff = receiver.serve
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
		pipelines: make(map[*pipeline]pipelineTarget),
	}
}

// Consumer is part of raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.receiver.consume }

// SetHeartbeatHandler does nothing, which raft.Transport allows.
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntries sends entries or a heartbeat to a follower, and records its acknowledgement. It is part of
// raft.Transport, so a rejection by the follower is reported in resp, not as an error.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	bound(args) // limits the commit index to the entries sent
	trim(args)  // limits the size of the message
	if !isHeartbeat(args) {
		if err := t.awaitReachable(id, args.Term); err != nil {
			return err
		}
		// The checksum lets the follower compare the content of the previous entry (validateContent).
		// Pipelined requests need none, because raft opens a pipeline only after a request has succeeded here.
		wire.SetPrevChecksum(args, t.receiver.view.Checksum(args.PrevLogEntry, args.PrevLogTerm))
	}
	sent := t.Now()
	changes := t.changes(id)
	err := t.NetworkTransport.AppendEntries(id, target, args, resp)
	t.followers.recordRequest(id, err)
	if err == nil {
		err = t.terms.check(resp.Term, nil)
	}
	if err != nil {
		return err
	}
	if !resp.Success || resp.Term > args.Term {
		return nil // rejected: there is no acknowledgement to record
	}
	if err := t.accept(t.receiver.ctx, id, changes, args); err != nil {
		return err
	}
	t.acknowledge(id, ack{term: args.Term, sent: sent})
	return nil
}

// accept records that follower id has acknowledged args, once the entries are durable on this node. If it returns
// an error, raft must not see the acknowledgement. changes is the result of t.changes before args was sent.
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
	if err != nil {
		return err
	}
	if !resp.Success || resp.Term > args.Term {
		return nil // rejected: there is no acknowledgement to record
	}
	acked := seat.Memory{Term: args.Term, Index: args.LastLogIndex, LastTerm: args.LastLogTerm}
	return t.seats.Remember(dfs.NodeID(id), changes, acked)
}

// changes returns how often the process that acts as id has changed. It is read before a request, so that
// seat.Table.Remember can refuse the response if the process was replaced meanwhile.
func (t *Transport) changes(id raft.ServerID) uint64 {
	_, _, changes := t.seats.State(dfs.NodeID(id))
	return changes
}

func (t *Transport) addPipeline(p *pipeline, target pipelineTarget) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pipelines[p] = target
}

func (t *Transport) removePipeline(p *pipeline) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.pipelines, p)
}

// HoldsOldLine tells whether raft still has a pipeline open to a process that has
// lost the seat of id.
func (t *Transport) HoldsOldLine(id raft.ServerID) bool {
	changes := t.changes(id)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, target := range t.pipelines {
		if target.id == id && target.changes != changes {
			return true
		}
	}
	return false
}

// appended returns the term and the last entry that a follower acknowledges when it accepts args.
func appended(args *raft.AppendEntriesRequest) seat.Memory {
	m := seat.Memory{Term: args.Term, Index: args.PrevLogEntry, LastTerm: args.PrevLogTerm}
	if n := len(args.Entries); n > 0 {
		m.Index, m.LastTerm = args.PrevLogEntry+uint64(n), args.Entries[n-1].Term
	}
	return m
}

// bound lowers the commit index of a request to the last entry that the request covers, so that a follower never
// applies an entry that it has not compared with the leader's log.
//
// The Raft paper (figure 2) has the follower cap the commit index at "the index of the last new entry".
// hashicorp/raft caps it at the end of the follower's log instead, and its leader may send a commit index far beyond
// the entries of the request. After a snapshot, a follower may still hold entries in that range that were never
// committed, and would apply them.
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
	if t.nextAck != nil {
		close(t.nextAck)
		t.nextAck = nil
	}
}

// Heard returns a channel that is closed at the next acknowledgement of any peer, when MajoritySince may have changed.
func (t *Transport) Heard() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.nextAck == nil {
		t.nextAck = make(chan struct{})
	}
	return t.nextAck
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
		latest := t.acks[s.ID]
		acknowledged := latest.term == term && latest.sent > since
		if s.ID == self || acknowledged {
			votes++
		}
	}
	return votes > voters/2
}
