package health

import (
	"strings"
	"testing"
)

func TestNobodyIsToldToStartOrRecoverAServerThatMayRun(t *testing.T) {
	for name, c := range map[string]struct {
		change change
		says   string
	}{
		"a cut link": {func(s *Status) { s.NameNodes[1].ReachedBy = "nn3" }, "Server dn2 runs, and nn3 reaches it"},
		"a name":     {func(s *Status) { s.NameNodes[1].Unresolved = true }, "Server dn2 cannot be reached, because DNS"},
		"all names": {func(s *Status) {
			s.Leader = ""
			s.NameNodes[1].Unresolved = true
			s.NameNodes[2].Unresolved = true
			s.NameNodes[2].Reachable = false
		}, "DNS does not resolve the name host3"},
	} {
		s := well()
		asServers(s)
		s.NameNodes[1].Reachable = false
		down(s, 1)
		c.change(s)
		s.Judge()
		advice := strings.Join(s.Advice, " ")
		if !strings.Contains(s.Reason, c.says) || strings.Contains(advice, "systemctl start") || strings.Contains(advice, "recover") {
			t.Errorf("%s: %s %s", name, s.Reason, advice)
		}
	}
}
