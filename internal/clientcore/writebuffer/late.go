package writebuffer

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

// A mount's commit that stalls for long must not overwrite what others have written meanwhile. A commit is late if
// the buffer is guarded (see rejection.go), or if the cluster applies it lateAfter or more after it was due. Each
// commit tells the cluster from when on it is late, and which conditions apply then. The cluster decides, so it
// does not matter where the commit stalls.

const lateAfter = 30 * time.Second

// supervision holds the arguments of Supervise.
type supervision struct {
	interval time.Duration // from a change to its commit; 0 or less for none
	named    func() bool   // whether the changes are meant for a file that has a name
}

// Supervise has the cluster reject a late commit of a buffer that has begun a save, if the commit would overwrite
// another, or if the file is deleted and named says that it should not be.
func (b *Buffer) Supervise(interval time.Duration, named func() bool) {
	b.supervision = &supervision{interval, named}
}

// Backdate says that a change may have been made as early as at, and on an earlier version of the file. The commit
// is then due sooner, and a late commit requires that version.
func (b *Buffer) Backdate(at time.Time, version uint64) {
	b.changedAt(at)
	b.base = min(b.base, version)
}

// dueBy notes that the commit is due at a time, at the latest.
func (b *Buffer) dueBy(at time.Time) {
	if b.due.IsZero() || at.Before(b.due) {
		b.due = at
	}
}

// changedAt notes the time of a change.
func (b *Buffer) changedAt(at time.Time) {
	if s := b.supervision; s != nil && s.interval > 0 {
		b.dueBy(at.Add(s.interval))
	}
}

// Late tells whether the commit of the changes is late already.
func (b *Buffer) Late() bool {
	return b.guarded || !b.due.IsZero() && time.Since(b.due) >= lateAfter
}

// lateConditions returns nil unless the buffer is supervised, its commit is due, and the cluster has told its time.
func (b *Buffer) lateConditions() *protocol.Late {
	due, known := b.c.Session.ClusterTimeAt(b.due)
	if b.supervision == nil || b.due.IsZero() || !known {
		return nil
	}
	late := &protocol.Late{Named: b.supervision.named()}
	if !b.guarded {
		late.From = due.Add(lateAfter).UnixMilli()
	}
	if !b.appending {
		late.Version = b.base
	}
	return late
}
