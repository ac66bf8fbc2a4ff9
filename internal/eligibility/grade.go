package eligibility

// Grade is how well a member would serve as the leader. A higher grade is better.
//
// Links are no part of it. A leader that takes no connections is reached by no successor, and that is
// the very reason for its transfer.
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
