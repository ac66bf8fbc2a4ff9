package mutants

import (
	"path"
	"slices"
	"strings"
)

// ofRaftPort are bugs in what a NameNode believes of what comes to its Raft port,
// or of what it is answered when it dials another's.
func ofRaftPort() []Mutant {
	return slices.Concat(ofRaftMessages(), ofSlowDisks(), ofRaftSenders(), ofRaftTransfers())
}

// raftBug is one that a test finds in one edit. The names of the file and of the
// test begin with their package below cluster, if it is another.
func raftBug(name, file, old, changed, test, symptom string) Mutant {
	below, scenario, ok := strings.Cut(test, ".")
	if !ok {
		below, scenario = "", test
	}
	return Mutant{
		Name: name, Edits: []Edit{{File: "cluster/" + file, Old: old, New: changed}},
		Scenario: scenario, Package: path.Join("cluster", below), Symptom: symptom,
	}
}

// ofSlowDisks are bugs in what keeps a group working on a slow disk.
func ofSlowDisks() []Mutant {
	return []Mutant{
		raftBug("term-not-reserved", "internal/raftdir/vote.go",
			"v.stable.SetUint64(keyCurrentTerm, floor)", "v.stable.SetUint64(keyCurrentTerm, floor-1)",
			"internal/raftdir.TestNoCrashAllowsASecondVote", `could vote again`),
		raftBug("vote-in-a-settled-term", "internal/raftdir/vote.go",
			"v.floor > cast.term,", "v.floor >= cast.term,",
			"internal/raftdir.TestNoCrashAllowsASecondVote", `could vote again`),
		raftBug("heartbeat-of-a-deposed-leader", "internal/raftport/heartbeat.go",
			"return q.Term == rc.view.Term()", "return q.Term <= rc.view.Term()",
			"internal/raftport.TestHeartbeatsBesideABusyLoop", `an earlier term: acknowledged without raft`),
	}
}

// ofRaftMessages are bugs in what a message may be.
func ofRaftMessages() []Mutant {
	return []Mutant{
		raftBug("raft-field-of-any-length", "wire/unpack.go",
			"case n > uint64(limit):\n\t\tu.fail(\"a field is too long\")", "case n > uint64(limit) && limit == 0:\n\t\tu.fail(\"a field is too long\")",
			"internal/raftport.TestLongestMessages", `an entry too long: <nil>`),
		raftBug("raft-message-of-any-length", "wire/message.go",
			"= 8 << 20 ", "= 64 << 20 ",
			"internal/raftport.TestLongestMessages", `too long: <nil>`),
		raftBug("raft-nesting-of-any-depth", "wire/unpack.go",
			"if depth == 0 {", "if depth == -1<<30 {",
			"wire.TestHostileMessages", `nested deeply: `),
		raftBug("raft-sends-all-at-once", "internal/raftport/outgoing.go",
			"size > wire.MaxSent && i > 0", "size > 1<<40 && i > 0",
			"internal/raftport.TestTrim", `are sent`),
	}
}

