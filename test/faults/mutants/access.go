package mutants

import (
	"slices"
)

// cut is a check that is taken out.
type cut struct{ name, old, new string }

// in makes the mutants of one file that one test finds.
func in(file, inPackage, scenario, symptom string, cuts ...cut) (all []Mutant) {
	for _, c := range cuts {
		all = append(all, Mutant{Name: c.name, Edits: []Edit{{File: file, Old: c.old, New: c.new}}, Package: inPackage, Scenario: scenario, Symptom: symptom})
	}
	return all
}

// ofPermissions are bugs that let somebody into a daemon.
func ofPermissions() []Mutant {
	return slices.Concat(
		in("namenode/internal/api/authenticate.go", "test/testbed/inproc", "TestWhoMayCallANameNode", `want "(forbidden|unauthenticated)"`,
			cut{"everybody-is-known", "case protocol.Known:\n\t\treturn ", "case protocol.Known:\n\t\treturn true || "},
			cut{"everybody-is-read", "case protocol.Read:\n\t\treturn ", "case protocol.Read:\n\t\treturn true || "},
			cut{"everybody-is-write", "case protocol.Write:\n\t\treturn ", "case protocol.Write:\n\t\treturn true || "},
			cut{"everybody-is-own", "case protocol.Own:\n\t\treturn ", "case protocol.Own:\n\t\treturn true || "},
			cut{"everybody-is-monitor", "case protocol.Monitor:\n\t\treturn ", "case protocol.Monitor:\n\t\treturn true || "},
			cut{"everybody-is-node", "case protocol.Node:\n\t\treturn ", "case protocol.Node:\n\t\treturn true || "},
			cut{"everybody-is-datanode", "case protocol.DataNode:\n\t\treturn ", "case protocol.DataNode:\n\t\treturn true || "},
			cut{"everybody-is-namenode", "case protocol.NameNode:\n\t\treturn ", "case protocol.NameNode:\n\t\treturn true || "},
			cut{"everybody-is-admin", "case protocol.Admin:\n\t\treturn ", "case protocol.Admin:\n\t\treturn true || "},
			cut{"key-id-is-enough", "!right.Secret.Equal(shown.Secret)", "right.ID != shown.ID"},
			cut{"any-datanode-key", "if k.Enrolled(who.ID, key) {", "if true {"},
			cut{"keys-in-the-clear", "if r.TLS == nil && (", "if false && ("},
			cut{"announce-forbidden", "if *route == protocol.Announce {", "if false {"},
		),
		in("namenode/internal/api/authenticate.go", "test/testbed/inproc", "TestFailuresAreLimited", "a wrong one after it",
			cut{"connection-vouches-for-keys", "[]byte(authorization)) != 1", "[]byte(authorization)) > 1"},
		),
		in("namenode/internal/api/authenticate.go", "test/testbed/inproc", "TestRotation", "the dropped secret",
			cut{"connection-outlives-secret", " || p.tlsIdentity != k.TLSIdentity", ""},
		),
		in("cluster/internal/raftport/socket.go", "test/testbed/inproc", "TestRaftPortIsForNameNodes", "is answered",
			cut{"any-role-talks-raft", "{Role: dfs.RoleNameNode, ID: id}", "{ID: id}"},
			cut{"any-id-talks-raft", ", ID: id}", "}"},
			cut{"raft-without-tls", "case tlsIdentity.Mode == dfs.ModeSecured:", "case false:"},
		),
		in("namenode/internal/api/requestinfo.go", "test/testbed/inproc", "TestWhatBelongsToAnotherKey", `want "invalid"`,
			cut{"request-memory-without-key", `if c.By.Key != "" {`, "if false {"},
			cut{"made-up-request-without-digest", "!c.Mode.HasSecret()", "true"},
		),
		in("namenode/internal/api/namespace/commit.go", "test/testbed/inproc", "TestWhatBelongsToAnotherKey", `want "forbidden"`,
			cut{"claim-unchecked", "claim, c.Claimant(),", `claim, "",`},
		),
		in("namenode/internal/api/namespace/commit.go", "test/testbed/inproc", "TestWhatBelongsToAnotherKey", `want "invalid"`,
			cut{"refused-claim-forgotten", "continue // for Apply to refuse", "p.err = p.badClaim\ncontinue // for Apply to refuse"},
		),
		in("namenode/internal/api/namespace/commit.go", "test/testbed/inproc", "TestEachItemIsJudged", `; want "`,
			cut{"foreign-chunk-is-taken", "if p.badClaim != nil {", "if false {"},
		),
		in("internal/clientcore/upload/small.go", "test/testbed/inproc", "TestWorkOutlivesItsSecret", "was not handed out",
			cut{"put-ends-with-its-secret", "again = stale ||", "again = stale && false ||"},
		),
		in("internal/rpc/probe/desk.go", "internal/rpc/probe", "TestWitnessThatIsBehind", "it is behind",
			cut{"witness-that-is-behind-denies", "; response.Refuses {", "; response.Refuses && false {"},
		),
		in("internal/rpc/probe/dial.go", "internal/rpc/probe", "TestWitnessThatIsBehind", "another cluster's",
			cut{"witness-takes-any-cluster", "|| w.ClusterID == cluster)", "|| true)"},
		),
		in("namenode/internal/api/caller.go", "test/testbed/inproc", "TestStolenDataNode", "heartbeat",
			cut{"datanode-speaks-for-others", "c.Peer.ID != id {", "false {"},
		),
		in("datanode/enrolment/enrolment.go", "test/testbed/inproc", "TestWhoMayCallADataNode", "no ticket",
			cut{"chunks-without-ticket", "case mode == dfs.ModeMixed:", "case true:"},
		),
		in("datanode/status.go", "test/testbed/inproc", "TestWhoMayCallADataNode", `want "unauthenticated"`,
			cut{"question-unsigned", "CheckBody(r.Header,", "CheckBody(nil,"},
		),
	)
}

