package cluster

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// raftState answers read-only queries about raft. The directory and the Raft port
// are opened before raft, so the unexported methods also work while it is unset.
type raftState struct {
	id      dfs.NodeID
	running atomic.Pointer[raft.Raft]
}

// leads tells whether raft is the leader, even if the barrier of the new reign has not passed yet.
func (s *raftState) leads() bool {
	r := s.running.Load()
	return r != nil && r.State() == raft.Leader
}

// replicates tells whether raft leads and needs the response of another voter to commit.
// Called from raft's main loop, the answer cannot be outdated: only that loop changes role and configuration.
func (s *raftState) replicates() bool { return s.leads() && len(s.otherVoters("")) > 0 }

// servers is the latest configuration, nil before raft runs.
func (s *raftState) servers() []raft.Server {
	r := s.running.Load()
	if r == nil {
		return nil
	}
	return r.GetConfiguration().Configuration().Servers
}

func (s *raftState) leaderID() dfs.NodeID {
	r := s.running.Load()
	if r == nil {
		return ""
	}
	_, id := r.LeaderWithID()
	return dfs.NodeID(id)
}

// otherVoters returns the voters other than this node. It also leaves out except, unless that is "".
func (s *raftState) otherVoters(except raft.ServerID) []raft.Server {
	return slices.DeleteFunc(slices.Clone(s.servers()), func(server raft.Server) bool {
		return server.Suffrage != raft.Voter || server.ID == raft.ServerID(s.id) || server.ID == except
	})
}

// Term returns the current term of this node; it only grows.
func (s *raftState) Term() uint64 { return s.running.Load().CurrentTerm() }

// AppliedIndex returns the index of the last entry that was handed to the state
// machine, which may still be working on it.
func (s *raftState) AppliedIndex() uint64 { return s.running.Load().AppliedIndex() }

// CommitIndex returns the index of the last entry this node knows to be
// committed.
func (s *raftState) CommitIndex() uint64 { return s.running.Load().CommitIndex() }

// Leader returns the leader this node knows of; ok is false when it knows none.
func (s *raftState) Leader() (id dfs.NodeID, raftAddr string, ok bool) {
	addr, server := s.running.Load().LeaderWithID()
	return dfs.NodeID(server), string(addr), server != ""
}

// LastContact returns when this node last heard from the leader: now, when it
// leads itself, and the zero time when it never did.
func (s *raftState) LastContact() time.Time {
	if s.running.Load().State() == raft.Leader {
		return time.Now()
	}
	return s.running.Load().LastContact()
}

// Member is one node of the group.
type Member struct {
	ID       dfs.NodeID
	RaftAddr string
	Voter    bool
	Leader   bool // as far as this node knows
}

// Members returns the latest configuration that this node knows, ordered by
// ID, or dfs.Unavailable while it knows none.
func (s *raftState) Members() ([]Member, error) {
	_, leader := s.running.Load().LeaderWithID()
	var members []Member
	for _, server := range s.servers() {
		members = append(members, Member{
			ID: dfs.NodeID(server.ID), RaftAddr: string(server.Address), Voter: server.Suffrage == raft.Voter, Leader: server.ID == leader,
		})
	}
	if len(members) == 0 {
		return nil, dfs.Errorf(dfs.Unavailable, "this NameNode does not belong to a group yet")
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return members, nil
}
