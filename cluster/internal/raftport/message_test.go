package raftport

import (
	"bufio"
	"bytes"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/impostor"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func someConfiguration(ids ...string) raft.Configuration {
	var c raft.Configuration
	for i, id := range ids {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress("127.0.0.1:" + string(rune('1'+i)))})
	}
	return c
}

func someEntries(first, term uint64, count int) []*raft.Log {
	var entries []*raft.Log
	for i := range count {
		entries = append(entries, &raft.Log{Index: first + uint64(i), Term: term, Type: raft.LogCommand, Data: []byte("entry"), AppendedAt: time.UnixMilli(1e12)})
	}
	return entries
}

// spoken are messages as a member sends them.
func spoken() (appends *raft.AppendEntriesRequest, vote *raft.RequestVoteRequest, preVote *raft.RequestPreVoteRequest, snapshot *raft.InstallSnapshotRequest, now *raft.TimeoutNowRequest) {
	h := spokenBy("nn1")
	entries := append(someEntries(301, 2, 3), &raft.Log{Index: 304, Term: 70000, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(someConfiguration("nn1", "nn2"))})
	return &raft.AppendEntriesRequest{RPCHeader: h, Term: 1 << 40, PrevLogEntry: 300, PrevLogTerm: 2, Entries: entries, LeaderCommitIndex: 302},
		&raft.RequestVoteRequest{RPCHeader: h, Term: 9, LastLogIndex: 300, LastLogTerm: 8, LeadershipTransfer: true},
		&raft.RequestPreVoteRequest{RPCHeader: h, Term: 9, LastLogIndex: 300, LastLogTerm: 8},
		&raft.InstallSnapshotRequest{RPCHeader: h, SnapshotVersion: 1, Term: 9, LastLogIndex: 300, LastLogTerm: 8, Configuration: raft.EncodeConfiguration(someConfiguration("nn1")), ConfigurationIndex: 1, Size: 5},
		&raft.TimeoutNowRequest{RPCHeader: h}
}

// TestWireIsThatOfRaft sends all messages with raft's own transport, and reads the
// answers with it.
func TestWireIsThatOfRaft(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		at, s := newTestTransport(t, "nn2")
		at.terms.current = func() uint64 { return 1 << 40 }
		appends, vote, preVote, snapshot, now := spoken()
		h := spokenBy("nn2")
		responses := []any{
			&raft.AppendEntriesResponse{RPCHeader: h, Term: 1 << 40, LastLog: 127, Success: true, NoRetryBackoff: true},
			&raft.RequestVoteResponse{RPCHeader: h, Term: 128, Granted: true},
			&raft.RequestPreVoteResponse{RPCHeader: h, Term: 9, Granted: true},
			&raft.InstallSnapshotResponse{RPCHeader: h, Term: 9, Success: true},
			&raft.TimeoutNowResponse{RPCHeader: h},
		}
		from := impostor.NewOn(t, host(t), impostor.Greeting("nn1", clusterA, ""))
		to := raft.ServerAddress(s.Addr().String())
		got := []any{new(raft.AppendEntriesResponse), new(raft.RequestVoteResponse), new(raft.RequestPreVoteResponse), new(raft.InstallSnapshotResponse), new(raft.TimeoutNowResponse)}
		sends := []func() error{
			func() error { return from.AppendEntries("nn2", to, appends, got[0].(*raft.AppendEntriesResponse)) },
			func() error { return from.RequestVote("nn2", to, vote, got[1].(*raft.RequestVoteResponse)) },
			func() error { return from.RequestPreVote("nn2", to, preVote, got[2].(*raft.RequestPreVoteResponse)) },
			func() error {
				return from.InstallSnapshot("nn2", to, snapshot, got[3].(*raft.InstallSnapshotResponse), strings.NewReader("state"))
			},
			func() error { return from.TimeoutNow("nn2", to, now, got[4].(*raft.TimeoutNowResponse)) },
		}
		for i, want := range []any{appends, vote, preVote, snapshot, now} {
			received := make(chan raft.RPC, 1)
			go func() {
				rpc := <-at.Consumer()
				if rpc.Reader != nil {
					if state, err := io.ReadAll(rpc.Reader); err != nil || string(state) != "state" {
						t.Errorf("the snapshot holds %q, %v", state, err)
					}
				}
				rpc.Respond(responses[i], nil)
				received <- rpc
			}()
			if err := sends[i](); err != nil {
				t.Fatalf("%T: %v", want, err)
			}
			if rpc := <-received; !sameMessage(rpc.Command, want) {
				t.Errorf("%T arrives as\n%+v, was sent as\n%+v", want, rpc.Command, want)
			}
			if !reflect.DeepEqual(got[i], responses[i]) {
				t.Errorf("answered %+v, read as %+v", responses[i], got[i])
			}
		}
	})
}

