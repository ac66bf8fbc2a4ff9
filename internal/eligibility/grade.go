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

// Grade returns that of a member.
func (n Needs) Grade(m Member) Grade {
	n.Voters = nil
	if n.Lack(m) == Nothing {
		return Eligible
	}
	n.SnapshotBytes = 0
	if n.Lack(m) == Nothing {
		return Serves
	}
	return CannotServe
}