// ofRaftSenders are bugs in who may say what.
func ofRaftSenders() []Mutant {
	return []Mutant{
		raftBug("raft-speaks-for-another", "internal/raftport/validate.go",
			"if string(h.ID) != string(from.id) {", "if string(h.ID) != string(from.id) && len(h.ID) == 0 {",
			"internal/raftport.TestJudgeMessages", `speaks for another: <nil>`),
		raftBug("raft-message-of-no-member", "internal/raftport/validate.go",
			"!from.vouched && !isIn(members, from.id) {", "!from.vouched && !isIn(members, from.id) && from.id == \"\" {",
			"internal/raftport.TestJudgeMessages", `a stranger: <nil>`),
		raftBug("raft-welcomes-strangers", "internal/raftport/greet.go",
			"h.Kind == wire.KindRaft && known && !is {", "h.Kind == wire.KindRaft && known && !is && h.ID == \"\" {",
			"TestStrangers", `a stranger in version`),
		raftBug("raft-takes-strangers-at-their-word", "internal/raftport/vouch.go",
			"case responded > 0:\n\t\treturn false", "case responded > 0:\n\t\treturn true",
			"internal/raftport.TestVouching", `another member says no: true`),
		raftBug("raft-strangers-answer-for-another-process", "internal/raftport/vouch.go",
			"found.Incarnation.Nonce == h.Incarnation.Nonce", "found.Incarnation.Nonce != 0",
			"internal/raftport.TestVouching", `another process answers: true`),
		raftBug("raft-without-a-cluster", "internal/raftport/welcome.go",
			"&& (h.Cluster != \"\" || h.Kind == wire.KindRaft):", "&& h.Cluster != \"\":",
			"internal/raftport.TestJudge", `does not know its cluster: status 0`),
		raftBug("raft-cluster-is-not-learnt", "internal/raftport/dial.go",
			"\t\t\tp.learn(w.Info.ClusterID)", "\t\t\tp.learn(\"\")",
			"internal/raftport.TestClusterIsLearnt", `one that expects "nn2" there`),
		raftBug("raft-believes-any-term", "internal/raftport/terms.go",
			"term <= wire.MaxTerm && term-min(term, known) <= maxTermJump {", "term <= wire.MaxTerm || term-min(term, known) <= maxTermJump {",
			"internal/raftport.TestTerms", `error <nil> has code`),
		raftBug("raft-term-without-end", "internal/raftport/terms.go",
			"term <= wire.MaxTerm && term-min", "(term <= wire.MaxTerm || term > 0) && term-min",
			"internal/raftport.TestTerms", `error <nil> has code`),
		raftBug("raft-joins-no-late-term", "internal/raftport/terms.go",
			"if len(voters) == 0 && addr != \"\" {", "if len(voters) == 0 && addr == \"\" {",
			"TestJoinOfAGroupInALateTerm", `waited in vain`),
		raftBug("raft-term-once-more", "internal/raftport/terms.go",
			"now.Sub(t.begun) >= termPeriod {", "now.Sub(t.begun) >= 0 {",
			"internal/raftport.TestTerms", `error <nil> has code`),
		raftBug("raft-believes-answers", "internal/raftport/transport.go",
			"err := t.NetworkTransport.AppendEntries(id, target, args, resp)\n\tt.followers.recordRequest(id, err)\n\tif err == nil {\n\t\terr = t.terms.check(resp.Term, nil)", "err := t.NetworkTransport.AppendEntries(id, target, args, resp)\n\tt.followers.recordRequest(id, err)\n\tif err == nil {\n\t\terr = t.terms.check(0, nil)",
			"internal/raftport.TestAnswersOfAnImpossibleTerm", `the answer to entries: <nil>`),
		raftBug("raft-believes-answers-in-a-pipeline", "internal/raftport/pipeline.go",
			"p.believes(response.Term) != nil ||", "p.believes(0) != nil ||",
			"internal/raftport.TestAnswersOfAnImpossibleTerm", `raft is told of term`),
		raftBug("raft-entries-that-do-not-follow", "internal/raftport/validate.go",
			"e.Index != index ||", "e.Index == 0 ||",
			"internal/raftport.TestJudgeMessages", `entries that do not follow: <nil>`),
		raftBug("raft-any-list-of-members", "internal/raftport/validate.go",
			"if _, err := wire.ParseConfiguration(e.Data); err != nil {", "if _, err := wire.ParseConfiguration(e.Data); err != nil && len(e.Data) == 0 {",
			"internal/raftport.TestJudgeMessages", `no list of members: <nil>`),
		raftBug("raft-members-twice", "member/member.go",
			"case ids[s.ID] || addresses[s.Address]:", "case ids[s.ID] && addresses[s.Address]:",
			"wire.TestParseConfiguration", `ID twice: `),
		raftBug("raft-damaged-entries", "internal/raftport/validate.go",
			"if err := rc.view.CheckEntry(e.Data); err != nil {", "if err := rc.view.CheckEntry(e.Data); err != nil && len(e.Data) == 0 {",
			"internal/raftport.TestJudgeMessages", `a command that is damaged: <nil>`),
		raftBug("raft-undoes-what-is-committed", "internal/raftport/validate.go",
			"if e.Index > committed {", "if e.Index > 0 {",
			"internal/raftport.TestJudgeMessages", `another entry where one is committed: <nil>`),
		raftBug("raft-believes-the-commit-index", "internal/raftport/validate.go",
			"\tbound(q)\n", "",
			"internal/raftport.TestJudgeMessages", `raft is told that entry`),
		raftBug("raft-snapshot-of-before", "internal/raftport/validate.go",
			"q.LastLogIndex < committed {", "q.LastLogIndex < committed && q.Size == 0 {",
			"internal/raftport.TestJudgeMessages", `a snapshot that lacks what is committed: <nil>`),
		raftBug("raft-anybody-hands-over", "internal/raftport/validate.go",
			"leader != \"\" && leader != from.id {", "leader == \"\" && leader != from.id {",
			"internal/raftport.TestJudgeMessages", `another hands over: <nil>`),
	}
}

