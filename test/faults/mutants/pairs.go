package mutants

// ofPairs are bugs that leave two shards of a stripe on one disk.
func ofPairs() []Mutant {
	const store, commands, planner = "datanode/chunkstore", "datanode/internal/maintenance", "namenode/internal/plan/striping"
	return []Mutant{
		{
			Name:    "trim-without-separation",
			Edits:   []Edit{{File: commands + "/stripes.go", Old: "if partner != 0 && !reply.Apart {", New: "if false {"}},
			Package: commands, Scenario: "TestNoReplicaGoesBeforeEachPairIsOnTwoDisks", Symptom: `--- FAIL: TestNoReplicaGoesBeforeEachPairIsOnTwoDisks`,
		},
		{
			Name: "replacement-without-separation",
			Edits: []Edit{
				{File: store + "/pairs.go", Old: "if partner == 0 || s.gathers(size) {", New: "if partner == 0 || size > 0 {"}, // new parity goes to any disk
				{File: commands + "/stripes.go", Old: "err = c.separatePairs(ctx, o)", New: "err = nil"},
			},
			Package: "cmd/internal/simulation", Scenario: "TestSimulation", Flags: []string{"-pairs", "-only=share stripes", "-servers=3", "-rounds=1", "-seed=2"},
			Symptom: `the status is HEALTHY with a margin of`,
		},
		{
			Name:    "drain-that-does-not-ask",
			Edits:   []Edit{{File: store + "/move.go", Old: "stripes.forDrain(chunk.id)", New: "moveRule{response: stripes}"}},
			Package: store, Scenario: "TestADrainKeepsPairsApart", Symptom: `--- FAIL: TestADrainKeepsPairsApart`,
		},
		{
			Name:    "no-sweep",
			Edits:   []Edit{{File: store + "/pairsweep.go", Old: "if partner != 0 && !sharesItsDisk(partner) {", New: "if partner != 0 {"}},
			Package: store, Scenario: "TestAStartFindsPairsOnOneDisk", Symptom: `--- FAIL: TestAStartFindsPairsOnOneDisk`,
		},
		{
			Name:    "audit-from-before-a-restart",
			Edits:   []Edit{{File: planner + "/encode.go", Old: "if s.startsOf(pairRetained(w.retained)) != w.starts {", New: "if false {"}},
			Package: planner, Scenario: "TestAuditFromBeforeARestartOfAKeeperSealsNothing", Symptom: `nobody has looked at the disks`,
		},
	}
}
