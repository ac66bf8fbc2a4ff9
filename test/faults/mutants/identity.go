package mutants

// ofIdentity are bugs in who a NameNode is, and what it has to remember.
func ofIdentity() []Mutant {
	return []Mutant{
		{
			Name: "seat-without-dialling-back",
			Edits: []Edit{{
				File: "cluster/internal/seat/seat.go",
				Old:  "if verdict == wire.StatusOK && !sure && t.respondsFor(s, c, check, said) {",
				New:  "if verdict == wire.StatusOK && !sure && t.respondsFor(s, c, check, said) && sure {",
			}},
			Scenario: "TestSeatOfTheOneThatAnswers", Package: "cluster/internal/seat", Symptom: `status 0 instead of 5`,
		},
		{
			Name: "seat-of-any-process",
			Edits: []Edit{
				{File: "cluster/internal/seat/seat.go", Old: "if addr == \"\" {\n\t\treturn wire.StatusOK, \"\" // there is no seat to take", New: "if addr == \"\" || t != nil {\n\t\treturn wire.StatusOK, \"\" // there is no seat to take"},
				{File: "fsm/fleet/roster.go", Old: "&& !ordered {", New: "&& !ordered && m.Instance == \"\" {"},
				{File: "cluster/identity.go", Old: "\tif err := member.Check(id, raftAddr); err != nil {\n\t\treturn err\n\t}\n\tif id == n.state.id {\n\t\treturn n.checkOwn(instance, inc)\n\t}", New: "\tif err := member.Check(id, raftAddr); err != nil || inc.Nonce != 0 {\n\t\treturn err\n\t}\n\tif id == n.state.id {\n\t\treturn n.checkOwn(instance, inc)\n\t}"},
			},
			Scenario: "TestClone", Symptom: `both run|was taken for|acknowledged and is gone|differ at index|waited in vain|does not say why`, Rounds: 10,
		},
		{
			Name: "leader-forgets-what-was-acknowledged",
			Edits: []Edit{{
				File: "cluster/internal/seat/seat.go",
				Old:  "if c.LastIndex < s.acked.Index {",
				New:  "if c.LastIndex < s.acked.Index && leads == 0 {",
			}},
			Scenario: "TestSeatNeedsMemory", Package: "cluster/internal/seat", Symptom: `status 0 instead of 6`,
		},
		{
			Name: "followers-forget-what-was-acknowledged",
			Edits: []Edit{{
				File: "cluster/internal/seat/seat.go",
				Old:  "if c.LastIndex < said.Index {",
				New:  "if c.LastIndex < said.Index && leads != 0 {",
			}},
			Scenario: "TestFollowerRefusesAShortLog", Package: "cluster/internal/seat", Symptom: `nonce b: status 0 instead of 6`,
		},
		{
			Name: "old-connections-stay",
			Edits: []Edit{{
				File: "cluster/internal/seat/seat.go",
				Old:  "\tif replaced {\n\t\tt.HangUp(c.ID, c.Incarnation.Nonce)\n\t}",
				New:  "\tif replaced && said.Removed {\n\t\tt.HangUp(c.ID, c.Incarnation.Nonce)\n\t}",
			}},
			Scenario: "TestOldConnectionsAreClosed", Package: "cluster/internal/raftport", Symptom: `the old connection: `,
		},
		{
			Name: "meta-dir-unwatched",
			Edits: []Edit{{
				File: "cluster/internal/raftdir/dir.go",
				Old:  "if err := d.checkInTime(); err != nil {",
				New:  "if err := d.checkInTime(); err != nil && d.path == \"\" {",
			}},
			Scenario: "TestMetaDirGone", Symptom: `waited in vain until nn. has ended|went on for|does not say why it ended|it left`, Rounds: 1,
		},
		{
			Name: "members-of-any-generation",
			Edits: []Edit{{
				File: "cluster/internal/raftport/welcome.go",
				Old:  "case me.LastIndex > 0 && they.LastIndex > 0 && they.Generation != me.Generation:",
				New:  "case me.LastIndex > 0 && they.LastIndex > 0 && they.Generation != me.Generation && me.Generation == 1:",
			}},
			Scenario: "TestOtherGenerationIsRefused", Package: "cluster", Symptom: `FAIL: TestOtherGenerationIsRefused`,
		},
		{
			Name: "terms-of-any-generation",
			Edits: []Edit{{
				File: "datanode/chunkstore/identityfile.go",
				Old:  "return e.Generation < next.Generation || e.Generation == next.Generation && e.Term < next.Term",
				New:  "return e.Term < next.Term",
			}},
			Scenario: "TestGenerationsCountBeforeTerms", Package: "datanode", Symptom: `FAIL: TestGenerationsCountBeforeTerms`,
		},
	}
}

