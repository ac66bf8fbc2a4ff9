package raftport

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/impostor"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestJudgeMessages: what no member sends does not reach raft.
func TestJudgeMessages(t *testing.T) {
	rc := &receiver{view: noView(), terms: newTerms()}
	rc.view.Members = func() []raft.Server { return someConfiguration("nn1", "nn2", "nn3").Servers }
	rc.view.Committed, rc.view.Last = func() uint64 { return 100 }, func() uint64 { return 110 }
	rc.view.EntryTerm = func(index uint64) (uint64, bool) { return 4, index > 50 }
	rc.view.Leader = func() dfs.NodeID { return "nn1" }
	rc.view.CheckEntry = func(data []byte) error {
		if string(data) == "damaged" {
			return errors.New("damaged")
		}
		return nil
	}
	rc.terms.current = func() uint64 { return 5 }
	header := spokenBy
	entries := func(change func(*raft.AppendEntriesRequest)) *raft.AppendEntriesRequest {
		q := &raft.AppendEntriesRequest{RPCHeader: header("nn1"), Term: 5, PrevLogEntry: 110, PrevLogTerm: 4, Entries: someEntries(111, 5, 3), LeaderCommitIndex: 200}
		change(q)
		return q
	}
	entry := func(change func(*raft.Log)) *raft.AppendEntriesRequest {
		return entries(func(q *raft.AppendEntriesRequest) { change(q.Entries[1]) })
	}
	snapshot := func(change func(*raft.InstallSnapshotRequest)) *raft.InstallSnapshotRequest {
		q := &raft.InstallSnapshotRequest{RPCHeader: header("nn1"), SnapshotVersion: 1, Term: 5, LastLogIndex: 200, LastLogTerm: 5, Configuration: raft.EncodeConfiguration(someConfiguration("nn1")), ConfigurationIndex: 7, Size: 10}
		change(q)
		return q
	}
	vote := func(term, index, last uint64) *raft.RequestVoteRequest {
		return &raft.RequestVoteRequest{RPCHeader: header("nn1"), Term: term, LastLogIndex: index, LastLogTerm: last}
	}
	preVote := func(term uint64) *raft.RequestPreVoteRequest {
		return &raft.RequestPreVoteRequest{RPCHeader: header("nn1"), Term: term, LastLogIndex: 1, LastLogTerm: 1}
	}
	same := func(*raft.AppendEntriesRequest) {}
	cases := []struct {
		name    string
		command raft.WithRPCHeader
		from    dfs.NodeID
		want    dfs.Code
	}{
		{"entries", entries(same), "nn1", ""},
		{"a heartbeat", &raft.AppendEntriesRequest{RPCHeader: header("nn1"), Term: 5}, "nn1", ""},
		{"an old leader, whom raft tells", &raft.AppendEntriesRequest{RPCHeader: header("nn1"), Term: 1}, "nn1", ""},
		{"a vote", vote(6, 1, 1), "nn1", ""},
		{"a vote for whom has nothing", vote(6, 0, 0), "nn1", ""},
		{"a pre-vote", preVote(6), "nn1", ""},
		{"a snapshot", snapshot(func(*raft.InstallSnapshotRequest) {}), "nn1", ""},
		{"the leader hands over", &raft.TimeoutNowRequest{RPCHeader: header("nn1")}, "nn1", ""},
		{"a member back from a long absence", vote(5+maxTermJump, 1, 1), "nn1", ""},

		{"speaks for another", entries(same), "nn2", dfs.Conflict},
		{"no address", entries(func(q *raft.AppendEntriesRequest) { q.Addr = nil }), "nn1", dfs.Invalid},
		{"no possible address", entries(func(q *raft.AppendEntriesRequest) { q.Addr = []byte("a\nb:1") }), "nn1", dfs.Invalid},
		{"term 0", &raft.AppendEntriesRequest{RPCHeader: header("nn1")}, "nn1", dfs.Invalid},
		{"the last term", &raft.AppendEntriesRequest{RPCHeader: header("nn1"), Term: 1<<64 - 1}, "nn1", dfs.Invalid},
		{"a term too far", &raft.AppendEntriesRequest{RPCHeader: header("nn1"), Term: 6 + maxTermJump}, "nn1", dfs.Invalid},
		{"a vote too far", vote(6+maxTermJump, 1, 1), "nn1", dfs.Invalid},
		{"a pre-vote too far", preVote(1 << 63), "nn1", dfs.Invalid},
		{"a vote of a later log", vote(6, 1, 7), "nn1", dfs.Invalid},
		{"a vote of a log too long", vote(6, 1<<63, 6), "nn1", dfs.Invalid},
		{"entries of no log", entries(func(q *raft.AppendEntriesRequest) { q.PrevLogTerm = 0 }), "nn1", dfs.Invalid},
		{"entries after the term", entries(func(q *raft.AppendEntriesRequest) { q.PrevLogTerm = 6 }), "nn1", dfs.Invalid},
		{"an index too far", &raft.AppendEntriesRequest{RPCHeader: header("nn1"), Term: 5, PrevLogEntry: 1<<64 - 1, PrevLogTerm: 5}, "nn1", dfs.Invalid},
		{"entries that do not follow", entry(func(e *raft.Log) { e.Index = 113 }), "nn1", dfs.Invalid},
		{"an entry of a term to come", entry(func(e *raft.Log) { e.Term = 6 }), "nn1", dfs.Invalid},
		{"an entry of a term before", entry(func(e *raft.Log) { e.Term = 3 }), "nn1", dfs.Invalid},
		{"an unknown kind of entry", entry(func(e *raft.Log) { e.Type = 6 }), "nn1", dfs.Invalid},
		{"an old kind of entry", entry(func(e *raft.Log) { e.Type = raft.LogAddPeerDeprecated }), "nn1", dfs.Invalid},
		{"no list of members", entry(func(e *raft.Log) { e.Type, e.Data = raft.LogConfiguration, []byte("garbage") }), "nn1", dfs.Invalid},
		{"a command that is damaged", entry(func(e *raft.Log) { e.Data = []byte("damaged") }), "nn1", dfs.Invalid},
		{"another entry where one is committed", entries(func(q *raft.AppendEntriesRequest) {
			q.PrevLogEntry, q.Entries = 90, someEntries(91, 5, 2)
		}), "nn1", dfs.Conflict},
		{"the same entry where one is committed", entries(func(q *raft.AppendEntriesRequest) {
			q.PrevLogEntry, q.Entries = 90, someEntries(91, 4, 2)
		}), "nn1", ""},
		{"a snapshot of nothing", snapshot(func(q *raft.InstallSnapshotRequest) { q.LastLogIndex, q.LastLogTerm, q.ConfigurationIndex = 0, 0, 0 }), "nn1", dfs.Invalid},
		{"a snapshot too far", snapshot(func(q *raft.InstallSnapshotRequest) { q.LastLogIndex = 1 << 50 }), "nn1", dfs.Invalid},
		{"a snapshot of a term too far", snapshot(func(q *raft.InstallSnapshotRequest) { q.Term = 1 << 62 }), "nn1", dfs.Invalid},
		{"a snapshot after the term", snapshot(func(q *raft.InstallSnapshotRequest) { q.LastLogTerm = 6 }), "nn1", dfs.Invalid},
		{"a snapshot with garbage for members", snapshot(func(q *raft.InstallSnapshotRequest) { q.Configuration = []byte("garbage") }), "nn1", dfs.Invalid},
		{"a snapshot with members to come", snapshot(func(q *raft.InstallSnapshotRequest) { q.ConfigurationIndex = 201 }), "nn1", dfs.Invalid},
		{"a snapshot without bytes", snapshot(func(q *raft.InstallSnapshotRequest) { q.Size = 0 }), "nn1", dfs.Invalid},
		{"a snapshot of version 0", snapshot(func(q *raft.InstallSnapshotRequest) { q.SnapshotVersion = 0 }), "nn1", dfs.Invalid},
		{"a snapshot that lacks what is committed", snapshot(func(q *raft.InstallSnapshotRequest) { q.LastLogIndex = 99 }), "nn1", dfs.Conflict},
		{"another hands over", &raft.TimeoutNowRequest{RPCHeader: header("nn2")}, "nn2", dfs.Conflict},
	}
	for _, c := range cases {
		h := c.command.GetRPCHeader()
		m := wire.Message{Command: c.command, Header: &h}
		switch q := c.command.(type) {
		case *raft.AppendEntriesRequest:
			m.Term = q.Term
		case *raft.RequestVoteRequest:
			m.Term = q.Term
		case *raft.RequestPreVoteRequest:
			m.Term = q.Term
		case *raft.InstallSnapshotRequest:
			m.Term, m.Snapshot = q.Term, q
		}
		if err := rc.validate(m, &sender{id: c.from}); dfs.CodeOf(err) != c.want {
			t.Errorf("%s: %v", c.name, err)
		}
		if q, ok := m.Command.(*raft.AppendEntriesRequest); ok && c.want == "" && q.LeaderCommitIndex > q.PrevLogEntry+uint64(len(q.Entries)) {
			t.Errorf("%s: raft is told that entry %d is committed", c.name, q.LeaderCommitIndex)
		}
	}
	h := header("nn9")
	heartbeat := wire.Message{Command: &raft.AppendEntriesRequest{RPCHeader: h, Term: 5}, Header: &h, Term: 5}
	if err := rc.validate(heartbeat, &sender{id: "nn9"}); !errors.Is(err, errNoMember) {
		t.Errorf("a stranger: %v", err)
	}
	if err := rc.validate(heartbeat, &sender{id: "nn9", vouched: true}); err != nil {
		t.Errorf("one whom others know: %v", err)
	}
}

