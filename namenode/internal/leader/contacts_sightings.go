package leader

import (
	"fmt"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
)

// This file decides, and does nothing else: what follows from who reached a
// daemon at its address and who did not.

// Sightings is what came of one attempt at a daemon by the leader, and of the
// witnesses that it asked. Only witnesses that reach somebody are in it: of one
// that reaches nobody, nothing is learnt.
type Sightings struct {
	leader    dfs.NodeID
	own       probe.Problem // "" when the leader reached it
	starved   bool          // it is in the leader's process, and was only slow
	reachedBy []dfs.NodeID
	deniedBy  []dfs.NodeID
}

// confirm adds what the witnesses have said. A starved server is both ends of its own probe, so that
// probe's timeout counts only if a witness fails, too.
func (s *Sightings) confirm(reachedBy, deniedBy []dfs.NodeID) {
	s.reachedBy = reachedBy
	s.deniedBy = deniedBy
	if s.starved && len(deniedBy) == 0 {
		s.own = ""
	}
}

// Admits tells whether a daemon that is new, or was lost, counts from now on.
// The leader and one more must have reached it, unless there is nobody else to
// ask; or two others have, when it is only the leader that cannot.
func (s *Sightings) Admits() bool {
	if s.own != "" {
		return len(s.reachedBy) >= 2
	}
	return len(s.reachedBy) > 0 || len(s.deniedBy) == 0
}

// enough is how many witnesses must have reached a daemon that is to be let in
// before no more need be asked.
func (s *Sightings) enough() int {
	if s.own != "" {
		return 2
	}
	return 1
}

// verdict is what an attempt says of a daemon that counted before.
type verdict int

const (
	isReached verdict = iota
	notReached
	notEvaluated // it may be the leader that is cut off
)

// evaluate is slower to condemn than Admits is to refuse: one who reaches the
// daemon is enough. A leader that is cut off itself needs somebody who is not to
// confirm what it sees.
func (s *Sightings) evaluate(cutOff bool) verdict {
	switch {
	case s.own == "" || len(s.reachedBy) > 0:
		return isReached
	case cutOff && len(s.deniedBy) == 0:
		return notEvaluated
	}
	return notReached
}

// Problem is what an operator should know of it, "" for nothing.
func (s *Sightings) Problem(url string) string {
	switch {
	case s.own != "" && len(s.reachedBy) > 0:
		return fmt.Sprintf("%s cannot reach it at %s: %s", s.leader, url, DescribeProblem(s.own))
	case s.own != "" && len(s.deniedBy) > 0:
		return fmt.Sprintf("%s cannot reach it at %s: %s", listed(append([]dfs.NodeID{s.leader}, s.deniedBy...)), url, DescribeProblem(s.own))
	case s.own != "":
		return fmt.Sprintf("%s cannot reach it at %s: %s", s.leader, url, DescribeProblem(s.own))
	case len(s.deniedBy) > 0:
		return fmt.Sprintf("%s cannot reach it at %s", listed(s.deniedBy), url)
	}
	return ""
}

// listed names the first and counts the others.
func listed[T ~string](who []T) string {
	if len(who) == 1 {
		return string(who[0])
	}
	return fmt.Sprintf("%s and %d more", who[0], len(who)-1)
}

// DescribeProblem puts what was met at an address into words.
func DescribeProblem(problem probe.Problem) string {
	switch problem {
	case protocol.ReachAnother:
		return "another daemon responds there"
	case protocol.ReachTimeout:
		return "no response in time"
	}
	return "nothing responds there"
}

// cutOff tells whether a leader that reaches so many of the DataNodes that
// report to it is to doubt itself rather than them.
func cutOff(reached, reporting int) bool { return reached == 0 || 2*reached < reporting }

// maxSkew is how much the clocks of a cluster may differ before it is said.
const maxSkew = time.Second

// clockProblem is a sentence about a clock that is so far ahead of the leader's.
func clockProblem(skew time.Duration, leader dfs.NodeID) string {
	switch {
	case skew > maxSkew:
		return fmt.Sprintf("its clock is %s ahead of that of %s", skew.Round(time.Second/10), leader)
	case skew < -maxSkew:
		return fmt.Sprintf("its clock is %s behind that of %s", (-skew).Round(time.Second/10), leader)
	}
	return ""
}
