package namenode

import (
	"path/filepath"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api/overview"
)

func (n *NameNode) newOverview() *overview.Overview {
	return overview.New(overview.Config{
		ID: n.config.ID, State: n.proposals, Group: n.members.List, Self: n.vitals, Ask: n.peers.Ask, Now: n.config.Now, Logger: n.logger,
		Open:  func() bool { return n.guard.Party().Mode.IsOpen() },
		Load:  func() ([]byte, error) { return n.meta.History(overview.MaxHistoryBytes) },
		Store: n.meta.SetHistory, StateLimit: n.group.StateLimit,
		Rotating:      func() bool { return len(n.guard.Keyring().Issuer.Secrets) > 1 },
		TimeOfDay:     n.guard.Time,
		LastCommitted: func() protocol.LastCommitted { return n.describeCommitted(n.entryToCompare()) },
		ConflictWith:  n.members.ConflictWith,
		AskMembers:    n.members.Ask,
		RetryLinks:    n.group.RetryLinks,
		InServer:      n.config.Server,
		Providers:     n.security.ProviderHealth,
		Settings:      n.settings.Observe,
		Leading: func() *overview.Leadership {
			if l := n.lead.Load(); l != nil {
				return &overview.Leadership{
					Duties: l.Duties, DataNodes: l.dataNodes, Term: l.term, TimeAhead: l.timeAhead(), ClockJumpedFrom: l.clock.Read().JumpedFrom,
					Histories: l.nodes.Histories, Votes: l.members.Votes, HandedOver: n.group.WasHandedOver(l.term),
				}
			}
			return nil
		},
	})
}

// vitals is what this NameNode says of itself.
func (n *NameNode) vitals() health.NameNode {
	v := health.NameNode{Reachable: true, Incarnation: n.incarnation.Count, Version: dfs.Version, Level: fsm.MaxLevel, Settings: n.config.LocalSettings()}
	if err := n.progress.standstill(); err != nil {
		v.Problem = dfs.MessageOf(err)
		return v // what would be asked may be what stands still
	}
	v.MetaDir, _ = filepath.Abs(n.config.MetaDir) // unknown without a working directory
	v.Encryption = n.describeEncryption()
	leader, _, _ := n.group.Leader()
	v.Term, v.Follows, v.AppliedIndex = n.group.Term(), string(leader), n.appliedIndex()
	v.Conflict = n.group.Preserved()
	disk := n.group.Disk()
	v.MetaFree, v.MetaFull, v.Unsaved, v.SnapshotOverdue = disk.Free, n.log().Room() != nil, disk.Unsaved, disk.SnapshotOverdue
	v.FsyncMedian, v.FsyncLongest = disk.SyncMedian.Seconds(), disk.SyncLongest.Seconds()
	v.Fitness = (*health.Fitness)(n.group.Facts())
	v.Steps = n.progress.steps()
	v.SnapshotAt = n.meta.SnapshotTime()
	own := n.ownBackups()
	v.Backup.BegunIndex, v.Backup.CompleteIndex = own.Begun, own.Complete
	if interval := n.backupInterval(); interval > 0 {
		v.Backup.Interval, v.Backup.Failure = interval.Seconds(), n.keeper.Failure()
	}
	if n.keeper != nil {
		v.Backup.At, _ = n.keeper.Newest()
	}
	return v
}
