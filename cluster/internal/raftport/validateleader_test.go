package raftport

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestADoubtedLeaderIsNotDeposed(t *testing.T) {
	doubts, told := false, 0
	view := noView()
	view.Term = func() uint64 { return 6 }
	view.NewLeader = func() { doubts, told = true, told+1 }
	view.DoubtsLeader = func() bool { return doubts }
	rc := &receiver{view: view}
	for i, step := range []struct {
		sender   leaderTerm
		compared bool // the leader has confirmed the committed entries before
		refused  bool
		told     int
	}{
		{leaderTerm{"nn3", 5}, false, true, 1},
		{leaderTerm{"nn3", 5}, false, true, 1},
		{leaderTerm{"nn3", 5}, true, false, 1},
		{leaderTerm{"nn3", 7}, false, false, 2},
		{leaderTerm{"nn2", 7}, false, false, 3},
	} {
		doubts = doubts && !step.compared
		if err := rc.validateLeader(step.sender); (err != nil) != step.refused || told != step.told {
			t.Errorf("step %d: %v, after %d new leaders", i, err, told)
		}
	}
}

// The log here has the entries 1 to 10 of term 4, and only the first is known to be committed.
func TestATermThatIsUsedTwiceChangesNoLog(t *testing.T) {
	own, foreign := &raft.Log{Data: []byte("own")}, &raft.Log{Data: []byte("foreign")}
	rc := &receiver{view: noView()}
	rc.view.Committed, rc.view.Last = func() uint64 { return 1 }, func() uint64 { return 10 }
	rc.view.Checksum = func(index, term uint64) uint32 {
		if index > 10 || term != 4 {
			return 0
		}
		return wire.Checksum(own)
	}
	for name, test := range map[string]struct {
		index, term    uint64 // of the next entry
		previous, next *raft.Log
		want           dfs.Code
	}{
		"the true leader appends":              {11, 5, own, foreign, ""},
		"it repeats an entry":                  {9, 4, own, own, ""},
		"it replaces an uncommitted entry":     {9, 5, own, foreign, ""},
		"it knows no checksum":                 {11, 5, &raft.Log{Type: raft.LogNoop}, foreign, ""},
		"a rolled-back leader appends":         {11, 5, foreign, foreign, dfs.Conflict},
		"it would replace the tail":            {9, 5, foreign, foreign, dfs.Conflict},
		"its history parts within the request": {9, 4, own, foreign, dfs.Conflict},
	} {
		q := &raft.AppendEntriesRequest{Term: 5, PrevLogEntry: test.index - 1, PrevLogTerm: 4, Entries: []*raft.Log{{Index: test.index, Term: test.term, Data: test.next.Data}}}
		wire.SetPrevChecksum(q, wire.Checksum(test.previous))
		if err := rc.validateEntries(q); dfs.CodeOf(err) != test.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestALeaderSendsTheChecksumOfThePreviousEntry(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const own = 7
		leader, leaderPort := newTestTransport(t, "nn1")
		follower, followerPort := newTestTransport(t, "nn2")
		followerPort.view.Checksum = func(uint64, uint64) uint32 { return own }
		respondAll(t, follower, func(any) any { return &raft.AppendEntriesResponse{Term: 3, Success: true} })
		for _, checksum := range []uint32{own, own + 1} {
			leaderPort.view.Checksum = func(uint64, uint64) uint32 { return checksum }
			var response raft.AppendEntriesResponse
			err := leader.AppendEntries("nn2", follower.LocalAddr(), &raft.AppendEntriesRequest{RPCHeader: spokenBy("nn1"), Term: 3, PrevLogEntry: 9, PrevLogTerm: 2}, &response)
			if accepted := err == nil && response.Success; accepted != (checksum == own) {
				t.Errorf("the follower has the checksum %d, and the leader %d: accepted: %t, error: %v", own, checksum, accepted, err)
			}
		}
	})
}
