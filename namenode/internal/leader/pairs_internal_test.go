package leader

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestALostSlotIsAwaited(t *testing.T) {
	type beat struct {
		slots    int
		diskAway bool
	}
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		beats      []beat // one a minute
		recovering bool   // at the last, with a recode-after of 90 seconds
	}{
		"a server with one disk":               {[]beat{{1, false}}, false},
		"a disk has just gone":                 {[]beat{{2, false}, {1, false}, {1, false}}, true},
		"it stays away":                        {[]beat{{2, false}, {1, true}, {1, true}, {1, true}}, false},
		"it came back in between":              {[]beat{{1, true}, {2, false}, {1, true}, {1, true}}, true},
		"a new leader hears of a disk's fault": {[]beat{{1, true}}, true},
	} {
		var report pairReport
		now := start
		for _, b := range c.beats {
			now = now.Add(time.Minute)
			report = report.next(protocol.PairReport{Slots: b.slots}, b.diskAway, now)
		}
		if got := report.recovering(now, 90*time.Second); got != c.recovering {
			t.Errorf("%s: recovering is %t", name, got)
		}
	}
}
