package raftport

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestQuorumContact(t *testing.T) {
	old := time.Now().Add(-time.Hour)
	at := func(seconds int) time.Time { return old.Add(time.Duration(seconds) * time.Second) }
	transport := &Transport{receiver: new(receiver)}
	transport.receiver.contacts.followers = map[raft.ServerID]time.Time{"a": at(1), "b": at(2), "c": at(3), "n": at(4)}
	for voters, want := range map[string]time.Time{"a": at(1), "ab": at(2), "abc": at(2), "abcx": at(2), "ax": at(1), "axy": {}} {
		var others []raft.Server
		for _, id := range voters {
			others = append(others, raft.Server{ID: raft.ServerID(string(id))})
		}
		if got := transport.QuorumContact(others); !got.Equal(want) {
			t.Errorf("with the other voters %q: %s instead of %s", voters, got, want)
		}
	}
	if before := time.Now(); transport.QuorumContact(nil).Before(before) {
		t.Error("a sole voter is not its own majority")
	}
}
