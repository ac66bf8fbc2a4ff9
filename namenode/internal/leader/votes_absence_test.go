package leader

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/health"
)

func TestOnlyAVoterThatDiesInEveryStartIsReplaced(t *testing.T) {
	loads := func(n *health.NameNode) { *n = health.NameNode{ID: n.ID, Role: n.Role, Reachable: true, Loading: true} }
	replays := func(n *health.NameNode) { n.Fitness.Applied = 0 }
	const minute = time.Minute
	for name, c := range map[string]struct {
		start func(*health.NameNode)
		lives []time.Duration // of its processes, none of which catches up; the next one does
		want  string
	}{
		"short loads":                  {loads, slices.Repeat([]time.Duration{20 * time.Second}, 21), "abd"},
		"long loads":                   {loads, []time.Duration{10 * minute, 10 * minute, 2 * minute}, "abd"},
		"replays":                      {replays, slices.Repeat([]time.Duration{minute}, 7), "abd"},
		"a loop that is repaired soon": {loads, []time.Duration{minute, minute, minute, time.Hour}, "abc"},
		"one long load":                {loads, []time.Duration{time.Hour}, "abc"},
		"a restart during a long load": {loads, []time.Duration{10 * minute, time.Hour}, "abc"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newVotesWorld(t, 1, 3).with("abc", 3).with("d", 0)
			w.machines[2].up = false // so that it does not lead
			w.elect()
			w.machines[2].up = true
			for i, life := range c.lives {
				w.report(func(s *health.Status) {
					if n := &s.NameNodes[2]; n.ID == "s02" {
						c.start(n)
						n.Incarnation = uint64(i + 1)
					}
				})
				w.run(life)
			}
			w.report(func(*health.Status) {})
			if w.run(10 * minute); w.group() != c.want {
				t.Errorf("%s: the group is %s", name, w.group())
			}
		})
	}
}