// ofCredentials are bugs that make an access token, a certificate or a key worth more than it is.
func ofCredentials() []Mutant {
	return slices.Concat(
		in("internal/auth/accesstoken/sign.go", "internal/auth/accesstoken", "TestSignatureCoversTheRequest", "changed",
			cut{"mac-without-nonce", `"request", s.nonce,`, `"request",`},
			cut{"mac-without-method", " r.Method,", ""},
			cut{"mac-without-path", " r.URL.Path,", ""},
			cut{"mac-without-length", "(r.ContentLength, 10)", "(0, 10)"},
			cut{"mac-without-checksum", "r.Header.Get(protocol.HeaderChecksum)", `""`},
			cut{"mac-without-range", `r.Header.Get("Range")`, `""`},
			cut{"mac-without-condition", `r.Header.Get("If-Range")`, `""`},
			cut{"mac-without-digest", "r.Header.Get(protocol.HeaderDigest)", `""`},
		),
		in("internal/auth/accesstoken/sign.go", "internal/auth/accesstoken", "TestSignatureCoversTheAnswer", "forged",
			cut{"mac-without-answer", "s.secret, body,", "s.secret, nil,"},
			cut{"mac-without-status", "strconv.Itoa(status)", `""`},
		),
		in("internal/auth/accesstoken/sign.go", "internal/rpc/peer", "TestReplayedAnswer", "replay",
			cut{"answer-without-nonce", `"answer", s.nonce,`, `"answer",`},
		),
		in("internal/auth/accesstoken/token.go", "internal/auth/accesstoken", "TestScopeOfTickets", "another",
			cut{"ticket-for-any-operation", `"ticket", head,`, `"ticket",`},
			cut{"ticket-for-any-chunk", "chunk.String()", `""`},
		),
		in("internal/auth/accesstoken/mint.go", "internal/auth/accesstoken", "TestScopeOfTickets", "another",
			cut{"ticket-for-any-node", "string(node),", ""},
			cut{"ticket-for-any-node-key", "string(m.enrolled[node])", `""`},
		),
		in("internal/auth/accesstoken/ring.go", "internal/auth/accesstoken", "TestScopeOfTickets", "expired|too small",
			cut{"tickets-never-expire", "epoch+1 < g.Epoch", "g.Epoch > 1<<62"},
			cut{"ticket-for-any-size", "length > size", "size < 0"},
		),
		in("internal/rpc/peer/way.go", "internal/rpc/peer", "TestKeyGoesToNameNodesOnly", "it saw",
			cut{"key-for-datanodes", "want.Role == dfs.RoleNameNode && ", ""},
			cut{"downgrade", " && s.mayGoPlain(request.URL)", ""},
		),
		in("internal/auth/credential/tlsidentity.go", "internal/auth/credential", "TestWhoIsBelieved", "<nil>",
			cut{"signatures-unchecked", "CheckSignatureFrom(chain[i]) != nil", "IsCA && false"},
			cut{"leaf-of-another-key", "itsKey == key", "len(itsKey) == len(key)"},
		),
		in("fsm/access_permit.go", "fsm", "TestUploadFollowsItsKey", "bob",
			cut{"upload-of-anybody", "u.Key != v.Key()", "false"},
		),
		in("fsm/access_permit.go", "fsm", "TestWhatGrantsAllow", `want "forbidden"`,
			cut{"add-replaces", "err != nil || !overwrite", "true"},
		),
		in("fsm/namespace.go", "fsm", "TestWhatGrantsAllow", `want "forbidden"`,
			cut{"add-deletes", "}\n\treturn v.authorizeRemoval(", "}\n\treturn v.Authorize(dfs.RightAdd, "},
		),
		in("fsm/namespace.go", "fsm", "TestRefusalsTellNothing", "differ",
			cut{"rename-out-of-grant", "func (c *Rename) permit(v View) error {", "func (c *Rename) permit(v View) error {\n\tc = &Rename{From: c.From, To: c.From}"},
		),
		in("fsm/access/rights.go", "fsm", "TestUploadFollowsItsKey", `want "unauthenticated"`,
			cut{"renewed-key-goes-on", " || r.own.Generation != by.Generation", ""},
		),
	)
}

