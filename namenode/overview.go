package namenode

import (
	"path/filepath"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// vitals returns this NameNode's own part of the cluster status.
func (n *NameNode) vitals() health.NameNode {
	v := health.NameNode{Reachable: true, Incarnation: n.member.Incarnation.Count, Version: dfs.Version, Level: fsm.MaxLevel, Settings: n.config.LocalSettings()}
	if err := n.progress.standstill(); err != nil {
		v.Problem = dfs.MessageOf(err)
		return v // the calls below could block on the stalled task
	}
	v.MetaDir, _ = filepath.Abs(n.config.MetaDir) // unknown without a working directory
	v.Encryption = n.describeEncryption()
	leader, _, _ := n.group.Leader()
	v.Term = n.group.Term()
	v.Follows = string(leader)
	v.AppliedIndex = n.member.AppliedIndex()
	v.Conflict = n.group.Preserved()
	disk := n.group.Disk()
	v.MetaFull = n.member.Raft.CheckSpace() != nil
	v.MetaFree, v.Unsaved, v.SnapshotOverdue = disk.Free, disk.Unsaved, disk.SnapshotOverdue
	v.FsyncMedian, v.FsyncLongest = disk.SyncMedian.Seconds(), disk.SyncLongest.Seconds()
	v.Fitness = (*health.Fitness)(n.group.Facts())
	v.Steps = n.progress.steps()
	v.SnapshotAt = n.member.Meta.SnapshotTime()
	own := n.member.OwnBackups()
	v.Backup.BegunIndex, v.Backup.CompleteIndex = own.Begun, own.Complete
	if interval := n.backupInterval(); interval > 0 {
		v.Backup.Interval, v.Backup.Failure = interval.Seconds(), n.backupScheduler.Failure()
	}
	if n.backupScheduler != nil {
		v.Backup.At, _ = n.backupScheduler.Newest()
	}
	return v
}
