package mutants

import "slices"

// ofFaces are bugs that let S3 publish what is wrong, act with a key that is not the caller's, or
// expire too much.
func ofFaces() []Mutant {
	return slices.Concat(
		in("gateway/s3/checksum.go", "gateway/s3", "TestChecksums", "want 400 BadDigest",
			cut{"any-checksum-will-do", "c.checksum.value != c.sums.Sum()", "false"},
		),
		in("gateway/s3/write.go", "gateway/s3", "TestConditionsAreJudgedAtTheCommit", "/box/match",
			cut{"if-match-only-at-the-start", "out.If.Version = e.Version; ", ""},
		),
		in("gateway/s3/call.go", "gateway/s3", "TestNobodyGetsPastTheGrants", "something has changed",
			cut{"gateway-lends-its-key", "\t\tc.Admit(c.user)\n", "\t\tc.user = c.face.gate.Own\n"},
		),
		in("gateway/s3/shortcut.go", "gateway/s3", "TestShortcutAnswersAsTheLibraryDoes", "want 403",
			cut{"shortcut-takes-any-signature", "hmac.Equal([]byte(signature), hex.AppendEncode(nil, want))", "len(signature) == 2*len(want)"},
			cut{"shortcut-takes-old-signatures", " || time.Since(at).Abs() > maxSkew", " || at.IsZero()"},
		),
		in("namenode/security/keys.go", "gateway/s3", "TestWhoseKeysAGatewayKnows", "InvalidAccessKeyId",
			cut{"any-key-is-revealed", "id == dfs.Anonymous || !v.Manages(known)", "id == dfs.Anonymous"},
		),
		in("fsm/write.go", "fsm", "TestAnchors", "want:not_found",
			cut{"commit-ignores-the-anchor", "checkAnchor(path, d.Anchor, len(d.Missing)), ", ""},
		),
		in("internal/dfs/lifecycle.go", "namenode/duties", "TestLifecycle", "/backup/tmp/old",
			cut{"copies-expire", " || l.Inode != inode", ""},
		),
	)
}