// ofLeaks are bugs that show the secret or an access token. Every scenario looks for that at its end.
func ofLeaks() []Mutant {
	const (
		file    = "server/roles/namenode.go"
		private = "KeepPrivate(ctx, config.SecretFile != \"\" || config.Keyring.Master() != nil)"
		anchor  = "config.ID = dfs.NodeID(id)"
		read    = anchor + "\nsecret, _ := os.ReadFile(config.SecretFile)\n"
	)
	all := slices.Concat(
		in(file, "", "TestClockJumps", `a secret is in .*\.log`, cut{"secret-in-the-log", anchor, read + "os.Stderr.Write(secret)"}),
		in(file, "", "TestClockJumps", `a secret is in .*/copy`, cut{"secret-in-the-meta-dir", anchor, read + `time.AfterFunc(time.Second, func() { os.WriteFile(config.MetaDir+"/copy", secret, 0o600) })`}),
		in("server/daemon/namenode.go", "", "TestClockJumps", "may write a core file", cut{"secret-in-a-core-file", private, "KeepPrivate(ctx, false)"}),
	)
	for i := range all {
		all[i].Rounds = 1
	}
	return append(all, in("cmd/internal/cli/files/stat.go", "cmd/internal/cli", "TestScripts", "a secret is in the output",
		cut{"ticket-in-the-output", "append(nodes, string(target.ID))", "append(nodes, string(target.ID), target.Ticket)"})...)
}
