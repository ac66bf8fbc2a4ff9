package health

import (
	"strings"
	"testing"
)

func TestLimitsAreAnnouncedBeforeTheyAreReached(t *testing.T) {
	filled := func(name string, percent int64) change {
		return func(s *Status) { s.Limits = []Limit{{"pins", 74, 100}, {name, percent, 100}} }
	}
	for _, c := range []struct {
		cause  Cause
		state  State
		change change
		says   string
	}{
		{LimitNear, Healthy, filled(NamespaceMemory, 75), "75 B of its 100 B"},
		{LimitNear, Healthy, func(s *Status) {
			filled(NamespaceMemory, 25)(s)
			s.Capacity.RawUsed, s.Capacity.RawFree = 10<<30, 90<<30
		}, "when the disks are 40 % full"},
		{LimitNear, AtRisk, filled(NamespaceMemory, 90), "90 B"},
		{LimitNear, Healthy, func(s *Status) {
			filled(NamespaceMemory, 75)(s)
			s.MemoryLimitSetBy = []string{"nn2", "nn3"}
		}, "The memory of nn2 and nn3 sets the limit."},
		{LimitReached, AtRisk, filled(NamespaceMemory, 101), "is full"},
		{LimitNear, Healthy, filled("open_uploads", 99), "99 open uploads"},
		{LimitReached, AtRisk, filled("keys", 100), "100 keys"},
		{BackupIncomplete, AtRisk, func(s *Status) { s.BackupLoss.Chunks = 2 }, "2 chunks"},
		{BelowPolicy, AtRisk, func(s *Status) { s.Chunks.BelowPolicy = 5 }, "5 B"},
	} {
		s := well()
		c.change(s)
		s.Judge()
		if len(s.Findings) != 1 || !s.Has(c.cause) || s.State != c.state || !strings.Contains(s.Findings[0].Reason, c.says) {
			t.Errorf("want %s, %s, %q; got %s: %+v", c.cause, c.state, c.says, s.State, s.Findings)
		}
	}
}

func TestMemoryThatLastsAsLongAsTheDisksIsNoFinding(t *testing.T) {
	for _, percent := range []struct{ memory, disks int64 }{{24, 0}, {50, 50}, {30, 60}} {
		s := well()
		s.Limits = []Limit{{NamespaceMemory, percent.memory, 100}}
		s.Capacity.RawUsed, s.Capacity.RawFree = percent.disks<<30, (100-percent.disks)<<30
		if s.Judge(); len(s.Findings) > 0 {
			t.Errorf("%+v: %+v", percent, s.Findings)
		}
	}
}

func TestLargerChunksAreAdvisedWhereTheyWouldHelp(t *testing.T) {
	for name, test := range map[string]struct {
		totals  Totals
		advised bool
	}{
		"large files":       {Totals{Names: 1000, Chunks: 250_000, Bytes: 250_000 * 4 << 20}, true},
		"small files":       {Totals{Names: 1000, Chunks: 1000, Bytes: 1000 << 10}, false},
		"with large chunks": {Totals{Names: 1000, Chunks: 250_000, Bytes: 250_000 * 16 << 20}, false},
	} {
		s := well()
		s.Limits, s.Totals = []Limit{{NamespaceMemory, 80, 100}}, test.totals
		if s.Judge(); len(s.Findings) != 1 || strings.Contains(strings.Join(s.Findings[0].Advice, " "), "chunk-size 16MiB") != test.advised {
			t.Errorf("%s: %+v", name, s.Findings)
		}
	}
}
