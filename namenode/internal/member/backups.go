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
	// Begun and Sent are the log indexes of the last backup that was begun, and of the last that a client has received whole.
	Begun, Sent atomic.Uint64
}

// WriteSoon has the scheduler write a backup soon, if there is one.
func (b *Backups) WriteSoon() {
	if b.Scheduler != nil {
		b.Scheduler.WriteSoon()
	}
}

// OwnBackups returns the newest backups of this NameNode in the present history.
func (n *Self) OwnBackups() fsm.NoteBackups {
	own := fsm.NoteBackups{Begun: n.Backups.Begun.Load(), Complete: n.Backups.Sent.Load()}
	if n.Backups.Scheduler != nil {
		n.Machine.Read(func(s *fsm.State) { own.Complete = max(own.Complete, n.Backups.Scheduler.NewestIndex(s.Generation())) })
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
