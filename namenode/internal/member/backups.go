package member

import (
	"sync/atomic"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/namenode/backup"
)

// Backups are the namespace backups that this NameNode makes. Garbage collection holds back the chunks that they need.
type Backups struct {
	Scheduler *backup.Scheduler // nil if this NameNode keeps no backups
	Begun     atomic.Uint64     // the log index of the last backup that was begun
	Sent      atomic.Uint64     // the log index of the last backup that a client has downloaded completely
}

// WriteSoon has the scheduler write a backup soon. Without a scheduler it does nothing.
func (b *Backups) WriteSoon() {
	if b.Scheduler != nil {
		b.Scheduler.WriteSoon()
	}
}

// OwnBackups returns the log indexes of the newest backups that this NameNode has begun and completed. A complete
// backup is one that a client has downloaded, or that the scheduler has written in the state's present generation.
func (n *Self) OwnBackups() fsm.NoteBackups {
	own := fsm.NoteBackups{Begun: n.Backups.Begun.Load(), Complete: n.Backups.Sent.Load()}
	if n.Backups.Scheduler != nil {
		n.Machine.Read(func(s *fsm.State) {
			written := n.Backups.Scheduler.NewestIndex(s.Generation())
			own.Complete = max(own.Complete, written)
		})
	}
	return own
}

// MemberBackups returns OwnBackups and the backups that the NameNodes have last reported. The reports are seconds
// old, which the grace period of garbage collection covers.
func (n *Self) MemberBackups() []fsm.NoteBackups {
	all := []fsm.NoteBackups{n.OwnBackups()}
	for _, other := range n.reportedBackups() {
		all = append(all, fsm.NoteBackups{Begun: other.BegunIndex, Complete: other.CompleteIndex})
	}
	return all
}

// reportedBackups returns what each NameNode has last said of its backups.
func (n *Self) reportedBackups() (all []health.Backup) {
	if status := n.status.Load(); status != nil {
		for _, other := range status.NameNodes {
			all = append(all, other.Backup)
		}
	}
	return all
}