// ofAddresses are bugs in what is believed of where a daemon is.
func ofAddresses() []Mutant {
	return []Mutant{
		{
			Name: "datanodes-not-dialled-back",
			Edits: []Edit{{
				File: "namenode/internal/leader/contacts_datanodes.go",
				Old:  "k = &contact{claim: who, counts: settled, reached: c.running()}",
				New:  "k = &contact{claim: who, counts: settled || who.URL != \"\", reached: c.running()}",
			}},
			Scenario: "TestDataNodeIsDialledBack", Package: "namenode", Symptom: `--- FAIL`,
		},
		{
			Name: "reached-by-the-leader-is-enough",
			Edits: []Edit{{
				File: "namenode/internal/leader/contacts_sightings.go",
				Old:  "return len(s.reachedBy) > 0 || len(s.deniedBy) == 0",
				New:  "return true",
			}},
			Scenario: "TestSightings", Package: "namenode/internal/leader", Symptom: `admits true`,
		},
		{
			Name: "leader-that-is-cut-off-judges",
			Edits: []Edit{{
				File: "namenode/internal/leader/contacts_sightings.go",
				Old:  "case cutOff && len(s.deniedBy) == 0:",
				New:  "case false:",
			}},
			Scenario: "TestLeaderThatIsCutOffJudgesNobody", Package: "namenode", Symptom: `--- FAIL`,
		},
		{
			Name: "unreachable-datanodes-count",
			Edits: []Edit{{
				File: "namenode/internal/leader/contacts_datanodes.go",
				Old:  "if begun.Sub(k.reached) > c.unreachableAfter {",
				New:  "if begun.Sub(k.reached) > 1000*c.unreachableAfter {",
			}},
			Scenario: "TestOneWay", Symptom: `waited in vain until dn. does not count`, Rounds: 2,
		},
		{
			Name: "guess-beats-operator",
			Edits: []Edit{{
				File: "namenode/ownaddress.go",
				Old:  "if !guessed || recorded == \"\" || recorded == said {",
				New:  "if guessed || recorded == \"\" || recorded == said {",
			}},
			Scenario: "TestWrongAddresses", Symptom: `the group knows the leader by|waited in vain`, Rounds: 1,
		},
		{
			Name: "unreachable-leader-stays",
			Edits: []Edit{{
				File: "namenode/internal/leader/contacts_namenodes.go",
				Old:  "if denied == 0 || reached || f.ctx.Err() != nil {",
				New:  "if denied >= 0 || reached || f.ctx.Err() != nil {",
			}},
			Scenario: "TestWrongAddresses", Symptom: `waited in vain until (another leads|nn. leads|work goes on)`, Rounds: 1,
		},
	}
}

