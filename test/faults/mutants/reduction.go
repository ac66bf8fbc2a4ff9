package mutants

import "slices"

// ofReduction are bugs of compression and dedup.
func ofReduction() []Mutant {
	return slices.Concat(
		in("fsm/content_dedup.go", "fsm", "TestClaimRefusals", "ClaimChunk",
			cut{"client-digest-believed", " || known.Content().Digest != c.Digest", ""},
			cut{"claim-across-scopes", "own != scope.ID", "own+scope.ID == 0"},
			cut{"claim-without-witness", " || witness.ChunkAt(c.Position) != c.Chunk", ""},
		),
		in("fsm/storage/content.go", "fsm", "TestAClaimOutlivesItsWitness", "references",
			cut{"claim-holds-nothing", "l.Chunks.Retain([]dfs.ChunkID{claimed})", ""},
		),
		in("fsm/content_dedup.go", "test/testbed/inproc", "TestDedupTellsAKeyOnlyWhatItMayRead", "was sent",
			cut{"claim-without-read", "v.AuthorizeScope(scope) != nil", "false"},
		),
		[]Mutant{{
			Name: "match-by-crc", Package: "test/testbed/inproc", Scenario: "TestDedupTakesNoChecksumForIdentity", Symptom: "was sent",
			Edits: []Edit{
				{File: "internal/clientcore/upload/reduce.go", Old: "sha256.Sum256(data)", New: "sha256.Sum256([]byte(dfs.ChecksumOf(data).String()))"},
				{File: "datanode/content.go", Old: "sum.digest.Sum(sum.Digest[:0])", New: "sum.Digest = sha256.Sum256([]byte(sum.Checksum.String()))"},
			},
		}},
	)
}
