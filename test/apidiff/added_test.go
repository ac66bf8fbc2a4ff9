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
	{"fsm", "ExpireLease.File KeepOpen.Acknowledge State.CrowdingLeases State.ExclusiveInTheWay State.OpenFilesOf State.RevokedLocks", silentSessions},
	{"fsm/lease", "MaxOfKey", silentSessions},
	{"namenode/duties", "Duties.Expire Duties.MakeWay Duties.RevokeIfSilent Duties.SilentMounts", silentSessions},
	{"namenode/proposals", "Config.MakeWay", silentSessions},
	{"mount", "Config.InheritOwner Config.Replace Config.Stop", "the flags and signals of the command set them"},

	{"fsm/access", "Caller.Gateway FileGateway GatewayKind S3Gateway", "the guard tells package fsm that a gateway asks, whose refusals must not look like missing files"},
	{"fsm/access", "Keys.PrepareLogin Keys.PrepareRule", "package fsm makes the directories of a login, once"},
	{"fsm/access", "Keys.SameOwners", "package fsm lets scheduled snapshots move where they keep their owners"},
	{"fsm", "File.FirstChunk", "a copy of a range shares chunks by their numbers, without the whole layout"},
	{"fsm/tree", "Inode.ChunkIndex", "package fsm fills in File.FirstChunk"},
	{"gateway", "Gate.TransferCount", "the bounds of SFTP follow from it"},
	{"gateway", "Gate.TurnedAway", "a server reports that its gateway is full"},
	{"gateway", "Exchange.Push Exchange.Subscribe", "S3 streams events to the clients of MinIO"},
	{"gateway", "Exchange.ReceivedHost", "S3 checks signatures also against the host that a proxy has passed on"},
	{"gateway/s3", "Config.CORSOrigins Config.TrimLeadingSlash", "settings of the cluster"},
	{"gateway", "User.ExplainMissing", "WebDAV and SFTP refuse a download by a key that may only upload"},
	{"datanode", "Config.S3Endpoint", "a server's DataNode tells S3 clients the right port"},
	{"gateway", "UnknownSizeChunk", "WebDAV and SFTP ask for chunks that let an upload of any size finish"},

	{"namenode/backup", "IsNameOf", "a server that has lost its vote sets its own backups aside"},
	{"namenode/backup", "Keeper.Spare", sparing},
	{"namenode/duties", "Config.SparedTrash Sparing", sparing},
	{"namenode", "Config.SparedTrash", sparing},
	{"namenode/backup", "Keeper.PreviousKey", "a NameNode reports the master key that its backups still need"},
	{"fsm", "View.Space", "df leaves out holes, and goes by the storage policy"},
	{"fsm/tree", "Tree.SpaceAt", "df leaves out holes, and goes by the storage policy"},
	{"namenode/duties", "Duties.Fits", "the status and every df ask the leader how much fits"},
	{"namenode/duties", "Outlook.NewlyDown", "the status allows for DataNodes that the last survey still counted on"},
	{"namenode/placement", "Node.EmptiestDisk Node.HasDiskFor", "a chunk must fit on one disk"},
	{"namenode/backup", "Header.ClockJumpedFrom", "a restore keeps the doubt about a clock"},
	{"namenode/contacts", "NameNodes.VoterSkews", "the cluster's time catches up with clocks that disagree"},
	{"namenode/metadir", "Dir.SetClockJump Identity.ClockJumpedFrom", "a restart keeps the doubt about a clock"},
	{"namenode/overview", "Leadership.ClockJumpedFrom", "the status reports the doubt about a clock"},
	{"fsm/storage", "Ledger.CodeBackupMarks Ledger.MarkBackups Reader.IncompleteBackups Reader.KnowsBackups Reader.NewestBackupMayHave Reader.RecentBackupMayHave", "the state marks each backup"},
	{"namenode/duties", "Duties.NoteBackups Options.MemberBackups", "the leader notes the backups of each NameNode"},
	{"namenode/reclaim", "Census", "garbage that is about to go does not push out what a backup needs"},
	{"namenode/reclaim", "Hold.Count", "it takes a Census"},
	{"namenode/reclaim", "Limits.Census", "it gives the planner a Census"},
	{"namenode/reclaim", "Hold.ForBackupsAfter", "garbage is held back for each backup of the last day"},
	{"fsm", "RemoveMember.Replaced", "the state tells a moved vote from a removal by an operator"},
	{"fsm/roster", "Member.Replaced Roster.Replace", "the state tells a moved vote from a removal by an operator"},
	{"namenode/members", "Leadership.Votes Members.FinishRemovals Members.Replace", "the leader moves the votes"},
	{"namenode/overview", "Leadership.Votes Overview.NoteAutomatic", "the leader moves the votes"},
	{"namenode", "Config.DefaultAuditFile", "a server keeps the audit log outside the meta-dir"},
	{"namenode", "Config.SharedIPs Config.TLSNames", "a server answers under the address of its cluster"},
	{"namenode/guard", "Config.TLSNames Guard.TLSNames", "a server answers under the address of its cluster"},
	{"datanode/chunkstore", "Config.Admit Store.CheckSizes Store.ReattachDirs Store.ShedDir", "the DataNode and its upkeep look after disks that come and go"},
	{"datanode/chunkstore/chunkfile", "Files.VerifyFile", "the store reads second copies in quarantine"},
	{"datanode/chunkstore/disk", "UnlessReadOnly", "three packages load a read-only disk"},
	{"datanode/upkeep", "Upkeep.Discard", "the DataNode's handler starts a drain that may give up replicas"},
}

const sparing = "a setting that keeps less spares what is stored for ten minutes"

const silentSessions = "the leader decides what a silent session loses"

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
