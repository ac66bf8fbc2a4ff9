package apidiff

import (
	"go/types"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
)

// forUsers are the packages that programs are meant to import.
var forUsers = []string{"client", "client/admin", "client/transfer", "health"}

// added lists the names that other packages export since the release, by package. The next release
// freezes each of them for ever, so it needs a reason not to be unexported or under an internal/.
var added = []struct{ pkg, names, reason string }{
	{"fsm", "Listener Machine.Listen View.WithListeners", "the leader serves the listeners of S3"},
	{"namenode/namespace", "Config.Listened Namespace.Listened", "reads and saves get events only where somebody listens"},
	{"gateway", "Exchange.ReserveCopy", "a copy of S3 needs a whole chunk, which an upload no longer owns"},
	{"mount", "AddPlaceholder", "the flag --placeholder of the command calls it"},
	{"mount", "Config.NoDelegations", "the flag --delegations=false of the command sets it"},
	{"namenode/namespace", "Config.Audited Namespace.Audited", "a leader that writes an audit log grants a default mount no delegation"},
	{"fsm", "State.BucketUsages", "the leader reports each bucket as metrics"},
	{"fsm/tree", "BucketUsage Tree.BucketUsages", "the leader reports each bucket as metrics"},
	{"datanode/chunkstore", "Peers Store.RemoveDirWith", "a drain asks the DataNode which chunks have no copy elsewhere"},
	{"fsm/storage", "Reader.NextChunk", "a new leader holds back the chunks that an earlier one may have located"},
	{"fsm/storage", "Reader.UnreportedBytes", "placement counts what was stored since the last heartbeat"},
	{"namenode/duties", "Disks.BytesOnFailing Duties.Downloads", "package reclaim and the handlers of files use what the leader has heard"},
	{"namenode/nodetable", "Leadership.Downloads", "it embeds the duties"},
	{"namenode/reclaim", "Hold.Disks Hold.ForDownloads", "the leader tells the planner what only it knows"},
	{"cluster", "Config.Memory fitnessWatch.Facts fitnessWatch.RetryLinks succession.HandsOver", fitMembers},
	{"cluster/member", "Info.Facts", fitMembers},
	{"cluster/seat", "Claim.Facts", fitMembers},
	{"cluster/raftport", "Transport.FollowerContact", fitMembers},
	{"namenode", "Config.MembersChanged", "a server saves the addresses of new members at once"},
	{"namenode", "Config.StateLimit", fitMembers},
	{"namenode/overview", "Config.RetryLinks Overview.RetryLinks", fitMembers},
	{"namenode/proposals", "Config.HandsOver", fitMembers},
	{"cluster", "leadership.WasHandedOver", "the status counts only unplanned elections"},
	{"cluster/raftport", "Transport.WasHandedOver", "the status counts only unplanned elections"},
	{"namenode/overview", "Leadership.HandedOver", "the status counts only unplanned elections"},
	{"namenode/backup", "LatestAndDamaged", "a restore warns of the backups that it skips"},
	{"namenode/backup", "WriteCompressed", "Write keeps the format that released programs verify"},
	{"gateway", "Exchange.AllowanceFor Gate.AllowanceFor", "a gateway without a key hears of chunk-size only through the clients of its users"},
	{"namenode/calls", "Config.ChunkSize Server.ChunkSize", "each response tells the setting chunk-size"},
	{"namenode/calls", "Config.Generation Server.Generation", "the NameNode gives the server its generation, by which it fences mounts from before a restore"},
	{"namenode/namespace", "Config.ChunkSize Namespace.ChunkSize", "an upload gets the setting chunk-size"},
	{"fsm/document", "Coder.More Pipelined", "the tables of fsm read their large sections on two cores"},
	{"cluster", "Config.Loading Disk.LoadTime Disk.SnapshotSize", "a NameNode shows how far its load is, and what it took"},
	{"namenode/metadir", "StateMachine.Verify", "a follower parses a received snapshot once"},
	{"namenode/duties", "Repair.ScanTime Stripes.ScanTime", "the leader reports them as metrics"},
	{"gateway", "Config.Starting", "a server is not ready before its NameNode has loaded"},
	{"cluster", "Config.HoldsBack", "no server gets a vote while a voter is away"},
	{"cluster", "membershipChanges.MembersChanged", "the leader compares the clocks anew"},
	{"cluster/raftdir", "Dir.AdmitCommands", "a leader on a full copy-on-write disk stays in office"},
	{"cluster/seat", "Config.Ahead Table.Ahead", "a member that was away accepts one that has joined anew"},
}

const fitMembers = "members report what they could lead with, and only a fit one gets a vote or the leadership"

// additions returns the new exported names outside the packages for users, like "fsm: Tree.Walk".
func additions(before, after *version) []string {
	var all []string
	for _, now := range after.public {
		pkg := strings.TrimPrefix(now.Path(), module)
		if slices.Contains(forUsers, pkg) {
			continue
		}
		released := before.checked[now.Path()]
		if released == nil {
			released = types.NewPackage(now.Path(), now.Name())
		}
		for _, change := range apidiff.Changes(released, now).Changes {
			name, isNew := strings.CutSuffix(change.Message, ": added")
			if isNew && !strings.Contains(name, "/") { // with a path, it belongs to another package
				all = append(all, pkg+": "+strings.NewReplacer("(*", "", ")", "").Replace(name))
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func checkAdditions(t *testing.T, before, after *version) {
	found := additions(before, after)
	var listed []string
	for _, row := range added {
		for name := range strings.FieldsSeq(row.names) {
			name = row.pkg + ": " + name
			listed = append(listed, name)
			if !slices.Contains(found, name) || row.reason == "" {
				t.Errorf("%s is listed in added_test.go, but is not new or has no reason", name)
			}
		}
	}
	for _, name := range found {
		if !slices.Contains(listed, name) {
			t.Errorf("%s is newly exported: unexport it, move it under an internal/, or give the reason in added_test.go", name)
		}
	}
}
