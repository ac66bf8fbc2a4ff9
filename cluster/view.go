package cluster

import (
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftport"
	"github.com/dfs-go/dfs-go/cluster/member"
)

// newView returns the functions through which the Raft port asks about this node. They
// may be called before raft runs.
func (g *Group) newView() *raftport.View {
	return &raftport.View{
		ID: g.cfg.ID, Floor: g.cfg.Floor, Self: g.introduction, Members: g.servers,
		Term: g.currentTerm, TermLed: g.askRaft(termLed), Leader: g.leaderID,
		Committed: g.askRaft((*raft.Raft).CommitIndex), Last: g.askRaft((*raft.Raft).LastIndex), EntryTerm: g.dir.Log.Term,
		Checksum: g.checksum, Proven: g.provenCommitted, Preserved: g.Preserved,
		Known: g.cfg.Known, CheckEntry: g.cfg.CheckEntry, AwaitDurable: g.dir.Store.AwaitDurable,
	}
}

// askRaft returns a function that reads a number from raft, and returns 0 until raft runs.
func (g *Group) askRaft(number func(*raft.Raft) uint64) func() uint64 {
	return func() uint64 {
		if r := g.running.Load(); r != nil {
			return number(r)
		}
		return 0
	}
}

// termLed is the term in which raft leads, 0 when it does not.
func termLed(r *raft.Raft) uint64 {
	term := r.CurrentTerm()
	// State and term cannot be read together. If the term is the same before and after, the state belongs to it.
	if r.State() != raft.Leader || r.CurrentTerm() != term {
		return 0
	}
	return term
}

// currentTerm returns raft's term or, before raft runs, the stored term in which it will begin.
func (g *Group) currentTerm() uint64 {
	if r := g.running.Load(); r != nil {
		return r.CurrentTerm()
	}
	return g.dir.Term()
}

// introduction is what this node says of itself in a handshake.
func (g *Group) introduction() member.Info {
	me := member.Info{
		ID: g.cfg.ID, Instance: g.cfg.Instance, ClusterID: g.cfg.ClusterID(),
		HasState: g.dir.HadState, Full: g.dir.Full(), PeersDigest: member.Digest(g.cfg.Peers),
		Incarnation: g.cfg.Incarnation, Version: g.cfg.Version, Levels: g.cfg.Levels,
		Generation: g.cfg.Generation(), Level: max(1, g.cfg.Level()),
	}
	if id := g.formation.cluster.Load(); id != nil && me.ClusterID == "" {
		// Report the ID learned from peers. Without it, another empty peer could count this node toward a new group.
		me.ClusterID = *id
	}
	if r := g.running.Load(); r != nil {
		me.Term, me.LastIndex, me.AppliedIndex = r.CurrentTerm(), r.LastIndex(), r.AppliedIndex()
		me.LastTerm = lastTerm(r)
		me.HasState = g.HasState()
		me.Facts = g.Facts()
		me.Ready = g.formation.ready.Load()
	}
	return me
}

// lastTerm is the term of the last entry of the log, or of the snapshot that has
// taken its place. Raft tells it in no other way.
func lastTerm(r *raft.Raft) (term uint64) {
	stats := r.Stats()
	for _, key := range []string{"last_log_term", "last_snapshot_term"} {
		n, err := strconv.ParseUint(stats[key], 10, 64)
		if err == nil {
			term = max(term, n)
		}
	}
	return term
}
