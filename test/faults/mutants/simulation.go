package mutants

// ofSimulation are bugs that random histories of whole clusters must find.
func ofSimulation() []Mutant {
	return []Mutant{
		{
			Name:     "repair-never-ends",
			Edits:    []Edit{{File: "namenode/repair/backlog.go", Old: "if copies, _ := b.Open(); copies == 0 {", New: "if copies, _ := b.Open(); copies <= 1 {"}},
			Scenario: "TestSimulation", Package: "test/sim", Symptom: `repair has not ended`,
		},
		{
			Name:     "one-clock-is-believed",
			Edits:    []Edit{{File: "namenode/internal/clustertime/clock.go", Old: "confirmed := c.vote == Confirmed && !c.stepped(now)", New: "confirmed := true"}},
			Scenario: "TestSimulation", Package: "test/sim", Symptom: `the trash holds 0 items|the cluster's time is off`,
		},
		{
			Name:     "a-past-is-believed",
			Edits:    []Edit{{File: "namenode/membership.go", Old: "return generation == n.meta.Current().Generation && n.group.Lacks(entry)", New: "return false"}},
			Scenario: "TestSimulation", Package: "test/sim", Symptom: `the cluster serves its past|which was rolled back`,
		},
		{
			Name:     "garbage-of-a-backup-is-collected",
			Edits:    []Edit{{File: "namenode/reclaim/plan.go", Old: "hold: limits.Hold,", New: "hold: Hold{},"}},
			Scenario: "TestSimulation", Package: "test/sim", Symptom: `cannot be read after the faults`,
		},
	}
}
