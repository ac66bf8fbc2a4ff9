package mutants

// ofLeaderSync are bugs that leave out a wait for the fsync that a leader runs beside
// replication.
func ofLeaderSync() []Mutant {
	const (
		background = "cluster/internal/wal/background.go"
		early      = `has committed an entry before the leader's fsync`
	)
	return []Mutant{
		{
			Name: "response-before-the-leaders-fsync",
			Edits: []Edit{{
				File: "cluster/internal/raftport/transport.go",
				Old:  "t.accept(t.receiver.ctx, id, changes, args)",
				New:  "t.seats.Remember(dfs.NodeID(id), changes, appended(args))",
			}},
			Scenario: "TestNoCommitByAFollowerThatCatchesUp", Package: "cluster", Symptom: early,
		},
		{
			Name: "pipelined-response-before-the-leaders-fsync",
			Edits: []Edit{{
				File: "cluster/internal/raftport/pipeline.go",
				Old:  "t.accept(ctx, id, changes, args)",
				New:  "t.accept(ctx, id, changes, &raft.AppendEntriesRequest{Term: args.Term})",
			}},
			Scenario: "TestLeaderSyncsBesideReplication", Package: "cluster", Symptom: early,
		},
		{
			Name:     "broken-response-is-not-held",
			Edits:    []Edit{{File: "cluster/internal/raftport/pipeline.go", Old: "good := response", New: "good := resp.Error() == nil && response"}},
			Scenario: "TestPipelineChecksAResponseThatBrokeOff", Package: "cluster/internal/raftport", Symptom: `a success that was not checked`,
		},
		{
			Name:     "follower-syncs-later",
			Edits:    []Edit{{File: "cluster/state.go", Old: "return s.leads() && len(", New: "return len("}},
			Scenario: "TestReadsGoOnWhileFollowersAreInAnFsync", Package: "cluster", Symptom: `that no follower has stored`,
		},
		{
			Name:     "sole-voter-syncs-later",
			Edits:    []Edit{{File: "cluster/state.go", Old: `len(s.otherVoters("")) > 0`, New: "len(s.servers()) > 1"}},
			Scenario: "TestSoleVoterSyncsFirst", Package: "cluster", Symptom: early,
		},
		{
			Name:     "configuration-syncs-later",
			Edits:    []Edit{{File: "cluster/internal/raftdir/store.go", Old: " && !slices.ContainsFunc(entries, isConfiguration)", New: ""}},
			Scenario: "TestShrinkToOneVoterWaitsForTheSync", Package: "cluster", Symptom: early,
		},
		{
			Name:     "term-before-the-leaders-fsync",
			Edits:    []Edit{{File: "cluster/internal/raftdir/vote.go", Old: "s.enterTerm(value)", New: "s.votes.setTerm(value)"}},
			Scenario: "TestDeposedLeaderSyncsBeforeTheNextTerm", Package: "cluster", Symptom: `entered the next term`,
		},
		{
			Name:     "changes-during-the-leaders-fsync",
			Edits:    []Edit{{File: background, Old: "\tgo func() {\n\t\tdefer l.changes.Unlock()\n", New: "\tl.changes.Unlock()\n\tgo func() {\n"}},
			Scenario: "TestChangesWaitForTheSync", Package: "cluster/internal/wal", Symptom: `written during a sync|did not wait for the sync`,
		},
		{
			Name:     "close-during-the-leaders-fsync",
			Edits:    []Edit{{File: "cluster/internal/wal/carry.go", Old: "\t\tl.changes.Lock() // a background sync may still use the file\n\t\tdefer l.changes.Unlock()\n", New: ""}},
			Scenario: "TestChangesWaitForTheSync", Package: "cluster/internal/wal", Symptom: `closed during a sync`,
		},
		{
			Name:     "checkpoint-of-unsynced-entries",
			Edits:    []Edit{{File: background, Old: "count -= l.unsynced.count", New: "count -= 0"}},
			Scenario: "TestCheckpointLeavesWhatIsNotDurable", Package: "cluster/internal/wal", Symptom: `does not start after a power cut`,
		},
		{
			Name:     "failed-fsync-counts-as-done",
			Edits:    []Edit{{File: background, Old: "\t\treturn pending.err\n", New: "\t\treturn nil\n"}},
			Scenario: "TestFailedBackgroundSyncIsFinal", Package: "cluster/internal/wal", Symptom: `after a failed sync: <nil>`,
		},
		{
			Name:     "failed-fsync-is-not-reported",
			Edits:    []Edit{{File: background, Old: `l.guard("log entries", l.file.syncRecord)`, New: "l.file.syncRecord()"}},
			Scenario: "TestFailedBackgroundSyncIsFinal", Package: "cluster/internal/wal", Symptom: `reported: false`,
		},
	}
}
