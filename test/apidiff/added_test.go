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
	{"cluster", "Config.Network", networkSeam},
	{"cluster/impostor", "NewOn", networkSeam},
	{"cluster/raftport", "Config.Network ListenOn", networkSeam},
	{"datanode", "Config.Network", networkSeam},
	{"namenode", "Config.Network", networkSeam},
	{"namenode/security", "Config.Network Security.Network", networkSeam},
	{"gateway", "Config.Memory", "a server says how much memory the buffers of uploads may take"},
	{"gateway", "Gate.S3Requests", "a server reports its S3 requests, for the charts of the dashboard"},
	{"cluster/raftdir", "Config.BeforeSync", "tests in other packages slow down the log"},

	{"datanode", "Config.Keyring", atRest},
	{"fsm", "RequireEncryption State.RequiresEncryption", atRest},
	{"fsm/access", "Policy.EncryptedAtRest", atRest},
	{"gateway", "Gate.EncryptionRequired", atRest},
	{"namenode", "Config.Keyring Config.RequireEncryption", atRest},
	{"namenode/backup", "EncryptedSuffix Keeper.Key KeeperConfig.Key WithKey", atRest},
	{"namenode/backup/bucket", "Options.Keyring", atRest},
	{"namenode/members", "Config.CheckJoiner Members.CheckJoiner", atRest},
	{"namenode/overview", "Overview.Status", atRest},
	{"namenode/renewal", "RestoreConfig.Prepare", atRest},
	{"namenode/renewal", "RecoverConfig.After", "a flag of the command sets it"},
	{"fsm/chunk", "Table.Bytes", "package fsm adds up the memory of its tables"},
	{"fsm/storage", "Ledger.ChunkBytes", "package fsm adds up the memory of its tables"},
	{"datanode/chunkstore", "Store.ProbeLightly", idleDisks},
	{"datanode/chunkstore/disk", "Disk.SeemsWritable", idleDisks},

	{"fsm", "State.SurplusRefs", "compaction asks which chunks of owning pages are shared"},
	{"fsm", "State.FragmentedIsNoncurrent", "compaction leaves alone what old versions share"},
	{"fsm/tree", "Tree.SurplusRefs Tree.UseOwningPages", "package fsm knows the level, and serves compaction"},

	{"datanode", "Config.Now", oneClock},
	{"datanode/upkeep", "Config.Now", oneClock},
	{"namenode/duties", "Options.Now", oneClock},
	{"namenode/namespace", "Config.Now Namespace.Now", oneClock},
	{"namenode/contacts", "DataNodes.RunningTime NameNodes.RunningTime Options.RunningTime Prober.RunningTime", stalls},
	{"namenode/duties", "Duties.RunningTime", stalls},
	{"cluster/raftport", "Transport.Replicated Transport.StartElection", "package cluster transfers the leadership itself"},

	{"fsm", "SetClock State.ClockSetAt State.MayRetainByDefault", clusterTime},
	{"fsm/fleet", "Table.CapHeartbeats", clusterTime},
	{"namenode/contacts", "NameNodes.DialForClock NameNodes.OnlyVoter", clusterTime},
	{"namenode/guard", "Config.LeaderTime Guard.LeaderTime Guard.Time", clusterTime},
	{"namenode/overview", "Config.TimeOfDay Leadership.TimeAhead Overview.TimeOfDay", clusterTime},
	{"namenode/proposals", "Config.Check", clusterTime},

	{"cluster", "Config.DoubtsLeader Config.NewLeader EntryID HoldsConflict Group.Lacks Group.LastCommitted conflict.Preserve conflict.Preserved", rollbacks},
	{"cluster/raftport", "View.Contradicted View.DoubtsLeader View.NewLeader View.Preserved View.Proven", rollbacks},
	{"namenode/duties", "Options.RolledBack Options.Stat", rollbacks},
	{"namenode/members", "Config.Lacks Members.ConflictWith Members.Lacks", rollbacks},
	{"namenode/nodetable", "Histories.KnowsLaterTerm", rollbacks},
	{"namenode/overview", "Config.ConflictWith Config.LastCommitted Leadership.Histories Overview.ConflictWith Overview.LastCommitted Overview.RolledBack", rollbacks},
	{"namenode", "NameNode.DoubtsLeader", rollbacks},
	{"datanode", "Config.DoubtsLeader", rollbacks},

	{"fsm", "SetConfig State.Config", liveSettings},
	{"gateway", "Config.AuditLog", liveSettings},
	{"namenode", "Config.LocalSettings", liveSettings},
	{"namenode/backup", "Keeper.Schedule Keeper.SetSchedule", liveSettings},
	{"namenode/duties", "Options.Settings Options.SettingsComplete", liveSettings},
	{"namenode/namespace", "Config.Settings Namespace.Settings", liveSettings},
	{"namenode/overview", "Config.Settings Overview.Settings", liveSettings},

	{"fsm", "State.YoungGarbageSince", heldGarbage},
	{"fsm/storage", "Backups.MayHave GarbageHold Ledger.CodeGarbageAges Ledger.ForgetReplaced Ledger.RestartGarbageAges Moment.DatesGarbage Reader.YoungGarbage", heldGarbage},
	{"namenode", "Config.ExplicitGrace", heldGarbage},
	{"namenode/duties", "Config.ExplicitGrace Duties.HeldBack HeldBack Options.StateBytes", heldGarbage},
	{"namenode/nodetable", "Leadership.HeldBack", heldGarbage},
	{"namenode/reclaim", "Hold Limits.Hold", heldGarbage},

	{"fsm", "RemoveIdleWorkloads State.HasIdleWorkloads State.KeysOf", signIn},
	{"fsm/access", "Claims.Profile IssuedFor Key.EarlierGroups Key.EarlierUntil Key.Restored Keys.GrantsToSignedIn Keys.IdleWorkloads", signIn},
	{"fsm/access", "Keys.KeysOf Keys.PersonalPaths Keys.RemoveIdle Keys.UseTokenRights Profile Provider.TrustEmail Rights.Own Temporary.Token", signIn},

	{"fsm", "ApplyOperations.Terms DelegationTerms.Replay OperationTerms", replay},
	{"fsm/lease", "Delegation.Revoked", replay},
	{"namenode/duties", "Delegations.Progress", replay},

	{"datanode/chunkstore", "identityState.RaiseIncarnation", "a DataNode that was rolled back continues above its registered incarnation"},
	{"namenode/overview", "Config.InServer Overview.InServer", "the status advises on servers also before the state says so"},
	{"fsm", "SetMaintenance", maintenance},
	{"fsm/fleet", "Node.ExpectedUntil Node.MaintenanceUntil Node.RestartUntil Row.MaintenanceUntil Row.RestartUntil Table.SetMaintenance", maintenance},
	{"namenode/duties", "Services.SetMaintenance", maintenance},
	{"namenode/repair", "Problem.Delayed Report.Delayed TrimView.Expected View.Expected", maintenance},

	{"datanode", "Config.Disks Config.RepairShare", disks},
	{"datanode/chunkstore", "Chunk.WillSend Config.DirSettings Config.Draining Config.Kinds Config.MetaDir Config.Registry DirSettings Registry ScrubDir.Kind", disks},
	{"datanode/chunkstore", "Store.AddDir Store.Dir Store.DrainDirs Store.RemoveDir", disks},
	{"datanode/chunkstore", "VolumeStatus.DrainProblem VolumeStatus.Draining VolumeStatus.Kind VolumeStatus.LoadedPercent VolumeStatus.Loading", disks},
	{"datanode/chunkstore/chunkfile", "Files.DropInventory Files.LoadedPercent Files.Unlisted", disks},
	{"datanode/chunkstore/disk", "CheckSuffix ChooseForSmall Config.MetaDir HDD Kind ReadAhead SSD SmallChunk SplitKind", disks},
	{"datanode/chunkstore/disk", "Disk.Draining Disk.Kind Disk.NewReadAhead Disk.SetBesideHDD Disk.SetDraining Disk.SetKind", disks},
	{"datanode/chunkstore/inventory", "Inventory.Replace", disks},
	{"datanode/upkeep", "Config.RepairShare Upkeep.ProgressIn", disks},
	{"namenode/duties", "Repair.SetDisks", disks},
	{"namenode/repair", "Ledger.SetDisks", disks},

	{"fsm", "State.ExclusiveHolders State.HasRoot", "the leader ends silent exclusive sessions that are in the way"},
	{"namenode/duties", "Duties.EndIfSilent", "the leader ends silent exclusive sessions that are in the way"},
	{"fsm", "State.TrashedSnapshots", "the leader tells which snapshots an item of the trash holds"},
	{"fsm/tree", "Tree.AdvanceAdaptedCopy Tree.TakeScheduledSnapshot", "package fsm applies commands with them, and the released methods must stay as they are"},
}

// The reasons that several packages share. Each is a feature that crosses released packages.
const (
	networkSeam  = "a node hands its network to all its parts"
	atRest       = "nodes unlock their directories, and the leader refuses plain ones"
	oneClock     = "a node hands its clock to all its parts"
	stalls       = "all timeouts of the leader count its running time"
	clusterTime  = "the leader moves the cluster's time only by a confirmed clock"
	rollbacks    = "members compare their logs to detect a rollback"
	heldGarbage  = "the state dates garbage, and the leader holds it back"
	replay       = "a mount replays its queue after it has lost a delegation"
	signIn       = "the state stores what a provider says of users and workloads"
	maintenance  = "the state knows until when a DataNode is expected back, and repair waits for it"
	liveSettings = "the settings of the cluster change while its nodes run"
	idleDisks    = "the DataNode's probes leave an idle disk alone"
	disks        = "a DataNode tells hard disks from SSDs, and changes its disks while it runs"
)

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
