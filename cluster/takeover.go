package cluster

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftport"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// takeOverAfter is how long a follower must have had no link with its leader: one more round of
// probes, on both sides.
const takeOverAfter = linkInterval + raftport.ProbeTimeout

// lostLink is a leader with which this follower has no link, and since when. Two members have a link
// if each can open a connection to the other.
//
// After a wrong MTU, or behind a firewall, the leader's heartbeats still pass on old connections, so
// Raft calls no election. The leader cannot decide either: to it, the others look the same whether the
// fault is its own or theirs, and it could not ask one to take over. So the followers decide.
type lostLink struct {
	leader dfs.NodeID // "" for none
	since  time.Time
}

// record takes in a round of probes, and tells whether the link has been lost for long enough.
func (l *lostLink) record(leader dfs.NodeID) (lasts bool) {
	if leader != l.leader {
		*l = lostLink{leader, time.Now()}
	}
	return leader != "" && time.Since(l.since) >= takeOverAfter
}

// unlinkedLeader returns the leader if this member follows it and has no link with it, else "".
func (w *eligibilityWatch) unlinkedLeader() dfs.NodeID {
	leader := w.state.leaderID()
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, reached := w.reached[raft.ServerID(leader)]; leader == w.state.id || reached && !w.misses(leader, w.state.id) {
		return ""
	}
	return leader
}

// misses tells whether a member has said that it does not reach another. The caller holds mu.
func (w *eligibilityWatch) misses(member, other dfs.NodeID) bool {
	facts := w.reached[raft.ServerID(member)].info.Facts
	return facts != nil && !slices.Contains(facts.Reaches, string(other))
}

// mayTakeOver tells whether this member belongs to a majority of the voters that have a link with it,
// and none with the leader. Two majorities overlap, so nobody takes over from it in turn.
func (w *eligibilityWatch) mayTakeOver(leader dfs.NodeID) bool {
	own, _ := membership{servers: w.state.servers()}.find(raft.ServerID(w.state.id))
	if own.ID == "" || own.Suffrage != raft.Voter || w.dir.Full() {
		return false
	}
	others := w.state.otherVoters("")
	w.mu.Lock()
	defer w.mu.Unlock()
	votes := 1
	for _, s := range others {
		id := dfs.NodeID(s.ID)
		_, reached := w.reached[s.ID]
		if id != leader && reached && !w.misses(id, w.state.id) && (w.misses(id, leader) || w.misses(leader, id)) {
			votes++
		}
	}
	return 2*votes > len(others)+1
}
