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
	{"datanode", "DataNode.OpenReplica", "a server reads its own replicas without a socket"},
	{"datanode/chunkstore", "Chunk.ReadCached Chunk.InMemory", "the same"},
	{"dashboard", "Dashboard.LocalDataNode Dashboard.LocalReplicas", "the same"},
	{"cluster", "leadership.Yield", "a leader that cannot serve tries every voter"},
	{"cluster", "memoryLimits.StateLimit", majorityLimit},
	{"cluster/internal/raftport", "View.Connected", majorityLimit},
	{"namenode/internal/duties", "Options.StateLimit", majorityLimit},
	{"namenode/internal/overview", "Config.StateLimit Overview.StateLimit", majorityLimit},
	{"namenode/internal/proposals", "Config.StateLimit", majorityLimit},
	{"namenode", "Config.OwnDataNode", starvedServer},
	{"namenode/internal/contacts", "Options.OwnDataNode Prober.OwnDataNode DataNodes.OwnDataNode NameNodes.OwnDataNode", starvedServer},
	{"fsm", "Machine.HearsReads Machine.WantsRead", "the leader logs only the reads that a listener may hear"},
	{"fsm", "UpdateObject.Match", "from level 12 on, a change of tags or locks has conditions"},
	{"fsm/access", "Keys.Frozen Keys.RightsThen", "package fsm judges an event by the rights of its time"},
	{"fsm", "State.NoteSnapshots", "fsck names the snapshots that have a missing chunk"},
	{"fsm/tree", "Tree.NoteSnapshots", "the same"},
	{"fsm", "State.KeptVersion", "the dry run of a repair names the versions that would stay damaged"},
	{"fsm/tree", "Tree.KeptVersion", "the same"},
	{"fsm/storage", "Moment.AllowsPairs Reader.ReplacementOf", pairsOfShards},
	{"namenode/internal/duties", "Duties.MaySetPairs Duties.Pairs", pairsOfShards},
	{"namenode/internal/repair", "View.Pairs TrimView.Pairs Report.DiskMargin Report.OnTooFewDisks Report.OnTooFewServers Problem.DiskMargin Problem.OnOneDisk Problem.Overloaded", pairsOfShards},
	{"mount", "Config.Busy", "the command tells systemd, so that the stop of dfs-mount@ cuts no copy"},
	{"fsm/access", "Caller.PurgesTrash", "from level 12 on, WebDAV and SFTP purge their trash at a full quota"},
	{"fsm/internal/envelope", "PurgingFormat", "the same"},
	{"fsm/tree", "Purger Tree.Purging Tree.FreeAt", "the same"},
	{"fsm/lease", "Table.Counts Table.ExemptsDelegations", "from level 12 on, delegations take no lease from a mount"},
	{"namenode/internal/duties", "Repair.Balances", diskBalancer},
	{"datanode/chunkstore", "Store.SetBalancing VolumeStatus.ToBalance VolumeStatus.HasMetaDir", diskBalancer},
	{"datanode/chunkstore/disk", "Disk.Device Status.HasMetaDir", diskBalancer},
	{"datanode/chunkstore", "Config.Siblings Store.SetPairs Store.CreateApart Store.ConfirmApart Store.Separate", pairsOnDisks},
	{"datanode/chunkstore", "Store.SweepPairs Store.SweepChunk Store.KeepPairsApart Store.BeginReport Store.PairReport", pairsOnDisks},
	{"datanode/chunkstore/identity", "Identity.Pairs Document.Pairs Found.Pairs", pairsOnDisks},
	{"namenode/internal/duties", "Disks.IsAway Disks.NoteStart", "readers wait for a disk that is away"},
}

const majorityLimit = "the limit of the namespace is the memory of a majority of the voters"

const pairsOfShards = "a DataNode may keep two shards of a stripe, on different disks"
const diskBalancer = "a server balances its own disks"

const pairsOnDisks = "a DataNode keeps two shards of a stripe on different disks"

const starvedServer = "a starved server does not declare its own DataNode unreachable"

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
