package mutants

import "slices"

// ofProtocols are bugs that let S3 publish what is wrong, act with a key that is not the caller's, or
// expire too much.
func ofProtocols() []Mutant {
	return slices.Concat(
		in("gateway/s3/content.go", "gateway/s3", "TestChecksums", "want 400 BadDigest",
			cut{"any-checksum-will-do", "c.checksum.Value != got", "false"},
		),
		in("gateway/s3/conditions.go", "gateway/s3", "TestConditionsAreJudgedAtTheCommit", "/box/match",
			cut{"if-match-is-dropped", "out.ETag, err = b.oneETag", "_, err = b.oneETag"},
		),
		in("gateway/s3/request.go", "gateway/s3", "TestNobodyGetsPastTheGrants", "something has changed",
			cut{"gateway-lends-its-key", "\tc.Admit(c.user)\n", "\tc.Context, c.user = c.Request.Context(), c.protocol.gateway.Own\n\tc.bucket.user = c.user\n"},
		),
		in("gateway/s3/internal/signature/v4.go", "gateway/s3", "TestSignatureCoversTheRequest", "want 403",
			cut{"any-signature-will-do", "hmac.Equal([]byte(signature), hex.AppendEncode(make([]byte, 0, 64), sign(key, text)))", "len(signature) == 2*len(sign(key, text))"},
		),
		in("gateway/s3/internal/signature/verify.go", "gateway/s3", "TestSignatureCoversTheRequest", "want 403",
			cut{"old-signatures-pass", "now.Sub(at).Abs() > maxSkew", "at.IsZero()"},
		),
		in("namenode/internal/api/security/signers.go", "gateway/s3", "TestWhoseKeysAGatewayKnows", "is served",
			cut{"any-signer-is-served", " || !c.By.Covers(name, credential) && !v.Manages(key)", ""},
		),
		in("namenode/internal/api/security/keys.go", "gateway/s3", "TestWhoseKeysAGatewayKnows", "is revealed",
			cut{"any-key-is-revealed", "id == dfs.Anonymous || !v.Manages(known)", "id == dfs.Anonymous"},
		),
		in("fsm/content_write.go", "fsm", "TestAnchors", "want:not_found",
			cut{"commit-ignores-the-anchor", "checkAnchor(path, d.Anchor, len(d.Missing)), ", ""},
		),
		in("internal/dfs/lifecycle.go", "namenode/internal/leader", "TestLifecycle", "/backup/tmp/old",
			cut{"copies-expire", " || l.Inode != inode", ""},
		),
	)
}
