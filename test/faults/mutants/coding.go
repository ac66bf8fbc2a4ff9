package mutants

// ofCoding are bugs that give up replicas for parity that does not protect them.
func ofCoding() []Mutant {
	const planner, coder = "namenode/internal/plan/striping", "datanode/internal/stripe"
	return append(ofStripePlans(planner), []Mutant{
		{
			Name:    "audit-that-proves-nothing",
			Edits:   []Edit{{File: coder + "/encode.go", Old: "!bytes.Equal(decoded, shards[erased])", New: "bytes.Equal(decoded, nil)"}},
			Package: coder, Scenario: "TestAuditFindsAnyWrongByte", Symptom: `the audit passes a wrong byte`,
		},
		{
			Name:    "decoder-believed",
			Edits:   []Edit{{File: coder + "/session.go", Old: "checkBlocks(blocks[index], at, data); err != nil", New: "checkBlocks(blocks[index], at, nil); err != nil"}},
			Package: coder, Scenario: "TestWhatIsDecodedWronglyIsNeitherServedNorKept", Symptom: `wrongly decoded bytes are served`,
		},
		{
			Name:    "shards-trimmed-unconfirmed",
			Edits:   []Edit{{File: "datanode/internal/maintenance/stripes.go", Old: "!slices.Contains(reply.Chunks, shard.ChunkInfo)", New: "len(reply.Chunks) > 1"}},
			Package: "datanode/internal/maintenance", Scenario: "TestShardsGoOnlyWhenAllOthersAreConfirmed", Symptom: `the replica is held: false`,
		},
	}...)
}

func ofStripePlans(planner string) []Mutant {
	const stripes = "fsm/storage/stripe.go"
	return []Mutant{
		{
			Name:    "stripe-without-audit",
			Edits:   []Edit{{File: planner + "/encode.go", Old: "case w.proved != nil:", New: "case w.proved != nil || w.encoder != 0:"}},
			Package: planner, Scenario: "TestCodesFitTheCluster", Symptom: `no other DataNode has proved its parity`,
		},
		{
			Name: "trim-before-seal",
			Edits: []Edit{
				{File: planner + "/encode.go", Old: "case w.encoder != 0:", New: "case w.encoder != 0 && s.trim(w, stripe, shards, w.retained):\n\tcase w.encoder != 0:"},
				{File: planner + "/tasks.go", Old: "stripe.Phase != fsm.Sealed", New: "stripe.Phase == fsm.Dissolving"},
			},
			Package: planner, Scenario: "TestCodesFitTheCluster", Symptom: `a trim lowered the margin`,
		},
		{
			Name: "two-shards-on-one-node",
			Edits: []Edit{
				{File: planner + "/match.go", Old: "if !slices.Contains(m.retained, num) {", New: "if m.seen[0] || !slices.Contains(m.retained, num) {"},
				{File: stripes, Old: "mostOnOneNode(retained) > most", New: "mostOnOneNode(retained) > most+1"},
			},
			Package: planner, Scenario: "TestCodesFitTheCluster", Symptom: `has not confirmed that the shards of`,
		},
		{
			Name:    "deleted-neighbour-reclaimed",
			Edits:   []Edit{{File: "fsm/storage/chunkmap.go", Old: "case l.stripes.of(id) != nil:", New: "case l.stripes.of(id) != nil && l.stripes.of(id).ID <= id:"}},
			Package: planner, Scenario: "TestStripesAcrossFiles", Symptom: `deleting garbage lowered the margin`,
		},
		{
			Name: "parity-dropped-before-replicas",
			Edits: []Edit{
				{File: planner + "/dissolve.go", Old: "complete && len(sure) >= count", New: "complete && len(sure) >= min(1, count)"},
				{File: stripes, Old: "len(reported) < max(1, int(count))", New: "len(reported) < 1"},
			},
			Package: planner, Scenario: "TestLostNodes", Symptom: `dropping a stripe lowered the margin`,
		},
	}
}
