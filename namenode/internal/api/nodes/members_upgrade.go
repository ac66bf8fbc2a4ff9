package nodes

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

const (
	identityTimeout = 2 * time.Second // for all to say what they support
	identityAsks    = 32              // at a time
)

// Ask asks every member of the group, those without a vote included, what
// it supports. Nothing of it is kept for later: who answers now may be another
// process in a second.
func (m *Members) Ask(ctx context.Context) []protocol.UpgradeMember {
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	infos, err := m.Group.MemberInfos(ctx)
	if err != nil {
		return []protocol.UpgradeMember{{ID: m.ID, Problem: dfs.MessageOf(err)}}
	}
	answers := make([]protocol.UpgradeMember, len(infos))
	for i, info := range infos {
		answer := protocol.UpgradeMember{
			ID: info.Member.ID, Version: dfs.SaidVersion(info.PeerInfo.Version),
			MinLevel: info.PeerInfo.Levels.Min, MaxLevel: info.PeerInfo.Levels.Max,
		}
		switch {
		case answer.ID == m.ID:
			answer.Version, answer.MinLevel, answer.MaxLevel = dfs.Version, fsm.MinLevel, fsm.MaxLevel
		case info.Err != nil:
			m.Logger.Debug("a member does not say what it supports", "id", answer.ID, "error", dfs.DetailOf(info.Err))
			answer = protocol.UpgradeMember{ID: answer.ID, Problem: silence(&info.Member, info.Err)}
		}
		answers[i] = answer
	}
	return answers
}

// silence says why a member could not be asked, and nothing of what it said.
func silence(member *cluster.Member, err error) string {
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

// askDataNodes asks all DataNodes but those that are down.
func (m *Members) askDataNodes(ctx context.Context) []protocol.UpgradeMember {
	var nodes []fsm.Node
	m.State.Read(func(s *fsm.State) { nodes = s.Nodes() })
	answers := make([]protocol.UpgradeMember, len(nodes))
	var asking errgroup.Group
	asking.SetLimit(identityAsks)
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	for i := range nodes {
		asking.Go(func() error {
			answers[i] = m.askDataNode(ctx, &nodes[i])
			return nil
		})
	}
	_ = asking.Wait() // what fails is in the answers
	return answers
}

func (m *Members) askDataNode(ctx context.Context, node *fsm.Node) protocol.UpgradeMember {
	if node.Liveness == fsm.Down || node.URL == "" {
		return protocol.UpgradeMember{ID: node.ID, Problem: "it is down, or its address is not known"}
	}
	answer, problem := m.Dialer.Dial(ctx, node.URL, probe.Want{ID: node.ID, Role: dfs.RoleDataNode, ClusterID: m.ClusterID()})
	if problem != "" {
		return protocol.UpgradeMember{ID: node.ID, Problem: node.URL + ": " + leader.DescribeProblem(problem)}
	}
	return protocol.UpgradeMember{ID: node.ID, Version: answer.Version, MinLevel: answer.MinLevel, MaxLevel: answer.MaxLevel}
}

// getUpgrade says what the daemons of the cluster support, and what that means.
func (m *Members) getUpgrade(c *api.Call) (api.Reply, error) {
	return m.upgradeReply(c.Context())
}

// finalize raises the level now, or says why that cannot be.
func (m *Members) finalize(c *api.Call) (api.Reply, error) {
	if c.ContentLength != 0 {
		if err := c.Decode(&protocol.Empty{}); err != nil {
			return api.Reply{}, err
		}
	}
	l := m.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	if err := l.Upgrade.Raise(c.Context()); err != nil {
		return api.Reply{}, err
	}
	return m.upgradeReply(c.Context())
}

func (m *Members) upgradeReply(ctx context.Context) (api.Reply, error) {
	l := m.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	answer := protocol.UpgradeReply{FinalizeIn: -1}
	var asking sync.WaitGroup
	asking.Go(func() { answer.DataNodes = m.askDataNodes(ctx) })
	answer.Members = m.Ask(ctx)
	asking.Wait()
	answer.Level = m.level()
	answer.Next, answer.Obstacle = leader.Supported(answer.Level, answer.Members)
	if after, automatic := l.Upgrade.Remaining(); automatic && answer.Obstacle == "" && answer.Next > answer.Level {
		answer.FinalizeIn = after.Milliseconds()
	}
	return api.OK(answer), nil
}

func (m *Members) level() (level uint64) {
	m.State.Read(func(s *fsm.State) { level = s.Level() })
	return level
}
