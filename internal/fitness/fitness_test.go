package fitness

import "testing"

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
		needs := Needs{Voters: []string{"a", "b", "c"}}
		needs.Include(&leader)
		needs.Include(m.Facts)
		if got := needs.Explain(m); got != test.want {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
}
