package client

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

// The commit of a mount's draft is late when it is guarded, or when the cluster applies it lateAfter after it was due.
// Each commit tells the cluster that time, and what must hold from then on. So it does not matter where it stalls.

const lateAfter = 30 * time.Second

// supervision is what a mount has said of a draft.
type supervision struct {
	interval time.Duration // from a change to its commit; 0 or less for none
	named    func() bool   // whether the changes are meant for a file that has a name
}

// clockReading is the time of the cluster, and a local time that is no earlier.
type clockReading struct{ cluster, local time.Time }

// dueBy notes that the commit is due at a time, at the latest.
func (d *Draft) dueBy(at time.Time) {
	if d.due.IsZero() || at.Before(d.due) {
		d.due = at
	}
}

// changedAt notes the time of a change.
func (d *Draft) changedAt(at time.Time) {
	if s := d.supervision; s != nil && s.interval > 0 {
		d.dueBy(at.Add(s.interval))
	}
}

func (d *Draft) isLate() bool {
	return d.guarded || !d.due.IsZero() && time.Since(d.due) >= lateAfter
}

// lateTerms returns nil unless the draft is supervised, its commit is due, and the cluster has told its time.
func (d *Draft) lateTerms() *protocol.Late {
	clock := d.c.clock.Load()
	if d.supervision == nil || d.due.IsZero() || clock == nil {
		return nil
	}
	late := &protocol.Late{Named: d.supervision.named()}
	if !d.guarded {
		late.From = clock.cluster.Add(d.due.Sub(clock.local) + lateAfter).UnixMilli()
	}
	if !d.appending {
		late.Version = d.base
	}
	return late
}
