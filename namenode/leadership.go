package namenode

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// lead is one term of this NameNode as the leader. The Raft group calls it with an up-to-date state,
// and ends ctx with the leadership.
func (n *NameNode) lead(ctx context.Context, group *cluster.Group) error {
	term := group.LeaderTerm()
	select {
	case <-n.opened:
	case <-ctx.Done():
		return nil
	}
	if err := n.progress.standstill(); err != nil { // a stalled NameNode must not lead
		return err
	}
	tasks, ctx := errgroup.WithContext(ctx)
	n.settings.Lead()
	l := leader.New(ctx, n.current, term, leader.Options{
		Config: n.config.Config, Reader: n.member.State, Proposer: n.member.State,
		DataNodes: n.dataNodes, Dialer: n.member.Dialer, OwnDataNode: n.config.OwnDataNode, MaxWaiting: api.MaxNodes / 4,
	})
	n.current.BeginTerm(l)
	defer n.current.EndTerm()
	if err := n.establish(ctx, l); err != nil {
		return err
	}
	l.PrepareTasks()
	n.current.Publish(l) // from here on, handlers see this NameNode as the leader
	n.logger.Info("leading", "term", term)
	n.runTasks(ctx, tasks, l)
	err := tasks.Wait()
	n.logger.Info("no longer leading")
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// establish prepares a new term. It raises the feature level to the lowest that this version supports, mints the
// cluster's ID when there is none, and makes this NameNode's address and settings known.
func (n *NameNode) establish(ctx context.Context, l *leader.Leader) error {
	if err := n.raiseToFloor(ctx); err != nil {
		return err
	}
	l.UndoClockJump()
	if n.member.ClusterID() == "" {
		if _, err := n.member.State.Propose(ctx, &fsm.InitCluster{ClusterID: dfs.NewClusterID()}, fsm.RequestInfo{}); err != nil {
			return err
		}
	}
	if err := n.security.Establish(ctx); err != nil {
		return err
	}
	if err := n.member.RecordURL(ctx, n.urlToLeadWith(ctx, l)); err != nil {
		return err
	}
	n.member.URLSettled.Store(true) // only now does the state have the URL
	n.settings.StoreReports(ctx)
	if n.member.Founding() { // a new group has no older version to go back to: raise its feature level now
		l.Upgrade.RaiseFounded()
	}
	return nil
}

// runTasks starts the background tasks of a leader, which run until ctx ends.
func (n *NameNode) runTasks(ctx context.Context, tasks *errgroup.Group, l *leader.Leader) {
	l.RunTasks(tasks)
	l.WatchNodes(tasks)
	tasks.Go(func() error { return l.Votes.Run(ctx, n.overview.RecordAutomatic) })
	tasks.Go(func() error { return l.WatchClocks(n.config.MembersChanged) })
	everySecond := func(round func(context.Context)) {
		tasks.Go(func() error {
			round(ctx)
			return leader.Every(ctx, time.Second, func() { round(ctx) })
		})
	}
	if n.config.Server {
		everySecond(n.markServers)
	}
	if n.config.RequireEncryption {
		everySecond(n.proposeEncryption)
	}
}

// markServers notes in the state that the cluster is run by 'dfs server'.
func (n *NameNode) markServers(ctx context.Context) {
	var marked bool
	n.machine.Read(func(s *fsm.State) { marked = s.Servers() })
	if marked {
		return
	}
	if _, err := n.member.State.Propose(ctx, new(fsm.MarkServers), fsm.RequestInfo{}); err != nil {
		n.logger.Debug("the cluster is marked as one of servers later", "error", err)
	}
}
