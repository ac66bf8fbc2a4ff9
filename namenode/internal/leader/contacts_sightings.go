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

// Sightings is the result of one probe of a daemon, by the leader and by the witnesses that it asked. It leaves out
// witnesses that reach nobody at all, since their failure says nothing about the daemon.
type Sightings struct {
	leader    dfs.NodeID
	own       probe.Problem // "" when the leader reached it
	starved   bool          // it is in the leader's process, and was only slow
	reachedBy []dfs.NodeID
	deniedBy  []dfs.NodeID
}

// confirm adds the witnesses' results. When an overloaded (starved) leader probes the DataNode in its own process, a
// timeout may be due to the load alone. So it counts only if a witness fails too.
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

// evaluate decides about a daemon that was admitted before. It is more lenient than Admits: it is enough that
// anybody reaches the daemon. If the leader seems cut off itself, its failure counts only when a witness fails too.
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

// cutOff tells whether the leader's own network is suspect: it reaches none, or less than half, of the DataNodes
// that send it heartbeats.
func cutOff(reached, reporting int) bool { return reached == 0 || 2*reached < reporting }

// maxSkew is how much the clocks of a cluster may differ before that is reported as a problem.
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