// ofRaftTransfers are bugs in how long something may take, and how much place.
func ofRaftTransfers() []Mutant {
	return []Mutant{
		raftBug("raft-message-without-end", "internal/raftport/pace.go",
			"deadline := now.Add(messageIdle)", "deadline := now.Add(time.Hour)",
			"internal/raftport.TestMessagesHaveAnEnd", `the rest of a message has`),
		raftBug("raft-message-drop-by-drop", "internal/raftport/pace.go",
			"last.Before(deadline) {", "last.Before(deadline) && p.moved == 0 {",
			"internal/raftport.TestMessagesHaveAnEnd", `gives another`),
		{
			Name: "raft-waits-for-a-snapshot",
			Edits: []Edit{
				{File: "cluster/internal/raftport/install.go", Old: "if err := snapshot.Receive(c.r); err != nil {", New: "if err := error(nil); err != nil {"},
				{File: "cluster/internal/raftport/install.go", Old: "if err := snapshot.Verify(); err != nil {", New: "if err := error(nil); err != nil {"},
				{File: "cluster/internal/raftport/install.go", Old: "io.LimitReader(snapshot, q.Size)", New: "io.LimitReader(c.r, q.Size)"},
			},
			Scenario: "TestPausedSender", Package: "cluster", Symptom: `waited in vain`,
		},
		raftBug("raft-snapshot-unread", "internal/raftdir/incoming.go",
			"if err := a.in.verify(bufio.NewReaderSize(movingReader{a.file, a.in.moved}, verifyBuffer)); err != nil {", "if err := a.in.verify(bufio.NewReaderSize(movingReader{a.file, a.in.moved}, verifyBuffer)); err != nil && a.in.full() {",
			"TestImpostor", `waited in vain|keeps \d snapshots|cannot start`),
		raftBug("raft-snapshot-without-room", "internal/raftdir/incoming.go",
			"free < a.left+a.size+spaceLeft {", "free < a.left+spaceLeft {",
			"internal/raftdir.TestIncoming", `error <nil> has code`),
		raftBug("raft-snapshot-stays", "internal/raftdir/incoming.go",
			"\t\tbefore.conn.Close()\n", "",
			"internal/raftdir.TestIncoming", `the leader begins anew`),
		raftBug("raft-snapshots-left-behind", "internal/raftdir/incoming.go",
			"for _, path := range left {", "for _, path := range left[:0] {",
			"internal/raftdir.TestIncoming", `is there: true`),
		raftBug("raft-strangers-stay", "internal/raftport/connections.go",
			"oldest, c.strangers = c.strangers[0], c.strangers[1:]", "oldest = conn",
			"internal/raftport.TestSilentConnectionsAreBounded", `silent connections: `),
		raftBug("raft-places-without-end", "internal/raftport/connections.go",
			"if count > maxPerMember && unused != nil {", "if count > maxPerMember && unused == nil {",
			"internal/raftport.TestOneMemberTakesNoPlaceOfAnother", `waited in vain`),
		raftBug("raft-answers-without-end", "internal/raftport/outgoing.go",
			"if o.left.Add(-int64(n)) < 0 {", "if o.left.Add(-int64(n)) < -1<<28 {",
			"internal/raftport.TestLongAnswers", `read \d+ bytes`),
		raftBug("raft-sends-without-end", "internal/raftport/outgoing.go",
			"time.Now().Add(sendIdle)", "time.Now().Add(100*sendIdle)",
			"internal/raftport.TestStuckReceiver", `a piece of a snapshot has`),
	}
}
