package health

import (
	"slices"
	"strings"
	"testing"
)

// A server that was killed needs a start, and no new machine.
func TestAServerThatDoesNotRespondComesBeforeANewMachine(t *testing.T) {
	for name, c := range map[string]struct {
		cause  Cause
		change change
	}{
		"an upload before it counts as down": {RepairStuck, func(s *Status) {
			s.DataNodes[2].State, s.Chunks.UnderReplicated, s.Chunks.Stuck = "suspect", 1, true
		}},
		"an upload after its chunks are re-replicated": {RepairStuck, func(s *Status) {
			s.DataNodes[2].Healed, s.Chunks.UnderReplicated, s.Chunks.Stuck = true, 1, true
		}},
		"it had no chunks": {FewDataNodes, func(s *Status) { s.DataNodes[2].Healed = true }},
		"a drain":          {DrainStuck, func(s *Status) { s.DataNodes[2].Healed, s.Chunks.Draining, s.Chunks.Stuck = true, 1, true }},
		"it was the spare": {FewNameNodes, func(s *Status) { s.NameNodes = s.NameNodes[:2] }},
		"five should vote": {FewNameNodes, func(s *Status) { s.Votes = &Votes{Wanted: 5} }},
	} {
		s := well()
		s.Servers, s.DataNodes = true, s.DataNodes[:3]
		down(s, 2)
		c.change(s)
		s.Judge()
		at := slices.IndexFunc(s.Findings, func(f Finding) bool { return f.Cause == c.cause })
		if at < 0 || !strings.HasPrefix(s.Findings[at].Advice[0], "Bring back dn3, or add a machine") {
			t.Errorf("%s: %+v", name, s.Findings)
		}
	}
}
