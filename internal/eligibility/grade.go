package eligibility

// Grade is how well a member would serve as the leader. A higher grade is better.
//
// A missing Link does not lower the grade. If the leader accepts no connections, no successor can reach it, and that
// is exactly when the leadership must be transferred.
type Grade int

// The grades.
const (
	CannotServe Grade = iota // it would refuse writes, or still replays its log
	Serves                   // it would take writes, but has no space for a snapshot
	Eligible                 // it lacks nothing, or only a link
)

// Grade returns the grade of a member. It tests the member against a copy of the needs that it relaxes step by step.
func (n Needs) Grade(m Member) Grade {
	n.Voters = nil // ignore missing links
	if n.Lack(m) == Nothing {
		return Eligible
	}
	n.SnapshotBytes = 0 // also ignore the space for snapshots
	if n.Lack(m) == Nothing {
		return Serves
	}
	return CannotServe
}
