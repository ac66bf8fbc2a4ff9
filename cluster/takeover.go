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

// record notes the result of unlinkedLeader after a round of probes, and tells whether the link with that same
// leader has been lost for takeOverAfter.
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
	if leader == w.state.id || w.hasLinkWith(leader) {
		return ""
	}
	return leader
}

// hasLinkWith tells whether this member reaches the member id, and id has not reported that the way back fails.
// The caller holds mu.
func (w *eligibilityWatch) hasLinkWith(id dfs.NodeID) bool {
	_, reached := w.reached[raft.ServerID(id)]
	return reached && !w.cannotReach(id, w.state.id)
}

// cannotReach tells whether member has reported that it does not reach other. The caller holds mu.
func (w *eligibilityWatch) cannotReach(member, other dfs.NodeID) bool {
	facts := w.reached[raft.ServerID(member)].info.Facts
	return facts != nil && !slices.Contains(facts.Reaches, string(other))
}

// mayTakeOver tells whether this member should stand for election. It must be a voter with free disk space, and a
// majority of the voters, itself included, must have a link with it and none with the leader. Once elected, it has
// links with a majority, so no other member can take over from it by the same rule.
func (w *eligibilityWatch) mayTakeOver(leader dfs.NodeID) bool {
	own, listed := membership{servers: w.state.servers()}.find(raft.ServerID(w.state.id))
	isVoter := listed && own.Suffrage == raft.Voter
	if !isVoter || w.dir.Full() {
		return false
	}
	others := w.state.otherVoters("")
	w.mu.Lock()
	defer w.mu.Unlock()
	votes := 1 // its own
	for _, s := range others {
		id := dfs.NodeID(s.ID)
		if id == leader || !w.hasLinkWith(id) {
			continue
		}
		if w.cannotReach(id, leader) || w.cannotReach(leader, id) {
			votes++
		}
	}
	return 2*votes > len(others)+1
}