// TestMessagesHaveAnEnd: a message that has begun and does not go on ends its
// connection, and one that goes on too slowly does; between messages nothing does.
func TestMessagesHaveAnEnd(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer here.Close()
		defer there.Close()
		deadlines := &bothDeadlines{Conn: here}
		p := &pacedReader{conn: deadlines}
		go func() { _, _ = there.Write(make([]byte, 4)) }()
		read := func() {
			t.Helper()
			if _, err := p.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
		}
		read()
		if !deadlines.read.IsZero() {
			t.Error("an idle connection has a deadline")
		}
		p.begin()
		read()
		if left := time.Until(deadlines.read); left <= 0 || left > messageIdle {
			t.Errorf("the rest of a message has %s", left)
		}
		p.since = p.since.Add(-messageGrace + time.Second)
		read()
		if left := time.Until(deadlines.read); left > time.Second+time.Millisecond {
			t.Errorf("one byte in %s gives another %s", messageGrace, left)
		}
		p.pause()
		read()
		if !deadlines.read.IsZero() {
			t.Error("an idle connection has the deadline of the message before")
		}
	})
}

// TestAnswersOfAnImpossibleTerm: a peer that answers with a term that cannot be
// does not make the leader step down.
func TestAnswersOfAnImpossibleTerm(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		liar, s := newTestTransport(t, "nn2")
		us, _ := newTestTransport(t, "nn1")
		respondAll(t, liar, func(command any) any {
			const far = 1 << 63
			switch command.(type) {
			case *raft.AppendEntriesRequest:
				return &raft.AppendEntriesResponse{Term: far}
			case *raft.RequestVoteRequest:
				return &raft.RequestVoteResponse{Term: far}
			case *raft.RequestPreVoteRequest:
				return &raft.RequestPreVoteResponse{Term: far}
			case *raft.InstallSnapshotRequest:
				return &raft.InstallSnapshotResponse{Term: far}
			}
			return nil
		})
		to, h := raft.ServerAddress(s.Addr().String()), spokenBy("nn1")
		for name, err := range map[string]error{
			"entries":    us.AppendEntries("nn2", to, &raft.AppendEntriesRequest{RPCHeader: h, Term: 3}, new(raft.AppendEntriesResponse)),
			"a vote":     us.RequestVote("nn2", to, &raft.RequestVoteRequest{RPCHeader: h, Term: 3}, new(raft.RequestVoteResponse)),
			"a pre-vote": us.RequestPreVote("nn2", to, &raft.RequestPreVoteRequest{RPCHeader: h, Term: 3}, new(raft.RequestPreVoteResponse)),
			"a snapshot": us.InstallSnapshot("nn2", to, &raft.InstallSnapshotRequest{RPCHeader: h, SnapshotVersion: 1, Term: 3, LastLogIndex: 1, LastLogTerm: 1, Configuration: raft.EncodeConfiguration(someConfiguration("nn1")), Size: 1}, new(raft.InstallSnapshotResponse), strings.NewReader("x")),
		} {
			if dfs.CodeOf(err) != dfs.Invalid || !strings.Contains(err.Error(), "elections cannot explain") {
				t.Errorf("the answer to %s: %v", name, err)
			}
		}
		pipeline, err := us.AppendEntriesPipeline("nn2", to)
		if err != nil {
			t.Fatal(err)
		}
		defer pipeline.Close()
		if _, err := pipeline.AppendEntries(&raft.AppendEntriesRequest{RPCHeader: h, Term: 3}, new(raft.AppendEntriesResponse)); err != nil {
			t.Fatal(err)
		}
		virtual.Eventually(t, "the pipeline breaks", func() bool {
			select {
			case response := <-pipeline.Consumer():
				t.Fatalf("raft is told of term %d", response.Response().Term)
			default:
			}
			_, err := pipeline.AppendEntries(&raft.AppendEntriesRequest{RPCHeader: h, Term: 3}, new(raft.AppendEntriesResponse))
			return err != nil
		})
	})
}

