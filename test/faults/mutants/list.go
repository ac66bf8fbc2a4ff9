package mutants

import "slices"

// Edit replaces a text of a file.
type Edit struct {
	File     string // from the root of the module
	Old, New string // Old occurs exactly once
}

// Mutant is one planted bug.
type Mutant struct {
	Name     string
	Edits    []Edit
	Scenario string   // name of the test that must go red; "" when there is none yet
	Package  string   // of that test, from the root of the module; "" for a scenario of test/faults
	Flags    []string // of a test in Package
	Symptom  string   // regular expression for what that test says then
	Rounds   int      // that the scenario is given to find it
	Reruns   int      // of a scenario that passed, for a bug that shows only when it wins a race
}

// All returns the planted bugs.
func All() []Mutant {
	return slices.Concat(
		ofDurability(),
		ofLeaderSync(),
		ofSilence(),
		ofTransfers(),
		ofLocalReads(),
		ofNameNodes(),
		ofDeletion(),
		ofIdentity(),
		ofAddresses(),
		ofRevival(),
		ofUpgrades(),
		ofRaftPort(),
		ofStrict(),
		ofProgress(),
		ofCommandLine(),
		ofBounds(),
		ofAdmission(),
		ofFullness(),
		ofPermissions(),
		ofCredentials(),
		ofLeaks(),
		ofBatches(),
		ofNamespace(),
		ofReduction(),
		ofProtocols(),
		ofCoding(),
		ofPairs(),
		ofSimulation(),
		ofServerSimulation(),
	)
}

// ofDurability are bugs that lose what was acknowledged, or answer wrongly.
func ofDurability() []Mutant {
	return []Mutant{
		{
			Name: "chunks-without-directory-fsync",
			Edits: []Edit{{
				File: "datanode/chunkstore/disk/system.go",
				Old:  "return d.wrote(OpSyncDir, 0, errors.Join(d.timed((*os.File).Sync, dir), dir.Close()))",
				New:  "return d.wrote(OpSyncDir, 0, dir.Close())",
			}},
			Scenario: "TestPowerCut", Symptom: `may only hold|cannot be read|acknowledged and is gone`, Rounds: 4,
		},
		{
			Name: "chunks-without-file-fsync",
			Edits: []Edit{{
				File: "datanode/chunkstore/disk/system.go",
				Old:  "err = d.timed((*os.File).Sync, f)",
				New:  "err = nil",
			}},
			Scenario: "TestPowerCut", Symptom: `may only hold|cannot be read|acknowledged and is gone`, Rounds: 4,
		},
		{
			Name: "segments-without-fsync",
			Edits: []Edit{{
				File: "datanode/chunkstore/disk/system.go",
				Old:  "err = d.timed(fdatasync, f)",
				New:  "err = nil",
			}},
			Scenario: "TestPowerCut", Symptom: `may only hold|cannot be read|acknowledged and is gone`, Rounds: 4,
		},
		{
			Name: "journal-without-fsync",
			Edits: []Edit{{
				File: "cluster/internal/wal/file.go",
				Old:  "return syncData(f.File)",
				New:  "return nil",
			}},
			Scenario: "TestPowerCut", Symptom: `acknowledged and is gone|acknowledged as deleted and is there|waited in vain|has ended by itself`, Rounds: 4,
		},
		{
			Name: "log-without-fsync",
			Edits: []Edit{{
				File: "cluster/internal/raftdir/store.go",
				Old:  "Path: path,",
				New:  "Path: path, NoSync: true,",
			}},
			Scenario: "TestPowerCut", Symptom: `acknowledged and is gone|acknowledged as deleted and is there|waited in vain|has ended by itself`, Rounds: 4,
		},
		{
			Name: "reads-without-leadership-check",
			Edits: []Edit{{
				File: "cluster/read.go",
				Old:  "return x.reads.join(ctx)",
				New:  "return nil",
			}},
			Scenario: "TestStoppedLeaderWakes", Symptom: `stale`, Rounds: 12,
		},
		{
			Name: "requests-forgotten",
			Edits: []Edit{{
				File: "fsm/machine.go",
				Old:  "s.requests.Get(e.Request); ok {",
				New:  "s.requests.Get(e.Request); ok && e.Request == \"never\" {",
			}},
			Scenario: "TestLostAnswers", Symptom: `was refused with (exists|not_found)`, Rounds: 2,
		},
		{
			Name: "wall-clock-in-apply",
			Edits: []Edit{
				{File: "fsm/machine.go", Old: "s.advanceClock(e.Stamp)", New: "s.advanceClock(time.Now().UnixMilli())"},
				{File: "fsm/machine.go", Old: "import (\n", New: "import (\n\t\"time\"\n"},
			},
			Scenario: "TestLostAnswers", Symptom: `waited in vain until all NameNodes know the same`, Rounds: 1,
		},
		{
			Name: "commit-without-asking-datanodes",
			Edits: []Edit{{
				File: "namenode/internal/api/namespace/verify.go",
				Old:  "	inventory := n.askNodes(ctx, nodes, fresh, needed)\n",
				New: `	_ = needed
	inventory := &holdings{nodes: nodes, held: make(map[dfs.NodeID]Holding)}
	for _, chunk := range chunks {
		for _, id := range chunk.Nodes {
			if inventory.held[id] == nil {
				inventory.held[id] = make(Holding)
			}
			inventory.held[id][chunk.ID] = protocol.ChunkInfo{ID: chunk.ID, Size: chunk.Size, CRC32C: chunk.CRC32C}
		}
	}
`,
			}},
			Scenario: "TestLyingClient", Symptom: `was not refused`, Rounds: 1,
		},
	}
}