// ofRevival are bugs in how a cluster is brought back, and in what is given up.
func ofRevival() []Mutant {
	return []Mutant{
		{
			Name: "lost-chunks-are-garbage",
			Edits: []Edit{{
				File: "fsm/storage/report.go",
				Old:  "unissued || id >= l.NextChunk || l.IsLost(id) {",
				New:  "unissued || id >= l.NextChunk {",
			}},
			Scenario: "TestRestore", Symptom: `was deleted from`, Rounds: 2,
		},
		{
			Name: "counters-go-on",
			Edits: []Edit{{
				File: "fsm/storage/lost.go",
				Old:  "\tnext := dfs.ChunkID(jump(uint64(l.NextChunk)))\n\tlost = append(lost, chunk.Range{First: l.NextChunk, Count: uint64(next - l.NextChunk)})\n\tl.NextChunk = next\n",
				New:  "",
			}},
			Scenario: "TestRenew", Package: "fsm", Symptom: `FAIL: TestRenew`,
		},
		{
			Name: "join-of-a-copy",
			Edits: []Edit{{
				File: "namenode/internal/api/nodes/members_change.go",
				Old:  "\t\tif err := m.checkSeat(ctx, &command); err != nil {\n\t\t\treturn err\n\t\t}\n\t\tif err := m.RecordMember(",
				New:  "\t\tif err := m.checkSeat(ctx, &command); err != nil && joiner.ID == \"\" {\n\t\t\treturn err\n\t\t}\n\t\tif err := m.RecordMember(",
			}},
			Scenario: "TestCopyCannotBeLetIn", Package: "namenode", Symptom: `the group takes start`,
		},
		{
			Name: "deposed-leader-ends-others",
			Edits: []Edit{{
				File: "namenode/internal/api/nodes/members_seat.go",
				Old:  "if dfs.CodeOf(err) != dfs.Conflict {",
				New:  "if dfs.CodeOf(err) != dfs.Conflict || m != nil {",
			}},
			Scenario: "TestDeposedLeaderEndsNobody", Package: "namenode", Symptom: `--- FAIL`,
		},
		{
			Name: "forged-heartbeat-ends-a-namenode",
			Edits: []Edit{{
				File: "namenode/internal/api/nodes/datanodes_history.go",
				Old:  "case !later(response.Generation, response.Term) ||",
				New:  "case false &&",
			}},
			Scenario: "TestOldCopyLeads", Package: "namenode", Symptom: `it ends: true`,
		},
		{
			Name: "one-datanode-ends-a-group",
			Edits: []Edit{{
				File: "namenode/internal/leader/histories.go",
				Old:  "return 2*gone > present",
				New:  "return 2*gone > 0*present",
			}},
			Scenario: "TestOldCopyLeads", Package: "namenode", Symptom: `one DataNode of two ends a group`,
		},
		{
			Name: "same-copy-same-ids",
			Edits: []Edit{{
				File: "fsm/backup_renew.go",
				Old:  "next = max(next, generation<<generationBits)",
				New:  "next = max(next, 0*generation<<generationBits)",
			}},
			Scenario: "TestRenewTheSameCopyTwice", Package: "fsm", Symptom: `--- FAIL`,
		},
		{
			Name: "old-generation-takes-part",
			Edits: []Edit{
				{File: "cluster/internal/raftport/welcome.go", Old: "case me.LastIndex > 0 && they.LastIndex > 0 && they.Generation != me.Generation:", New: "case me.LastIndex > 0 && they.LastIndex > 0 && they.Generation != me.Generation && me.Generation == 1:"},
			},
			Scenario: "TestRecover", Symptom: `has acknowledged: |does not say why it ended|waited in vain|differ at index|acknowledged and is gone`, Rounds: 4,
		},
		{
			Name:     "replaced-majority-leads",
			Edits:    []Edit{{File: "cluster/identity.go", Old: "response.Info.Generation > n.generation()", New: "response.Info.Generation < n.generation()"}},
			Scenario: "TestReplacedMajorityDoesNotLead", Package: "cluster", Symptom: `has taken over`,
		},
		{
			Name:     "later-generation-gets-a-seat",
			Edits:    []Edit{{File: "cluster/internal/raftport/probe.go", Old: "w.Info.Generation <= p.view.Self().Generation", New: "true"}},
			Scenario: "TestReplacedMajorityDoesNotLead", Package: "cluster", Symptom: `has taken over`,
		},
		{
			Name: "needed-datanodes-forgotten",
			Edits: []Edit{{
				File: "namenode/internal/leader/forget.go",
				Old:  "case lose == nil && count > 0:",
				New:  "case lose == nil && count < 0:",
			}},
			Scenario: "TestForgetWhatIsNeeded", Package: "namenode", Symptom: `FAIL: TestForgetWhatIsNeeded`,
		},
	}
}

// ofUpgrades are bugs in how the group agrees on what its log may hold.
func ofUpgrades() []Mutant {
	return []Mutant{
		{
			Name: "level-without-all",
			Edits: []Edit{{
				File: "namenode/internal/leader/upgrade.go",
				Old:  "next = min(next, m.MaxLevel)",
				New:  "next = max(next, m.MaxLevel)",
			}},
			Scenario: "TestSupported", Package: "namenode/internal/leader", Symptom: `one knows less`,
		},
		{
			Name: "entries-that-cannot-be-read-are-skipped",
			Edits: []Edit{{
				File: "fsm/machine.go",
				Old:  "return nil, m.halt(dfs.Errorf(dfs.Internal, \"log entry %d cannot be read by version %s",
				New:  "return nil, error(dfs.Errorf(dfs.Internal, \"log entry %d cannot be read by version %s",
			}},
			Scenario: "TestMalformedEntries", Package: "fsm", Symptom: `halted by`,
		},
	}
}
