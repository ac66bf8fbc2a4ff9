package nodes

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// identityAsks is how many DataNodes are asked at a time.
const identityAsks = 32

// askDataNodes asks the DataNodes for their versions and feature levels. One that is down is listed without being
// asked.
func (m *Members) askDataNodes(ctx context.Context) []protocol.UpgradeMember {
	var nodes []fsm.Node
	m.State.Read(func(s *fsm.State) { nodes = s.Nodes() })
	responses := make([]protocol.UpgradeMember, len(nodes))
	var asking errgroup.Group
	asking.SetLimit(identityAsks)
	ctx, cancel := context.WithTimeout(ctx, member.IdentityTimeout)
	defer cancel()
	for i := range nodes {
		asking.Go(func() error {
			responses[i] = m.askDataNode(ctx, &nodes[i])
			return nil
		})
	}
	_ = asking.Wait() // what fails is in the responses
	return responses
}

func (m *Members) askDataNode(ctx context.Context, node *fsm.Node) protocol.UpgradeMember {
	if node.Liveness == fsm.Down || node.URL == "" {
		return protocol.UpgradeMember{ID: node.ID, Problem: "it is down, or its address is not known"}
	}
	response, problem := m.Dialer.Dial(ctx, node.URL, probe.Want{ID: node.ID, Role: dfs.RoleDataNode, ClusterID: m.ClusterID()})
	if problem != "" {
		return protocol.UpgradeMember{ID: node.ID, Problem: node.URL + ": " + leader.DescribeProblem(problem)}
	}
	return protocol.UpgradeMember{ID: node.ID, Version: response.Version, MinLevel: response.MinLevel, MaxLevel: response.MaxLevel}
}

// getUpgrade says what the daemons of the cluster support, and what that means.
func (m *Members) getUpgrade(c *api.Request) (api.Reply, error) {
	return m.upgradeReply(c.Context())
}

// finalize raises the cluster's feature level now, or says why it cannot.
func (m *Members) finalize(c *api.Request) (api.Reply, error) {
	if c.ContentLength != 0 { // the body is optional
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

// upgradeReply describes the state of an upgrade. FinalizeIn is -1 unless the leader is going to raise the feature
// level by itself.
func (m *Members) upgradeReply(ctx context.Context) (api.Reply, error) {
	l := m.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	response := protocol.UpgradeReply{FinalizeIn: -1}
	var asking sync.WaitGroup
	asking.Go(func() { response.DataNodes = m.askDataNodes(ctx) })
	response.Members = m.AskMembers(ctx)
	asking.Wait()
	response.Level = m.Level()
	response.Next, response.Obstacle = leader.Supported(response.Level, response.Members)
	canRaise := response.Obstacle == "" && response.Next > response.Level
	after, automatic := l.Upgrade.Remaining()
	if automatic && canRaise {
		response.FinalizeIn = after.Milliseconds()
	}
	return api.OK(response), nil
}
