package mutants

import "slices"

// ofBounds are bugs that let one caller or one DataNode use up what is for all, or
// take one request for another.
func ofBounds() []Mutant {
	return slices.Concat(ofRequests(), ofExtents(), ofTables(), ofLeaderTables())
}

// ofRequests are bugs that take one request for another, or remember too much of it.
func ofRequests() []Mutant {
	return []Mutant{
		{
			Name: "request-id-with-another-body",
			Edits: []Edit{{
				File: "fsm/machine.go",
				Old:  "case digest != 0 && r.Digest != 0 && digest != r.Digest:",
				New:  "case digest != 0 && r.Digest != 0 && digest != r.Digest && command == 0:",
			}},
			Scenario: "TestRequestIDOfAnotherBody", Package: "fsm", Symptom: `want a refusal`,
		},
		{
			Name: "digest-without-body",
			Edits: []Edit{{
				File: "namenode/internal/api/requestinfo.go",
				Old:  "\th.Write(c.body)\n",
				New:  "",
			}},
			Scenario: "TestRequestIDWithAnotherRequest", Package: "namenode", Symptom: `want a refusal`,
		},
		{
			Name: "digest-without-query",
			Edits: []Edit{{
				File: "namenode/internal/api/requestinfo.go",
				Old:  "[]string{c.route.Method, path, c.URL.RawQuery}",
				New:  "[]string{c.route.Method, path}",
			}},
			Scenario: "TestRequestIDWithAnotherRequest", Package: "namenode", Symptom: `want a refusal`,
		},
		{
			Name: "whole-paths-remembered",
			Edits: []Edit{{
				File: "fsm/machine.go",
				Old:  "\t\tr.Digest = e.Digest\n\t\tr.Shorten()\n",
				New:  "\t\tr.Digest = e.Digest\n",
			}},
			Scenario: "TestRememberedAnswersAreSmall", Package: "fsm", Symptom: `bytes are remembered`,
		},
		{
			Name: "want-of-room-remembered",
			Edits: []Edit{{
				File: "fsm/machine.go",
				Old:  "r.Err.Code == dfs.OverLimit {",
				New:  "r.Err.Code == dfs.NoSpace {",
			}},
			Scenario: "TestOpenUploadsAreBounded", Package: "fsm", Symptom: `the refusal is remembered`,
		},
	}
}

// ofExtents are bugs that put files where no path leads.
func ofExtents() []Mutant {
	return []Mutant{
		{
			Name: "rename-beyond-reach",
			Edits: []Edit{{
				File: "fsm/tree/extent.go",
				Old:  "if !ix.measured || below.fits(to) ||",
				New:  "if !ix.measured || !below.fits(to) ||",
			}},
			Scenario: "TestRenameBeyondReach", Package: "fsm", Symptom: `want "invalid"`,
		},
		{
			Name: "commit-beyond-reach",
			Edits: []Edit{{
				File: "fsm/content_upload.go",
				Old:  "if tx.bounded() && !tree.Reachable(",
				New:  "if !tx.bounded() && !tree.Reachable(",
			}},
			Scenario: "TestFileBeyondReach", Package: "fsm", Symptom: `want "conflict"`,
		},
		{
			Name: "files-have-no-extent",
			Edits: []Edit{{
				File: "fsm/tree/change.go",
				Old:  "\tt.widen(n.Parent, Extent{}.Under(n.Name))\n",
				New:  "",
			}},
			Scenario: "TestFileBeyondReach", Package: "fsm", Symptom: `want "invalid"|reaches`,
		},
		{
			Name: "old-trees-are-not-measured",
			Edits: []Edit{{
				File: "fsm/level.go",
				Old:  "if s.bounded() && !measured {",
				New:  "if s.bounded() && measured {",
			}},
			Scenario: "TestExtentOfOldTrees", Package: "fsm", Symptom: `reaches`,
		},
		{
			Name: "rename-looks-at-all-names",
			Edits: []Edit{{
				File: "fsm/tree/extent.go",
				Old:  "\t\tif limit < 0 {",
				New:  "\t\tif limit < -MaxMeasure {",
			}},
			Scenario: "TestMeasureIsBounded", Package: "fsm", Symptom: `want "invalid"`,
		},
	}
}

