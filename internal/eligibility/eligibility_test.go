package eligibility

import (
	"strings"
	"testing"
)

func TestWhatAMemberLacks(t *testing.T) {
	const mib = 1 << 20
	for _, test := range []struct {
		name   string
		change func(leader *Facts, m *Member)
		want   string
	}{
		{"nothing", func(*Facts, *Member) {}, ""},
		{"the last seconds", func(_ *Facts, m *Member) { m.Facts.Applied = 90 }, ""},
		{"it replays", func(_ *Facts, m *Member) { m.Facts.Applied = 89 }, "it has applied the log up to entry 89 of 90"},
		{"less memory, but enough", func(_ *Facts, m *Member) { m.Facts.StateLimit = 70*mib + 1 }, ""},
		{"too little memory", func(_ *Facts, m *Member) { m.Facts.StateLimit = 70 * mib }, "it has 70.0 MiB of memory for the namespace, which takes 70.0 MiB"},
		{"nobody has more", func(leader *Facts, _ *Member) { leader.StateBytes = 500 * mib }, ""},
		{"an equal machine", func(leader *Facts, m *Member) {
			leader.StateBytes = 500 * mib
			m.Facts.StateLimit -= 8 << 10
		}, ""},
		{"room for two snapshots", func(_ *Facts, m *Member) { m.Facts.Free = 68 * mib }, ""},
		{"room for one", func(_ *Facts, m *Member) { m.Facts.Free = 60 * mib }, "it has 60.0 MiB of free space, and needs 68.0 MiB for two snapshots"},
		{"its room is unknown", func(_ *Facts, m *Member) { m.Facts.Free = 0 }, ""},
		{"a cut link", func(_ *Facts, m *Member) { m.Facts.Reaches = []string{"a"} }, "it cannot reach c"},
		{"an earlier version", func(_ *Facts, m *Member) { m.Facts = nil }, ""},
		{"an earlier version that is full", func(_ *Facts, m *Member) { *m = Member{Full: true} }, "it has no space for more log"},
	} {
		leader := Facts{Applied: 100, Settled: 90, StateBytes: 70 * mib, StateLimit: 500 * mib, SnapshotBytes: 30 * mib}
		m := Member{ID: "b", Facts: &Facts{Applied: 100, StateLimit: 500 * mib, Free: 1 << 30, Reaches: []string{"a", "c"}}}
		test.change(&leader, &m)
		needs := Needs{StateLimit: 500 * mib, Voters: []string{"a", "b", "c"}}
		needs.Include(&leader)
		needs.Include(m.Facts)
		if got := needs.Explain(m); got != test.want {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
}

func TestTheLimitIsWhatAMajorityHas(t *testing.T) {
	const small, middle, large = 1 << 30, 2 << 30, 8 << 30
	for name, c := range map[string]struct {
		known  map[string]int64
		voters int
		limit  int64
		setBy  string
	}{
		"one voter":           {map[string]int64{"a": small}, 1, small, "a"},
		"one large":           {map[string]int64{"a": large, "b": small, "c": small}, 3, small, "b c"},
		"one small":           {map[string]int64{"a": large, "b": small, "c": large}, 3, large, "a c"},
		"all differ":          {map[string]int64{"a": large, "b": small, "c": middle}, 3, middle, "c"},
		"equal machines":      {map[string]int64{"a": small + 8192, "b": small, "c": small + 4096}, 3, small, "a b c"},
		"two of four are big": {map[string]int64{"a": large, "b": large, "c": small, "d": middle}, 4, middle, "d"},
		"one is unknown":      {map[string]int64{"a": large, "b": small}, 3, small, "b"},
		"most are unknown":    {map[string]int64{"a": large, "b": middle}, 5, middle, "b"},
		"none is known":       {nil, 3, 0, ""},
	} {
		if limit, setBy := MajorityLimit(c.known, c.voters); limit != c.limit || strings.Join(setBy, " ") != c.setBy {
			t.Errorf("%s: %d, set by %v", name, limit, setBy)
		}
	}
}

func TestGrade(t *testing.T) {
	needs := Needs{Applied: 90, StateBytes: 100 << 20, StateLimit: 1 << 30, SnapshotBytes: 30 << 20, Voters: []string{"a"}}
	for name, c := range map[string]struct {
		member Member
		want   Grade
	}{
		"it reaches nobody":            {Member{Facts: &Facts{Applied: 90}}, Eligible},
		"an earlier version":           {Member{}, Eligible},
		"no space for a snapshot":      {Member{Facts: &Facts{Applied: 90, Free: 20 << 20}}, Serves},
		"that, and it replays its log": {Member{Facts: &Facts{Applied: 89, Free: 20 << 20}}, CannotServe},
		"too little memory":            {Member{Facts: &Facts{Applied: 90, StateLimit: 64 << 20}}, CannotServe},
		"a full disk":                  {Member{Full: true}, CannotServe},
	} {
		if got := needs.Grade(c.member); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
