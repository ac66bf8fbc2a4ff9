package eligibility

import "slices"

// Headroom is how many bytes must stay free beside the snapshots, for the log.
const Headroom = 8 << 20

// Facts is what a member reports about itself. health.Fitness has the same fields.
type Facts struct {
	Applied       uint64   // the log index that it has applied
	Settled       uint64   // Applied as of a few seconds ago; all members should have come that far
	StateBytes    int64    // of memory that its namespace takes
	StateLimit    int64    // of memory that it has for the namespace; 0 if unknown
	SnapshotBytes int64    // of its last Raft snapshot
	Free          int64    // bytes on its disk; 0 if unknown
	Reaches       []string // the members that have responded to it lately
}

// Member is a member of the Raft group whose eligibility is to be evaluated.
type Member struct {
	ID    string
	Full  bool   // its disk has no space for more log
	Facts *Facts // nil for a version that reports none; only Full then counts
}

// Needs is what the group asks of a member. The zero value asks only for space for the log.
type Needs struct {
	Applied       uint64   // the log index that it must have applied
	StateBytes    int64    // of memory that the state takes
	StateLimit    int64    // the group's limit of memory for the state: see MajorityLimit
	SnapshotBytes int64    // of one snapshot
	Voters        []string // the running voters, all of which the member must reach
}

// Lack is why a member is not eligible.
type Lack int

// The reasons. If several apply, the first in this list is reported. Those that go away by themselves come last.
const (
	Nothing       Lack = iota
	LogSpace           // its disk is full
	Memory             // as the leader, it would refuse writes that the group has memory for
	SnapshotSpace      // it could neither receive a snapshot nor write one
	Progress           // it has not applied what was committed
	Link               // it does not reach a voter that runs
)

// Include raises the needs to cover the facts of one member: the leader, or a member that follows it. Nil facts
// change nothing.
func (n *Needs) Include(f *Facts) {
	if f == nil {
		return
	}
	n.Applied = max(n.Applied, f.Settled)
	n.StateBytes = max(n.StateBytes, f.StateBytes)
	n.SnapshotBytes = max(n.SnapshotBytes, f.SnapshotBytes)
}

// FreeSpace returns how many bytes a member must have free. A snapshot is on the disk twice while it
// is received or written.
func (n Needs) FreeSpace() int64 { return 2*n.SnapshotBytes + Headroom }

// Lack returns why a member is not eligible, or Nothing.
//
// A member lacks Memory only if the namespace fills the member's memory and the group's limit is clearly higher. A
// member with as much memory as the group stays eligible even when the namespace is full. So a full cluster can still
// replace a voter, and be restarted with more memory.
func (n Needs) Lack(m Member) Lack {
	f := m.Facts
	switch {
	case m.Full:
		return LogSpace
	case f == nil:
		return Nothing
	case n.fillsMemoryOf(f) && isClearlyLess(f.StateLimit, n.StateLimit):
		return Memory
	case f.Free > 0 && n.SnapshotBytes > 0 && f.Free < n.FreeSpace():
		return SnapshotSpace
	case f.Applied < n.Applied:
		return Progress
	case len(n.Unreached(m)) > 0:
		return Link
	}
	return Nothing
}

// fillsMemoryOf tells whether the namespace is known to have reached a member's own memory limit.
func (n Needs) fillsMemoryOf(f *Facts) bool { return f.StateLimit > 0 && f.StateLimit <= n.StateBytes }

// Unreached returns the voters that a member must reach, and does not. It returns none for a member without facts.
func (n Needs) Unreached(m Member) (ids []string) {
	if m.Facts == nil {
		return nil
	}
	for _, id := range n.Voters {
		if id != m.ID && !slices.Contains(m.Facts.Reaches, id) {
			ids = append(ids, id)
		}
	}
	return ids
}
