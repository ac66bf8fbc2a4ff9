package mutants

// ofSimulation are bugs that random histories of whole clusters must find.
func ofSimulation() []Mutant {
	return []Mutant{
		{
			Name:     "repair-never-ends",
			Edits:    []Edit{{File: "namenode/internal/plan/repair/backlog.go", Old: "if copies, _ := b.Open(); copies == 0 {", New: "if copies, _ := b.Open(); copies <= 1 {"}},
			Scenario: "TestSimulation", Package: "test/sim", Symptom: `repair has not ended`,
		},
		{
			Name:     "one-clock-is-believed",
			Edits:    []Edit{{File: "namenode/internal/leader/clock.go", Old: "confirmed := c.vote == ClockConfirmed && !c.stepped(now)", New: "confirmed := true"}},
			Scenario: "TestSimulation", Package: "test/sim", Symptom: `the trash holds 0 items|the cluster's time is off`,
		},
		{
			Name:     "delegation-is-revoked-early",
			Edits:    []Edit{{File: "namenode/internal/leader/delegations.go", Old: "revokeAfter = 3 * time.Second", New: "revokeAfter = time.Second"}},
			Scenario: "TestSimulation", Package: "test/sim", Symptom: `is older than a change that was acknowledged before it`,
		},
		{
			Name:     "a-past-is-believed",
			Edits:    []Edit{{File: "namenode/internal/member/rollback.go", Old: "return generation == n.Meta.Current().Generation && n.Raft.Lacks(entry)", New: "return false"}},
			Scenario: "TestSimulation", Package: "test/sim", Symptom: `the cluster serves its past|which was rolled back`,
		},
		{
			Name:     "garbage-of-a-backup-is-collected",
			Edits:    []Edit{{File: "namenode/internal/plan/gc/plan.go", Old: "hold: limits.Hold,", New: "hold: Hold{},"}},
			Scenario: "TestSimulation", Package: "test/sim", Symptom: `cannot be read after the faults`,
		},
	}
}

// ofServerSimulation are bugs that random histories of whole servers must find. To save time, each
// run selects the procedure or fault that meets its bug.
func ofServerSimulation() []Mutant {
	const simulation, rejoin, planner = "cmd/internal/simulation", "server/rejoin.go", "namenode/internal/plan/striping"
	return []Mutant{
		{
			Name: "rejoin-during-a-rollback",
			Edits: []Edit{
				{File: rejoin, Old: "\t\tif proof {\n", New: "\t\tif proof {\n\t\t\terr = errors.Join(v.stop(), v.rejoin(ctx, listed))\n"},
				{File: rejoin, Old: " || status.Has(health.RolledBack) {", New: " && status.Has(health.RolledBack) {"},
			},
			Package: simulation, Scenario: "TestSimulation", Flags: []string{"-only=roll machines back", "-servers=3", "-rounds=4", "-seed=2"},
			Symptom: `after a rollback|which was rolled back`, Reruns: 2,
		},
		{
			Name: "replicas-trimmed-before-the-seal",
			Edits: []Edit{
				{File: planner + "/encode.go", Old: "case w.encoder != 0:", New: "case w.encoder != 0 && s.trim(w, stripe, shards, w.retained):\n\tcase w.encoder != 0:"},
				{File: planner + "/tasks.go", Old: "stripe.Phase != fsm.Sealed", New: "stripe.Phase == fsm.Dissolving"},
				// A DataNode would refuse, because parity has no checksum before the seal.
				{File: "datanode/internal/maintenance/stripes.go", Old: "o.Stripe.Shards {\n\t\tasking.Go(", New: "o.Stripe.Shards[:o.Stripe.Data] {\n\t\tasking.Go("},
			},
			Package: simulation, Scenario: "TestSimulation", Flags: []string{"-only=during coding", "-servers=3", "-rounds=3", "-seed=2"},
			Symptom: `without one server, .* cannot be read`, Reruns: 2,
		},
		{
			Name:    "a-cut-off-leader-stays",
			Edits:   []Edit{{File: "cluster/eligibility.go", Old: "w.transport.StandForElection(ctx)", New: ""}},
			Package: simulation, Scenario: "TestSimulation", Flags: []string{"-only=let the leader make no", "-servers=3", "-rounds=1", "-seed=2"},
			Symptom: `no new connections, and still leads`,
		},
		{
			Name:    "compaction-undoes-a-write",
			Edits:   []Edit{{File: "fsm/tree/editor.go", Old: "case old.Chunk != 0 && x.InLine(old):", New: "case old.Chunk != 0 && x.Length > 0:"}},
			Package: simulation, Scenario: "TestSimulation", Flags: []string{"-only=database", "-servers=3", "-rounds=2", "-seed=2"},
			Symptom: `after a database has synced its writes`, Reruns: 2,
		},
	}
}
