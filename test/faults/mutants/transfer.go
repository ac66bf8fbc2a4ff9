package mutants

// ofTransfers are bugs that keep a healthy majority from taking writes, or a member from catching up.
func ofTransfers() []Mutant {
	return []Mutant{
		{
			Name: "transfer-without-a-probe",
			Edits: []Edit{
				{File: "cluster/transfer.go", Old: "l.awaitSuccessors(ctx, term, candidates, least)", New: "[]successor{{server: candidates[0]}}, error(nil)"},
				{File: "cluster/transfer.go", Old: "if !holdsLog {", New: "if !holdsLog && false {"},
			},
			Scenario: "TestTransferToAnUnfitMemberDelaysNoWrite", Package: "cluster", Symptom: `a write waited`,
		},
		{
			Name:     "transfer-without-a-pause",
			Edits:    []Edit{{File: "cluster/writegate.go", Old: "if resumed == nil {", New: "if true {"}},
			Scenario: "TestTransferUnderLoad", Package: "cluster", Symptom: `a write ends with|did not take over`,
		},
		{
			Name:     "leader-without-a-barrier-stays",
			Edits:    []Edit{{File: "cluster/lead.go", Old: "\tl.transport.StepDown(r.ctx, term)\n", New: ""}},
			Scenario: "TestLeaderWithoutABarrierGivesWay", Package: "cluster", Symptom: `it keeps the leadership`,
		},
		{
			Name:     "elections-without-a-pause",
			Edits:    []Edit{{File: "cluster/lead.go", Old: "failurePause  = time.Second", New: "failurePause  = time.Second / 10"}},
			Scenario: "TestMembersThatCannotLeadPause", Package: "cluster", Symptom: `terms in 20 seconds`,
		},
		{
			Name:     "replication-backs-off",
			Edits:    []Edit{{File: "cluster/internal/raftport/followers.go", Old: "f.unreachable[id] = err != nil", New: "f.unreachable[id] = false"}},
			Scenario: "TestReturningMemberCatchesUpAtOnce", Package: "cluster", Symptom: `it got its entries in`,
		},
	}
}
