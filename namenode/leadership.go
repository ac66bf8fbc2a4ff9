package namenode

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api/nodes"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// leadership is a leader's duties, and what only it knows of how others are
// reached, from its election to its loss.
type leadership struct {
	*leader.Duties
	n    *NameNode
	ctx  context.Context
	term uint64 // in which this NameNode leads; orders are fenced with it

	clock     *leader.Clock
	prober    *leader.Prober
	dataNodes *leader.DataNodeContacts
	nodes     *nodes.TableLeadership
	members   *nodes.MembersLeadership
}

// leadGroup is run by the group, with an up-to-date state, from when this
// NameNode becomes the leader until ctx ends with the leadership.
func (n *NameNode) leadGroup(ctx context.Context, group *cluster.Group) error {
	term := group.LeaderTerm()
	select {
	case <-n.opened:
	case <-ctx.Done():
		return nil
	}
	if err := n.progress.standstill(); err != nil {
		return err
	}
	tasks, ctx := errgroup.WithContext(ctx)
	l := &leadership{n: n, ctx: ctx, term: term}
	l.clock = n.newClock()
	histories := nodes.NewHistories()
	led := ledGroup{n.proposals, n}
	l.prober = led.prober()
	l.dataNodes = leader.NewDataNodeContacts(ctx, l.prober)
	n.settings.Lead()
	options := leader.Options{
		Settings: n.values.Load, SettingsComplete: func() bool { return n.settings.Current().Complete },
		Config: n.config.Config, Reader: led, Proposer: led, Members: led, Now: n.clusterTime, Logger: n.logger,
		Surveys: n.surveys, Down: l.dataNodes.Lost, Forgotten: histories.Forget,
		Timely:   func() bool { return l.clock.Read().Trusted() },
		Deleting: func(replicas int) { n.metrics.deletes.Add(float64(replicas)) },
		Examine:  n.examine, MemberBackups: n.memberBackups, StateLimit: n.stateLimit, RolledBack: n.overview.RolledBack,
		BackUp: func() {
			if n.keeper != nil {
				n.keeper.WriteSoon()
			}
		},
		Assemble: n.assemble, Compacted: func(bytes int64) { n.metrics.compacted.Add(float64(bytes)) },
		Stat: func(node fsm.Node, ids []dfs.ChunkID) (map[dfs.ChunkID]protocol.ChunkInfo, error) {
			return n.statChunks(node, ids)
		},
	}
	l.members = &nodes.MembersLeadership{Contacts: leader.NewNameNodeContacts(ctx, l.prober, led), Upgrade: leader.NewUpgrade(ctx, options), Votes: n.newVotes()}
	l.compareClocks(l.members.Contacts.DialForClock) // before the first entry: the cluster may have been off for days
	n.clock.Store(l.clock)
	defer n.clock.Store(nil)
	if err := l.establish(); err != nil {
		return err
	}
	l.Duties = leader.New(ctx, options)
	l.prober.RunningTime = l.RunningTime
	l.nodes = &nodes.TableLeadership{Duties: l.Duties, Term: term, Contacts: l.dataNodes, Histories: histories}
	n.lead.Store(l)
	defer n.lead.Store(nil)
	n.logger.Info("leading", "term", term)
	l.run(tasks)
	err := tasks.Wait()
	n.logger.Info("no longer leading")
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

func (n *NameNode) newVotes() *leader.Votes {
	return leader.NewVotes(leader.VotesConfig{
		Voters:     func() *health.Setting { return n.settings.Current().Setting(clusterconfig.Voters) },
		RolledBack: n.overview.RolledBack,
		WasRemoved: func(id string) (removed bool) {
			n.machine.Read(func(s *fsm.State) {
				record, _ := s.Member(dfs.NodeID(id))
				removed = record.Removed
			})
			return removed
		},
		Replace: n.members.Replace, Tidy: n.members.FinishRemovals, Note: n.overview.NoteAutomatic, Logger: n.logger,
	})
}

// run has the tasks do all that a leader does until it leads no more.
func (l *leadership) run(tasks *errgroup.Group) {
	l.Run(tasks)
	tasks.Go(l.members.Upgrade.Run)
	tasks.Go(l.dataNodes.Run)
	tasks.Go(func() error { return l.members.Votes.Run(l.ctx) })
	look := func(interval time.Duration, round func()) {
		tasks.Go(func() error { round(); return leader.Every(l.ctx, interval, round) })
	}
	look(l.n.config.ReachInterval, l.dataNodes.Round)
	tasks.Go(l.watchClocks)
	if l.n.config.Server {
		look(time.Second, l.markServers)
	}
	if l.n.config.RequireEncryption {
		look(time.Second, l.proposeEncryption)
	}
}

// markServers notes in the state that the cluster is run by 'dfs server'.
func (l *leadership) markServers() {
	command, marked := new(fsm.MarkServers), false
	if l.n.machine.Read(func(s *fsm.State) { marked = s.Servers() }); marked {
		return
	}
	if _, err := l.n.proposals.Propose(l.ctx, command, fsm.Asked{}); err != nil {
		l.n.logger.Debug("the cluster is marked as one of servers later", "error", err)
	}
}

// establish raises the level to the floor, mints the cluster's ID when there is none, and makes this
// NameNode's address and settings known.
func (l *leadership) establish() error {
	n, ctx := l.n, l.ctx
	if err := n.raiseToFloor(ctx); err != nil {
		return err
	}
	l.undoJump()
	if n.clusterID() == "" {
		if _, err := n.proposals.Propose(ctx, &fsm.InitCluster{ClusterID: dfs.NewClusterID()}, fsm.Asked{}); err != nil {
			return err
		}
	}
	if err := n.security.Establish(ctx); err != nil {
		return err
	}
	if err := n.members.Set(ctx, n.ownSeat(n.urlToLeadWith(ctx))); err != nil {
		return err
	}
	n.urlSettled.Store(true) // not before the state says it
	n.settings.StoreReports(ctx)
	if n.founding() {
		l.members.Upgrade.RaiseFounded()
	}
	return nil
}

// leading returns the duties of this NameNode if it leads, else nil.
func (n *NameNode) leading() *leader.Duties {
	if l := n.lead.Load(); l != nil {
		return l.Duties
	}
	return nil
}

// leadingNodes returns what this NameNode knows of DataNodes if it leads, else nil.
func (n *NameNode) leadingNodes() *nodes.TableLeadership {
	if l := n.lead.Load(); l != nil {
		return l.nodes
	}
	return nil
}

// leadingMembers returns what this NameNode knows of the others if it leads, else nil.
func (n *NameNode) leadingMembers() *nodes.MembersLeadership {
	if l := n.lead.Load(); l != nil {
		return l.members
	}
	return nil
}

// holdsBack tells whether the NameNode of a server has to wait for its vote.
func (n *NameNode) holdsBack(id dfs.NodeID) bool {
	l := n.leadingMembers()
	return l == nil || l.Votes.HoldsBack(string(id))
}

// leads tells whether this NameNode has the duties of a leader.
func (n *NameNode) leads() bool { return n.lead.Load() != nil }
