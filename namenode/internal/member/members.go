package member

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// IdentityTimeout is how long to wait for the daemons to report their versions and feature levels.
const IdentityTimeout = 2 * time.Second

// Members returns the members of the Raft group.
func (n *Self) Members() ([]cluster.Member, error) { return n.Raft.Members() }

// ListMembers returns the members sorted by ID, with their URLs and roles.
func (n *Self) ListMembers() ([]protocol.Member, error) {
	members, err := n.Raft.Members()
	list := []protocol.Member{}
	for _, known := range members {
		list = append(list, protocol.Member{ID: known.ID, URL: n.URLOf(known.ID), RaftAddr: known.RaftAddr, Role: roleOf(known)})
	}
	slices.SortFunc(list, func(a, b protocol.Member) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return list, err
}

func roleOf(m cluster.Member) string {
	switch {
	case m.Leader:
		return protocol.RoleLeader
	case m.Voter:
		return protocol.RoleVoter
	}
	return protocol.RoleNonvoter
}

// FindMember returns a member of the group, and whether there is one with that ID.
func (n *Self) FindMember(id dfs.NodeID) (cluster.Member, bool, error) {
	members, err := n.Raft.Members()
	if err != nil {
		return cluster.Member{}, false, err
	}
	i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == id })
	if i < 0 {
		return cluster.Member{}, false, nil
	}
	return members[i], true, nil
}

// MemberTargets returns the members of the group with their URLs.
func (n *Self) MemberTargets() (targets []protocol.Target, err error) {
	members, err := n.Raft.Members()
	for _, m := range members {
		targets = append(targets, protocol.Target{ID: m.ID, URL: n.URLOf(m.ID)})
	}
	return targets, err
}

// Alone tells whether this NameNode is the only one with a vote.
func (n *Self) Alone() bool {
	members, err := n.Raft.Members()
	if err != nil {
		return false
	}
	voters, selfVotes := 0, false
	for _, m := range members {
		if m.Voter {
			voters++
			if m.ID == n.ID {
				selfVotes = true
			}
		}
	}
	return voters == 1 && selfVotes
}

// KnownLeader returns who leads, as far as this NameNode knows.
func (n *Self) KnownLeader() (protocol.Target, bool) {
	id, _, ok := n.Raft.Leader()
	if !ok {
		return protocol.Target{}, false
	}
	return protocol.Target{ID: id, URL: n.URLOf(id)}, true
}

// Founding tells whether the group was founded within FoundingTime and is still below the highest feature level.
// Such a group has no earlier version to go back to, so its level can be raised without waiting.
func (n *Self) Founding() bool {
	return n.Raft.Founded() && time.Since(n.began) < n.FoundingTime && n.Level() < fsm.MaxLevel
}

// AskMembers asks every member of the group, nonvoters included, which version and feature levels it supports.
// The responses are not cached, because a member may restart with another version at any moment.
func (n *Self) AskMembers(ctx context.Context) []protocol.UpgradeMember {
	ctx, cancel := context.WithTimeout(ctx, IdentityTimeout)
	defer cancel()
	infos, err := n.Raft.MemberInfos(ctx)
	if err != nil {
		return []protocol.UpgradeMember{{ID: n.ID, Problem: dfs.MessageOf(err)}}
	}
	responses := make([]protocol.UpgradeMember, len(infos))
	for i, info := range infos {
		response := protocol.UpgradeMember{
			ID: info.Member.ID, Version: dfs.SaidVersion(info.PeerInfo.Version),
			MinLevel: info.PeerInfo.Levels.Min, MaxLevel: info.PeerInfo.Levels.Max,
		}
		switch {
		case response.ID == n.ID:
			response.Version = dfs.Version
			response.MinLevel, response.MaxLevel = fsm.MinLevel, fsm.MaxLevel
		case info.Err != nil:
			n.Logger.Debug("a member does not say what it supports", "id", response.ID, "error", dfs.DetailOf(info.Err))
			response = protocol.UpgradeMember{ID: response.ID, Problem: whyNoResponse(&info.Member, info.Err)}
		}
		responses[i] = response
	}
	return responses
}

// whyNoResponse says why a member could not be asked, without quoting anything that the other side has sent.
func whyNoResponse(member *cluster.Member, err error) string {
	switch dfs.CodeOf(err) {
	case dfs.Conflict:
		return "another process responds at " + member.RaftAddr
	case dfs.WrongCluster:
		return "the process at " + member.RaftAddr + " belongs to another cluster"
	case dfs.Unavailable, dfs.Timeout:
		return "nothing responds at " + member.RaftAddr
	}
	return "the process at " + member.RaftAddr + " does not identify itself"
}

// Progress returns how far each member has made the log durable, as far as the leader knows.
func (n *Self) Progress() []fsm.MemberProgress {
	progress := n.Raft.Progress()
	members := make([]fsm.MemberProgress, len(progress))
	for i, p := range progress {
		members[i] = fsm.MemberProgress{ID: p.ID, Nonce: p.Incarnation.Nonce, Term: p.Term, Index: p.Index}
	}
	return members
}