// ofTables are bugs that let tables of the state grow.
func ofTables() []Mutant {
	return []Mutant{
		{
			Name: "promised-chunks-without-bound",
			Edits: []Edit{{
				File: "fsm/internal/upload/bounds.go",
				Old:  "case t.Promised+count > limit:",
				New:  "case t.Promised+count > limit<<20:",
			}},
			Scenario: "TestPromisedChunksAreBounded", Package: "fsm", Symptom: `want "over_limit"`,
		},
		{
			Name: "no-promised-chunks-for-others",
			Edits: []Edit{{
				File: "fsm/internal/upload/bounds.go",
				Old:  "\t\tlimit /= 2\n",
				New:  "\t\tlimit /= 1\n",
			}},
			Scenario: "TestPromisedChunksAreBounded", Package: "fsm", Symptom: `want "over_limit"`,
		},
		{
			Name: "promised-chunks-of-one-without-bound",
			Edits: []Edit{{
				File: "fsm/internal/upload/bounds.go",
				Old:  "case own > MaxPromisedEach:",
				New:  "case own > MaxPromised:",
			}},
			Scenario: "TestPromisedChunksOfOneUpload", Package: "fsm", Symptom: `want "over_limit"`,
		},
		{
			Name: "open-uploads-without-bound",
			Edits: []Edit{{
				File: "fsm/internal/upload/bounds.go",
				Old:  "if begins && t.Uploads.Len() >= Max {",
				New:  "if begins && t.Uploads.Len() > Max {",
			}},
			Scenario: "TestOpenUploadsAreBounded", Package: "fsm", Symptom: `want "over_limit"`,
		},
		{
			Name: "pooled-chunks-without-bound",
			Edits: []Edit{{
				File: "fsm/internal/upload/bounds.go",
				Old:  "t.Pooled+count <= MaxPooled }",
				New:  "t.Pooled <= MaxPooled }",
			}},
			Scenario: "TestPooledChunksAreBounded", Package: "fsm", Symptom: `want "over_limit"`,
		},
		{
			Name: "orphans-without-bound",
			Edits: []Edit{{
				File: "fsm/storage/report.go",
				Old:  "n.Orphans >= MaxOrphansEach",
				New:  "n.Orphans > MaxOrphansEach",
			}},
			Scenario: "TestOrphansAreBounded", Package: "fsm", Symptom: `one too many`,
		},
		{
			Name: "replicas-without-bound",
			Edits: []Edit{{
				File: "fsm/storage/report.go",
				Old:  "if now.Bounded && count >= MaxReplicas &&",
				New:  "if now.Bounded && count > MaxReplicas &&",
			}},
			Scenario: "TestReplicasAreBounded", Package: "fsm", Symptom: `is taken: true`,
		},
		{
			Name: "datanodes-without-bound",
			Edits: []Edit{{
				File: "fsm/fleet/register.go",
				Old:  "if t.Rows.Len() >= Max {",
				New:  "if t.Rows.Len() > Max {",
			}},
			Scenario: "TestRegisteredDataNodesAreBounded", Package: "fsm", Symptom: `want "over_limit"`,
		},
		{
			Name: "members-without-bound",
			Edits: []Edit{{
				File: "fsm/bounds.go",
				Old:  "tx.members.Len() >= fleet.MaxMembers {",
				New:  "tx.members.Len() > fleet.MaxMembers {",
			}},
			Scenario: "TestMembersAreBounded", Package: "fsm", Symptom: `want "over_limit"`,
		},
	}
}

// ofLeaderTables are bugs of a leader that lets callers keep what they do not use.
func ofLeaderTables() []Mutant {
	return []Mutant{
		{
			Name: "uploads-without-a-byte-live-on",
			Edits: []Edit{{
				File: "namenode/internal/leader/uploads.go",
				Old:  "return unresponsiveFor > min(firstByte, life)",
				New:  "return unresponsiveFor > life",
			}},
			Scenario: "TestWhenUploadsEnd", Package: "namenode/internal/leader", Symptom: `it is not over`,
		},
		{
			Name: "pools-live-on",
			Edits: []Edit{{
				File: "namenode/internal/leader/uploads.go",
				Old:  "return now.Sub(k.first) > min(poolAge, life)",
				New:  "return now.Sub(k.first) > life",
			}},
			Scenario: "TestWhenUploadsEnd", Package: "namenode/internal/leader", Symptom: `it is not over`,
		},
		{
			Name: "room-for-uploads-that-send-nothing",
			Edits: []Edit{{
				File: "namenode/internal/leader/uploads.go",
				Old:  "\tcase u.Stored == 0:\n\t\treturn 0\n",
				New:  "\tcase u.Stored == 0:\n\t\treturn idleWindow\n",
			}},
			Scenario: "TestWindowFollowsWhatIsStored", Package: "namenode/internal/leader", Symptom: `room is kept for`,
		},
		{
			Name: "all-room-for-begun-uploads",
			Edits: []Edit{{
				File: "namenode/internal/leader/flights.go",
				Old:  "return copying + min(f.moving+min(f.idle, free/4), free/4*3)",
				New:  "return copying + f.moving + f.idle",
			}},
			Scenario: "TestBegunUploadsKeepNoRoom", Package: "namenode", Symptom: `no_space`,
		},
		{
			Name: "namespace-without-bound",
			Edits: []Edit{{
				File: "namenode/internal/member/proposer.go",
				Old:  "if weight < limit {",
				New:  "if weight < limit<<20 {",
			}},
			Scenario: "TestMemoryOfTheNamespace", Package: "namenode", Symptom: `after 5000 directories`,
		},
		{
			Name: "strangers-keep-datanodes-out",
			Edits: []Edit{{
				File: "namenode/internal/leader/contacts_datanodes.go",
				Old:  "if k == nil && !c.hasCapacity() && !known {",
				New:  "if k == nil && !c.hasCapacity() {",
			}},
			Scenario: "TestCrowdOfStrangers", Package: "namenode/internal/leader", Symptom: `one that is registered`,
		},
	}
}
