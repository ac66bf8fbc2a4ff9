package leader

import (
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
)

// TestSightings is what follows from who reached a daemon and who did not.
func TestSightings(t *testing.T) {
	ids := func(list string) []dfs.NodeID {
		var ids []dfs.NodeID
		for id := range strings.FieldsSeq(list) {
			ids = append(ids, dfs.NodeID(id))
		}
		return ids
	}
	const nobody probe.Problem = protocol.ReachNobody
	for _, c := range []struct {
		own                  probe.Problem
		reached, denied      string
		admits               bool
		evaluated, whenAlone verdict // by a leader that reaches the others, and by one that is cut off
		problem              string
	}{
		{"", "", "", true, isReached, isReached, ""},
		{"", "nn2", "", true, isReached, isReached, ""},
		{"", "", "nn2", false, isReached, isReached, "nn2 cannot reach it at http://x"},
		{"", "", "nn2 nn3", false, isReached, isReached, "nn2 and 1 more cannot reach it at http://x"},
		{"", "nn3", "nn2", true, isReached, isReached, "nn2 cannot reach it at http://x"},
		{nobody, "", "", false, notReached, notEvaluated, "nn1 cannot reach it at http://x: nothing responds there"},
		{nobody, "nn2", "", false, isReached, isReached, "nn1 cannot reach it at http://x: nothing responds there"},
		{nobody, "nn2 nn3", "", true, isReached, isReached, "nn1 cannot reach it at http://x: nothing responds there"},
		{nobody, "nn2", "nn3", false, isReached, isReached, "nn1 cannot reach it at http://x: nothing responds there"},
		{nobody, "", "nn2", false, notReached, notReached, "nn1 and 1 more cannot reach it at http://x: nothing responds there"},
		{protocol.ReachAnother, "", "", false, notReached, notEvaluated, "nn1 cannot reach it at http://x: another daemon responds there"},
		{protocol.ReachTimeout, "", "", false, notReached, notEvaluated, "nn1 cannot reach it at http://x: no response in time"},
	} {
		s := Sightings{leader: "nn1", own: c.own, reachedBy: ids(c.reached), deniedBy: ids(c.denied)}
		if s.Admits() != c.admits || s.evaluate(false) != c.evaluated || s.evaluate(true) != c.whenAlone || s.Problem("http://x") != c.problem {
			t.Errorf("%+v: admits %t, judged %d, %d when cut off, %q", s, s.Admits(), s.evaluate(false), s.evaluate(true), s.Problem("http://x"))
		}
	}
}

func TestCutOff(t *testing.T) {
	for _, c := range []struct {
		reached, reporting int
		want               bool
	}{{0, 0, true}, {0, 1, true}, {0, 3, true}, {1, 1, false}, {1, 2, false}, {1, 3, true}, {2, 3, false}, {2, 5, true}, {3, 5, false}} {
		if got := cutOff(c.reached, c.reporting); got != c.want {
			t.Errorf("%d of %d: %t", c.reached, c.reporting, got)
		}
	}
}

func TestClockProblem(t *testing.T) {
	for skew, want := range map[time.Duration]string{
		0: "", time.Second: "", -time.Second: "",
		90 * time.Second:         "its clock is 1m30s ahead of that of nn1",
		-1200 * time.Millisecond: "its clock is 1.2s behind that of nn1",
	} {
		if got := clockProblem(skew, "nn1"); got != want {
			t.Errorf("%s: %q", skew, got)
		}
	}
}
