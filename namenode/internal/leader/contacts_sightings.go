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
	own       probe.Problem // the result of the leader's own attempt; "" when it reached the daemon
	onlySlow  bool          // the daemon is the DataNode in the leader's process, and was only slow to respond
	reachedBy []dfs.NodeID  // the witnesses that reached it
	deniedBy  []dfs.NodeID  // the witnesses that did not
}

// confirm adds the witnesses' results. When an overloaded leader probes the DataNode in its own process, a
// timeout may be due to the load alone. So it counts only if a witness fails too.
func (s *Sightings) confirm(reachedBy, deniedBy []dfs.NodeID) {
	s.reachedBy = reachedBy
	s.deniedBy = deniedBy
	if s.onlySlow && len(deniedBy) == 0 {
		s.own = ""
	}
}

// Admits tells whether a daemon that is new, or was down, is admitted. If the leader has not reached it, two
// witnesses must have. If the leader has, one witness must have too, unless no witness has failed.
func (s *Sightings) Admits() bool {
	if s.own != "" {
		return len(s.reachedBy) >= 2
	}
	return len(s.reachedBy) > 0 || len(s.deniedBy) == 0
}

// enough returns how many witnesses must reach a daemon to satisfy Admits.
func (s *Sightings) enough() int {
	if s.own != "" {
		return 2
	}
	return 1
}

// verdict is what a probe says of a daemon that was admitted before.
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

// Problem tells an operator who cannot reach the daemon at url, and why. It returns "" if nobody has failed.
func (s *Sightings) Problem(url string) string {
	switch {
	case s.own != "" && len(s.reachedBy) > 0: // a witness reaches it, so only the leader is named
		return fmt.Sprintf("%s cannot reach it at %s: %s", s.leader, url, DescribeProblem(s.own))
	case s.own != "" && len(s.deniedBy) > 0:
		failed := append([]dfs.NodeID{s.leader}, s.deniedBy...)
		return fmt.Sprintf("%s cannot reach it at %s: %s", listed(failed), url, DescribeProblem(s.own))
	case s.own != "": // no witness has given a result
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

// clockProblem describes a clock that is ahead of the leader's by skew. It returns "" for a skew within maxSkew.
func clockProblem(skew time.Duration, leader dfs.NodeID) string {
	switch {
	case skew > maxSkew:
		return fmt.Sprintf("its clock is %s ahead of that of %s", skew.Round(time.Second/10), leader)
	case skew < -maxSkew:
		return fmt.Sprintf("its clock is %s behind that of %s", (-skew).Round(time.Second/10), leader)
	}
	return ""
}
