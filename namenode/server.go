package namenode

import (
	"context"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// endpoints is the table of everything this server answers, but for metrics.
// See api.Reply for what is answered.
func (n *NameNode) endpoints() []api.Endpoint {
	all := slices.Concat(n.namespace.Endpoints(), n.nodes.Endpoints(), n.members.Endpoints(), n.security.Endpoints(), n.webhooks.Endpoints(), n.overview.Endpoints(), n.settings.Endpoints(), n.inspection.Endpoints(), []api.Endpoint{
		{Route: protocol.TakeSnapshot, Serve: n.backups.takeSnapshot},
		{Route: protocol.BackupCluster, Serve: n.backups.backupCluster},
		{Route: protocol.AcceptClock, Serve: n.acceptClock},
		{Route: protocol.RequireEncryption, Serve: n.requireEncryption},
		{Route: protocol.Identity, Serve: n.getIdentity},
		{Route: protocol.Reach, Serve: n.reachFor},
		{Route: protocol.Health, Serve: discreet(n.health)},
		{Route: protocol.Ready, Serve: discreet(n.ready)},
	})
	for i := range all {
		all[i] = n.overview.Noting(all[i])
	}
	return all
}

func (n *NameNode) newCalls() *api.Server {
	return api.NewServer(api.Config{
		ID: n.config.ID, ClusterID: n.clusterID, AppliedIndex: n.appliedIndex, ChunkSize: n.chunkSize,
		Generation: func() uint64 { return n.meta.Current().Generation },
		Well:       func() bool { return n.progress.standstill() == nil && !n.hasFailed() },
		Leads:      n.leads,
		Leader:     n.leader,
		ReadIndex:  func(ctx context.Context) error { return n.group.ReadIndex(ctx) },
		CheckAge:   func(request dfs.RequestID, age string) error { return n.proposals.CheckAge(request, age) },
		Memory:     n.config.Memory, Serving: n.serving, Guard: n.guard, Logger: n.logger,
		Observe: n.observe, Delegations: n.delegations, Recall: n.recall,
	})
}

func (n *NameNode) delegations() (all []fsm.Delegation) {
	n.machine.Read(func(s *fsm.State) { all = s.Delegations() })
	return all
}

// recall returns when delegations have ended.
func (n *NameNode) recall(ctx context.Context, tokens []uint64) error {
	l := n.leading()
	if l == nil {
		return api.NotLeader()
	}
	return l.Delegations.Recall(ctx, tokens)
}

func (n *NameNode) makeWay(command fsm.Command, request fsm.Asked) {
	if l := n.leading(); l != nil {
		l.MakeWay(command, request)
	}
}

// observe measures a call that is over. Those that wait for events say nothing of how fast others are.
func (n *NameNode) observe(route *protocol.Route, status int, took time.Duration) {
	n.metrics.observe(route, status, took)
	if route.Class == protocol.ClientClass && route.Pattern != protocol.Events.Pattern && route.Pattern != protocol.NextEvents.Pattern && route.Pattern != protocol.NextRecords.Pattern &&
		route.Pattern != protocol.Invalidations.Pattern && route.Pattern != protocol.LockFile.Pattern && route.Pattern != protocol.RenewDelegation.Pattern {
		n.overview.Called(took)
	}
}

// checkCommand refuses what must not enter the log now. The recovery from a rollback continues from the NameNode
// that proves it, and so would lose each change that this one acknowledges.
func (n *NameNode) checkCommand(command fsm.Command) error {
	conflicts, changes := n.overview.Conflicts(), false
	if len(conflicts) > 0 {
		n.machine.Read(func(s *fsm.State) { changes = s.ChangesUserData(command) })
	}
	if changes {
		return member.Final{Err: dfs.Errorf(dfs.Unavailable,
			"the cluster is read-only: most NameNodes were rolled back, as the log of %s proves, and the recovery would lose this change; follow 'dfs status'", conflicts[0])}
	}
	return n.checkTime(command)
}