// TestOneMemberTakesNoPlaceOfAnother: of too many connections the one goes that
// was not used for the longest time.
func TestOneMemberTakesNoPlaceOfAnother(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		at, s := newTestTransport(t, "nn1")
		respondAll(t, at, func(any) any { return &raft.AppendEntriesResponse{Term: 3, Success: true} })
		to := raft.ServerAddress(s.Addr().String())
		used := impostor.NewOn(t, host(t), impostor.Greeting("nn2", clusterA, ""))
		heartbeat := func() {
			t.Helper()
			request := &raft.AppendEntriesRequest{RPCHeader: spokenBy("nn2"), Term: 3}
			if err := used.AppendEntries("nn1", to, request, new(raft.AppendEntriesResponse)); err != nil {
				t.Fatal(err)
			}
		}
		heartbeat()
		for range 5 * maxPerMember {
			conn := port.Dial(t, s.Addr().String())
			if w, err := impostor.Greet(conn, impostor.Greeting("nn2", clusterA, "")); err != nil || w.Status != wire.StatusOK {
				t.Fatalf("status %d, %v", w.Status, err)
			}
			heartbeat() // on the same connection
		}
		virtual.Eventually(t, "the others are closed", func() bool {
			s.connections.mu.Lock()
			defer s.connections.mu.Unlock()
			return len(s.connections.open) <= maxPerMember
		})
	})
}
