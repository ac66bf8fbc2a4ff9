package leader

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/health"
)

const (
	// goneAfter is how long a voter is unresponsive before a spare takes its place. The status quotes it.
	goneAfter = 5 * time.Minute
	// surplusAfter is how long a voter is unwell before it leaves a group that has one too many.
	surplusAfter = 30 * time.Second
	// joinTimeout is how long an invited spare has to join, and how long it may then be ineligible without progress.
	joinTimeout = 30 * time.Second
)

// raftMember is a NameNode of the Raft group. votes.go explains how a vote moves.
type raftMember struct {
	id       string
	server   string // the name of its server
	rack     string
	votes    bool
	leads    bool
	leaves   bool // its server has --voters 0
	expected bool // its server is in maintenance, or restarting

	follows         bool          // it responds, and hears the leader
	well            bool          // it follows the leader, and is fit
	unwell          time.Duration // for how long it has not been well
	unresponsiveFor time.Duration // for how long it has not responded

	crashLoop bool // each of its starts ends before it follows the log, which counts as silence
}

// spare is a server that may be invited now.
type spare struct {
	name     string
	rack     string
	failures int // of its earlier invitations
}

// raftGroup is what a decision depends on.
type raftGroup struct {
	members []raftMember
	spares  []spare
	wanted  int // voters

	ineligibleSpares []health.JoinFailure // servers that could be invited but for a lack of memory or space

	mayReplace bool // members may be removed; see Votes.describe for what forbids it
}

// voteStep is a change of the Raft group. The zero value is none.
type voteStep struct {
	invite string // the name of a spare
	remove raftMember
	why    string // of the removal; it completes a sentence
}

// next returns the next change of the Raft group. While a member is still joining, it waits, or removes that member
// after joinTimeout. Otherwise it grows or shrinks the group to the wanted size. To replace a member that is gone or
// gives up its vote, it grows the group, and a later step shrinks it. With nothing else to do, it spreads the votes
// over the racks.
func (g *raftGroup) next() voteStep {
	if i := slices.IndexFunc(g.members, func(m raftMember) bool { return !m.votes }); i >= 0 {
		if joining := g.members[i]; g.mayReplace && joining.unwell >= joinTimeout {
			return voteStep{remove: joining, why: "it does not become fit for a vote"}
		}
		return voteStep{}
	}
	switch size := len(g.members); {
	case size < g.wanted:
		return g.grow()
	case !g.mayReplace:
		return voteStep{}
	case size > g.wanted:
		return g.shrink()
	case slices.ContainsFunc(g.members, raftMember.isGone), g.leaver() != nil:
		return g.grow()
	}
	return g.spread()
}

// grow invites the best spare, unless a voter that stays is unreachable.
func (g *raftGroup) grow() voteStep {
	if g.awaitsVoter() {
		return voteStep{}
	}
	return voteStep{invite: g.bestSpare().name}
}

// awaitsVoter tells whether some voter is unreachable and is not about to be replaced. Adding a voter while it is
// away could raise the quorum.
func (g *raftGroup) awaitsVoter() bool {
	return slices.ContainsFunc(g.members, func(m raftMember) bool {
		toBeReplaced := g.mayReplace && m.isGone()
		return m.votes && !m.follows && !toBeReplaced
	})
}

func (m raftMember) isGone() bool { return m.unresponsiveFor >= goneAfter && !m.expected }

// settled tells whether all members are well.
func (g *raftGroup) settled() bool {
	return !slices.ContainsFunc(g.members, func(m raftMember) bool { return !m.well })
}

// leaver returns a member that gives up its vote. It returns nil if there is none, or while a member that stays is
// not well. If the leaver is the leader, the attempt to remove it makes it hand over, and the next leader removes it.
func (g *raftGroup) leaver() *raftMember {
	at := slices.IndexFunc(g.members, func(m raftMember) bool { return m.leaves })
	if at < 0 || slices.ContainsFunc(g.members, func(m raftMember) bool { return !m.well && !m.leaves }) {
		return nil
	}
	return &g.members[at]
}

func (g *raftGroup) wellVoters() (count int) {
	for _, m := range g.members {
		if m.votes && m.well {
			count++
		}
	}
	return count
}

// inRack counts the members of a rack that are not gone.
func (g *raftGroup) inRack(rack string) (count int) {
	for _, m := range g.members {
		if m.rack == rack && !m.isGone() {
			count++
		}
	}
	return count
}

// bestSpare returns the spare with the fewest failed invitations, and among those one from the rack with the fewest
// votes. It returns the zero spare if there is none.
func (g *raftGroup) bestSpare() spare {
	if len(g.spares) == 0 {
		return spare{}
	}
	return slices.MinFunc(g.spares, func(a, b spare) int {
		return cmp.Or(cmp.Compare(a.failures, b.failures), cmp.Compare(g.inRack(a.rack), g.inRack(b.rack)))
	})
}

// spread invites a spare whose rack has at least two votes fewer than another; shrink later removes a member of the
// fullest rack. A group of two is not spread, since the failure of either rack would then stop it.
func (g *raftGroup) spread() voteStep {
	if !g.settled() || g.wanted < 3 {
		return voteStep{}
	}
	fullest := 0
	for _, m := range g.members {
		fullest = max(fullest, g.inRack(m.rack))
	}
	better := *g // with only the spares whose racks would gain
	better.spares = slices.DeleteFunc(slices.Clone(g.spares), func(s spare) bool { return g.inRack(s.rack)+2 > fullest })
	return voteStep{invite: better.bestSpare().name}
}

// shrink chooses the member to remove from a group that is too large. It prefers the one that has been unresponsive
// longest, then one that gives up its vote, then the one that has been unwell longest, and last one of the rack with
// the most votes. Unresponsive members go first because one that responds may still count for the quorum.
func (g *raftGroup) shrink() voteStep {
	followers := slices.DeleteFunc(slices.Clone(g.members), func(m raftMember) bool { return m.leads })
	worst := slices.MaxFunc(followers, func(a, b raftMember) int {
		return cmp.Or(cmp.Compare(a.unresponsiveFor, b.unresponsiveFor), cmp.Compare(a.unwell, b.unwell))
	})
	switch {
	case worst.crashLoop:
		return voteStep{remove: worst, why: "its NameNode dies in every start"}
	case worst.unresponsiveFor >= surplusAfter:
		return voteStep{remove: worst, why: "it does not respond"}
	case g.leaver() != nil:
		return voteStep{remove: *g.leaver(), why: "it was started with --voters 0"}
	case worst.unresponsiveFor == 0 && worst.unwell >= surplusAfter:
		return voteStep{remove: worst, why: "it is not fit to lead"}
	case !g.settled(): // somebody has only just become unwell: wait
		return voteStep{}
	}
	// In a tie, remove the last server: the first servers are those that clients were told of.
	slices.Reverse(followers) // MaxFunc returns the first maximum
	crowded := slices.MaxFunc(followers, func(a, b raftMember) int { return cmp.Compare(g.inRack(a.rack), g.inRack(b.rack)) })
	why := "the Raft group has a voter too many"
	if votes := g.inRack(crowded.rack); crowded.rack != "" && votes > 1 {
		why = fmt.Sprintf("rack %s had %d of the %d votes, and the cluster keeps %d", crowded.rack, votes, len(g.members), g.wanted)
	}
	return voteStep{remove: crowded, why: why}
}
