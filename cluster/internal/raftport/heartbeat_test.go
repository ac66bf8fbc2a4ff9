package raftport

import (
	"context"
	"testing"

	"github.com/hashicorp/raft"
)

// TestHeartbeatsBesideABusyLoop: nobody takes requests here. What has to wait for raft
// fails, because the port is closed.
func TestHeartbeatsBesideABusyLoop(t *testing.T) {
	closed, cancel := context.WithCancel(t.Context())
	cancel()
	c := &session{receiver: &receiver{view: noView(), ctx: closed, consume: make(chan raft.RPC)}}
	c.view.Term = func() uint64 { return 5 }
	h := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	for name, command := range map[string]any{
		"an earlier term":     &raft.AppendEntriesRequest{RPCHeader: h, Term: 4},
		"a later term":        &raft.AppendEntriesRequest{RPCHeader: h, Term: 6},
		"the first entries":   &raft.AppendEntriesRequest{RPCHeader: h, Term: 5, Entries: someEntries(1, 5, 1)},
		"a probe of the log":  &raft.AppendEntriesRequest{RPCHeader: h, Term: 5, PrevLogEntry: 3, PrevLogTerm: 5},
		"an unknown protocol": &raft.AppendEntriesRequest{Term: 5},
		"a vote":              &raft.RequestVoteRequest{RPCHeader: h, Term: 5},
	} {
		if _, err := c.callRaft(raft.RPC{Command: command}); err == nil {
			t.Errorf("%s: acknowledged without raft", name)
		}
	}
	heartbeat := raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: h, Term: 5}}
	response, err := c.callRaft(heartbeat)
	if got, ok := response.Response.(*raft.AppendEntriesResponse); err != nil || !ok || !got.Success || got.Term != 5 {
		t.Errorf("a heartbeat of this term: %+v, %v", response.Response, err)
	}

	c.consume = make(chan raft.RPC, 1) // a loop that is ready
	if _, _ = c.callRaft(heartbeat); len(c.consume) != 1 {
		t.Error("raft did not get a heartbeat although it was idle")
	}
}