// ofNameNodes are bugs in what NameNodes agree on, and how they look after it.
func ofNameNodes() []Mutant {
	return []Mutant{
		{
			Name: "reads-of-a-woken-leader",
			Edits: []Edit{{
				File: "cluster/read.go",
				Old:  "return x.reads.join(ctx)",
				New:  "return nil",
			}},
			Scenario: "TestLinearizable", Symptom: `is not linearizable`, Rounds: 1, Reruns: 11, // a race, and each run has one pause
		},
		{
			Name: "apply-by-lot",
			Edits: []Edit{
				{File: "fsm/machine.go", Old: "s.advanceClock(e.Stamp)", New: "s.advanceClock(e.Stamp + rand.Int64N(2))"},
				{File: "fsm/machine.go", Old: "import (\n", New: "import (\n\t\"math/rand/v2\"\n"},
			},
			Scenario: "TestReplay", Symptom: `differ at index`, Rounds: 1,
		},
		{
			Name: "expiry-by-wall-clock",
			Edits: []Edit{{
				File: "namenode/internal/leader/uploads.go",
				Old:  "unresponsiveFor := now.Sub(k.alive)",
				New:  "unresponsiveFor := now.Sub(time.UnixMilli(k.touched)).Abs()",
			}},
			Scenario: "TestClockJumps", Symptom: `a slow upload while the leader's clock|gave up uploads`, Rounds: 1,
		},
		{
			Name: "full-disk-unnoticed",
			Edits: []Edit{{
				File: "cluster/internal/raftdir/space.go",
				Old:  "r.full.Store(full)",
				New:  "r.full.Store(false)",
			}},
			Scenario: "TestFullNameNode", Symptom: `waited in vain|has ended by itself|tells of trouble`, Rounds: 1,
		},
		{
			Name: "snapshot-without-log",
			Edits: []Edit{{
				File: "cluster/internal/raftdir/dir.go",
				Old:  "term < metas[0].Term",
				New:  "term > metas[0].Term && false",
			}},
			// In a cluster the others refuse such a member, too, which hides the bug.
			Scenario: "TestSnapshotWithoutLog", Package: "cluster", Symptom: `--- FAIL: TestSnapshotWithoutLog`,
		},
		{
			Name: "join-without-looking",
			Edits: []Edit{
				{
					File: "cluster/members.go",
					Old:  "return nil, err\n\t\t}\n\t\tif level := max(1, m.level()); !info.Levels.Contain(level) {",
					New:  "m.logger.Debug(\"nobody is there\", \"error\", err)\n\t\t}\n\t\tif level := max(1, m.level()); err == nil && !info.Levels.Contain(level) {",
				},
				{File: "namenode/internal/api/nodes/members_change.go", Old: "joiner, err := m.Raft.Probe(ctx, command.RaftAddr)\n\tif err != nil {\n\t\treturn notThere(&command, err)\n\t}", New: "joiner, err := m.Raft.Probe(ctx, command.RaftAddr)\n\tif err != nil {\n\t\tm.Logger.Debug(\"nobody is there\", \"error\", notThere(&command, err))\n\t}"},
			},
			Scenario: "TestMembershipChurn", Symptom: `a join that makes no sense|bad joins made`, Rounds: 1,
		},
	}
}

// ofDeletion are bugs in who may have chunks deleted, and when.
func ofDeletion() []Mutant {
	return []Mutant{
		{
			Name: "orders-of-any-term",
			Edits: []Edit{
				{File: "datanode/internal/maintenance/command.go", Old: "next.era.Before(now)", New: "next.era.Before(now) && now.Term == 0"},
				{File: "datanode/heartbeat.go", Old: "era.Before(h.era)", New: "era.Before(h.era) && h.era.Term == 0"},
				{File: "datanode/chunkstore/identity.go", Old: "case next.Before(raised.Era()):", New: "case next.Before(raised.Era()) && raised.Term == 0:"},
			},
			Scenario: "TestOrdersOfAnEarlierTerm", Symptom: `has accepted \d+ responses`, Rounds: 1,
		},
		{
			Name: "trims-without-asking-keepers",
			Edits: []Edit{{
				File: "datanode/internal/maintenance/trim.go",
				Old:  "t.confirm(ctx, marked, func(confirmed []*trim) { t.remove(confirmed, requestedAt) })",
				New:  "t.remove(slices.Clone(marked), requestedAt)",
			}},
			Scenario: "TestRottenKeepers", Symptom: `could be read|is not stored on any DataNode|waited in vain`, Rounds: 1,
		},
		{
			Name: "reclaim-without-grace",
			Edits: []Edit{{
				File: "namenode/internal/leader/reclaim.go",
				Old:  "grace:  gc.NewGrace(period)",
				New:  "grace:  gc.NewGrace(0)",
			}},
			Scenario: "TestSlowReaderOfDeletedFile", Symptom: `a slow reader of a file that was deleted got`, Rounds: 1,
		},
		{
			Name: "chunks-of-open-uploads-are-garbage",
			Edits: []Edit{
				{File: "fsm/internal/upload/table.go", Old: "return !open", New: "return open || !open"},
				{
					File: "fsm/storage/report.go",
					Old:  "l.Chunks.Set(id, c)\n\tn.Hold(id)\n",
					New:  "l.Chunks.Set(id, c)\n\tl.settle(now, id, &c)\n\tn.Hold(id)\n",
				},
			},
			Scenario: "TestSpaceComesBack", Symptom: `a slow upload: `, Rounds: 1,
		},
	}
}