// sameMessage compares messages but for the zones of their times.
func sameMessage(got, want any) bool {
	if a, ok := got.(*raft.AppendEntriesRequest); ok {
		w := want.(*raft.AppendEntriesRequest)
		for i := range min(len(a.Entries), len(w.Entries)) {
			if !a.Entries[i].AppendedAt.Equal(w.Entries[i].AppendedAt) {
				return false
			}
			a.Entries[i].AppendedAt = w.Entries[i].AppendedAt
		}
	}
	return reflect.DeepEqual(got, want)
}

// zeros goes on for ever.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

// TestLongestMessages: what a member may send is read, and what it may not is cut
// off where it ends, however it comes.
func TestLongestMessages(t *testing.T) {
	whole := func(count, size int) []byte {
		args := &raft.AppendEntriesRequest{RPCHeader: spokenBy("nn1"), Term: 3}
		for i := range count {
			args.Entries = append(args.Entries, &raft.Log{Index: uint64(i + 1), Term: 3, Data: make([]byte, size)})
		}
		return impostor.Recorded(t, func(tr *raft.NetworkTransport) {
			_ = tr.AppendEntries("nn2", "x", args, new(raft.AppendEntriesResponse))
		})
	}
	for name, c := range map[string]struct {
		count, size int
		want        dfs.Code
	}{
		"as long as is sent": {wire.MaxSent / wire.MaxEntrySize, wire.MaxEntrySize, ""},
		"too long":           {33, wire.MaxEntrySize, dfs.TooLarge},
		"an entry too long":  {1, wire.MaxEntrySize + 1, dfs.Invalid},
		"entries too many":   {wire.MaxAppendEntries + 1, 1, dfs.Invalid},
	} {
		data := whole(c.count, c.size)
		m, err := wire.ReadMessage(bufio.NewReader(bytes.NewReader(data[1:])), data[0], wire.MaxMessage)
		if dfs.CodeOf(err) != c.want {
			t.Errorf("%s: %v", name, err)
		}
		if err == nil && len(m.Command.(*raft.AppendEntriesRequest).Entries) != c.count {
			t.Errorf("%s: %d entries arrive", name, len(m.Command.(*raft.AppendEntriesRequest).Entries))
		}
	}
}

// FuzzMessage reads arbitrary bytes as a message and has it judged. Whatever gets
// through can be stored by raft, and read again.
func FuzzMessage(f *testing.F) {
	appends, vote, preVote, snapshot, now := spoken()
	for _, send := range []func(*raft.NetworkTransport){
		func(tr *raft.NetworkTransport) {
			_ = tr.AppendEntries("nn2", "x", appends, new(raft.AppendEntriesResponse))
		},
		func(tr *raft.NetworkTransport) { _ = tr.RequestVote("nn2", "x", vote, new(raft.RequestVoteResponse)) },
		func(tr *raft.NetworkTransport) {
			_ = tr.RequestPreVote("nn2", "x", preVote, new(raft.RequestPreVoteResponse))
		},
		func(tr *raft.NetworkTransport) {
			_ = tr.InstallSnapshot("nn2", "x", snapshot, new(raft.InstallSnapshotResponse), strings.NewReader("state"))
		},
		func(tr *raft.NetworkTransport) { _ = tr.TimeoutNow("nn2", "x", now, new(raft.TimeoutNowResponse)) },
	} {
		f.Add(impostor.Recorded(f, send))
	}
	f.Add([]byte("\x00\x81\xa7Entries\xdd\xff\xff\xff\xff\x81\xa4Data\xc6\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) == 0 {
			return
		}
		r := bytes.NewReader(data[1:])
		m, err := wire.ReadMessage(bufio.NewReaderSize(r, 16), data[0], 1<<16)
		if err != nil {
			return
		}
		rc := &receiver{view: noView(), terms: newTerms()}
		rc.view.Members = func() []raft.Server { return someConfiguration("nn1", "nn2").Servers }
		if rc.validate(m, &sender{id: "nn1"}) != nil {
			return
		}
		if string(m.Header.ID) != "nn1" || m.Term > maxTermJump {
			t.Fatalf("%+v got through", m.Command)
		}
		if q, ok := m.Command.(*raft.AppendEntriesRequest); ok {
			for i, e := range q.Entries {
				if e.Index != q.PrevLogEntry+1+uint64(i) {
					t.Fatalf("entry %d got through behind %d", e.Index, q.PrevLogEntry)
				}
				if e.Type == raft.LogConfiguration {
					raft.DecodeConfiguration(e.Data) // it panics when it cannot
				}
			}
		}
		if m.Snapshot != nil {
			raft.DecodeConfiguration(m.Snapshot.Configuration)
		}
	})
}
