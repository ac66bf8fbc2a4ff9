package raftport

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestMajoritySince(t *testing.T) {
	t.Parallel()
	configuration := raft.Configuration{Servers: []raft.Server{
		{ID: "a"}, {ID: "b"}, {ID: "c"}, {ID: "d", Suffrage: raft.Nonvoter}, {ID: "e", Suffrage: raft.Nonvoter},
	}}
	const since, term = 100, 5
	cases := []struct {
		name string
		acks map[raft.ServerID]ack
		want bool
	}{
		{"nobody", nil, false},
		{"one of two", map[raft.ServerID]ack{"b": {term, 101}}, true},
		{"asked before", map[raft.ServerID]ack{"b": {term, 99}, "c": {term, 100}}, false},
		{"in another term", map[raft.ServerID]ack{"b": {4, 101}, "c": {6, 101}}, false},
		{"without a vote", map[raft.ServerID]ack{"d": {term, 101}, "e": {term, 101}}, false},
		{"no member any longer", map[raft.ServerID]ack{"x": {term, 101}, "y": {term, 101}}, false},
	}
	for _, c := range cases {
		tr := &Transport{acks: make(map[raft.ServerID]ack)}
		for id, a := range c.acks {
			tr.acknowledge(id, a)
		}
		if got := tr.MajoritySince(since, term, "a", configuration); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
	tr := &Transport{acks: make(map[raft.ServerID]ack)}
	tr.acknowledge("b", ack{6, 102})
	tr.acknowledge("b", ack{5, 101}) // a late response
	if tr.MajoritySince(since, 5, "a", configuration) || !tr.MajoritySince(since, 6, "a", configuration) {
		t.Error("a late answer took the place of a newer one")
	}
}

// TestCommitIndexKeepsToTheEntries: a follower is told of commits up to the last
// entry of the request, whatever else its log holds.
func TestCommitIndexKeepsToTheEntries(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		leader, _ := newTestTransport(t, "nn1")
		follower, _ := newTestTransport(t, "nn2")
		cases := []struct {
			prev, entries, commit, want uint64
		}{
			{0, 0, 0, 0},  // a heartbeat
			{39, 0, 9, 9}, // an old commit
			{39, 0, 39, 39},
			{39, 0, 43, 39},
			{39, 2, 40, 40},
			{39, 2, 41, 41},
			{39, 2, 43, 41},
			{0, 3, 4, 3}, // a log from its beginning
		}
		received := make(chan uint64)
		go func() {
			for range 2 * len(cases) {
				select {
				case rpc := <-follower.Consumer():
					request := rpc.Command.(*raft.AppendEntriesRequest)
					rpc.Respond(&raft.AppendEntriesResponse{Term: request.Term, Success: true}, nil)
					received <- request.LeaderCommitIndex
				case <-t.Context().Done():
					return
				}
			}
		}()

		pipeline, err := leader.AppendEntriesPipeline("nn2", follower.LocalAddr())
		if err != nil {
			t.Fatal(err)
		}
		defer pipeline.Close()
		ways := map[string]func(args *raft.AppendEntriesRequest) error{
			"alone": func(args *raft.AppendEntriesRequest) error {
				return leader.AppendEntries("nn2", follower.LocalAddr(), args, &raft.AppendEntriesResponse{})
			},
			"in a pipeline": func(args *raft.AppendEntriesRequest) error {
				future, err := pipeline.AppendEntries(args, &raft.AppendEntriesResponse{})
				if err != nil {
					return err
				}
				<-pipeline.Consumer()
				return future.Error()
			},
		}
		for name, send := range ways {
			for _, c := range cases {
				args := &raft.AppendEntriesRequest{RPCHeader: spokenBy("nn1"), Term: 3, PrevLogEntry: c.prev, PrevLogTerm: min(c.prev, 2), LeaderCommitIndex: c.commit}
				for i := range c.entries {
					args.Entries = append(args.Entries, &raft.Log{Index: c.prev + 1 + i, Term: 3})
				}
				if err := send(args); err != nil {
					t.Fatalf("%s: %+v: %v", name, c, err)
				}
				if got := <-received; got != c.want {
					t.Errorf("%s: %+v: the follower is told %d", name, c, got)
				}
			}
		}
	})
}

// spokenBy begins each message of a member.
func spokenBy(id dfs.NodeID) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte("127.0.0.1:7000")}
}
