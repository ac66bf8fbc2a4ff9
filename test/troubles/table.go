//go:build linux

package troubles

import (
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// trouble is a fault, what must be said of it, and what ends it.
type trouble struct {
	name    string
	follows bool         // it begins where the last one ended, which need not be healthy
	bring   func(*scene) // nil if it is there already
	finds   []finding
	mayStop string   // what that line of the status begins with; "" for anything
	alerts  []string // that fire when it lasts
	remedy  []step   // after which the findings go
}

// finding is one that the status must have.
type finding struct {
	cause health.Cause
	state health.State
	names string // what the reason says
}

// series is troubles that befall one cluster, one after the other.
type series struct {
	name     string
	options  faults.Options
	binary   func(testing.TB) string // that the servers run at first; nil for the product
	page     bool                    // the dashboard is open meanwhile, so the NameNodes stay the same
	troubles []trouble
}

var (
	// quick servers miss each other within seconds.
	quick = []string{
		"DFS_NAMENODE_HEARTBEAT=500ms", "DFS_NAMENODE_SUSPECT_AFTER=3s", "DFS_NAMENODE_DOWN_AFTER=5s", "DFS_NAMENODE_RECLAIM_GRACE=1s",
		"DFS_NAMENODE_TRIM_DELAY=2s", "DFS_DATANODE_HEARTBEAT=500ms", "DFS_DATANODE_RESERVE=1MiB", "DFS_DATANODE_TRASH_KEEP=0",
	}
	smallDisk = faults.Disk{Kind: faults.Ext4, Size: 320 << 20} // a new server needs 256 MiB
)

// patient keeps a server that has stopped from counting as down.
const patient = "DFS_NAMENODE_DOWN_AFTER=1h"

func voter(env ...string) faults.Server { return faults.Server{Env: slices.Concat(quick, env)} }

// spare is a server that never gets a NameNode.
func spare(env ...string) faults.Server {
	return faults.Server{Env: slices.Concat(quick, env), Flags: []string{"--voters", "0"}}
}

func withDisks(server faults.Server, dataDisks int) faults.Server {
	server.SystemDisk = smallDisk
	server.DataDisks = slices.Repeat([]faults.Disk{smallDisk}, dataDisks)
	return server
}

func servers(all ...faults.Server) faults.Options { return faults.Options{Servers: all} }

func thrice(server faults.Server) faults.Options { return servers(server, server, server) }

// allSeries has the longest first, so that all end at about the same time.
func allSeries() []series {
	inRack := func(rack string) faults.Server { // with room for about 40 MiB
		return withDisks(voter("DFS_DATANODE_RACK="+rack, "DFS_DATANODE_RESERVE=250MiB", "DFS_TEST_DAY=12s", "DFS_NAMENODE_RECODE_AFTER=1s"), 1)
	}
	spareIn := func(rack, voters string) faults.Server { // the first server votes in any case
		return faults.Server{Env: slices.Concat(quick, []string{"DFS_DATANODE_RACK=" + rack}), Flags: []string{"--voters", voters}}
	}
	twoDisks := spare()
	twoDisks.DataDisks = []faults.Disk{{Kind: faults.Tmpfs, Size: smallDisk.Size}, smallDisk} // a tmpfs can have few inodes
	return []series{
		{name: "thresholds", options: thrice(withDisks(voter(patient, "DFS_NAMENODE_MEMORY=1GiB", "DFS_NAMENODE_DISK_TIMEOUT=10h"), 0)), binary: withLowThresholds, troubles: thresholdTroubles()},
		{name: "network", options: faults.Options{Servers: []faults.Server{voter(), voter()}, Network: faults.Namespaces}, troubles: networkTroubles()},
		{name: "room", options: servers(inRack("a"), inRack("a"), inRack("b")), page: true, troubles: spaceTroubles()},
		{name: "replicas", options: servers(voter(), spare(), spare(), spare()), page: true, troubles: replicaTroubles()},
		{name: "disks", options: servers(voter(), twoDisks), page: true, troubles: diskTroubles()},
		{name: "services", options: servers(voter(patient), spare(patient)), troubles: append(serviceTroubles(), backupTroubles()...)},
		{name: "votes", options: thrice(voter(patient)), page: true, troubles: voteTroubles()},
		{name: "racks", options: servers(spareIn("a", "1"), spareIn("a", "1"), spareIn("b", "0"), spareIn("b", "0")), page: true, troubles: rackTroubles()},
		{name: "growth", options: servers(voter()), troubles: growthTroubles()},
		{name: "rollback", options: thrice(voter(patient)), troubles: rollbackTroubles()},
		{name: "rotation", options: servers(voter(), spare()), troubles: rotationTroubles()},
		{name: "names", options: servers(voter(patient), spare(patient)), troubles: nameTroubles()},
		{name: "encryption", options: servers(withDisks(voter(patient), 0), withDisks(spare(patient), 0)), troubles: encryptionTroubles()},
		{name: "quota", options: servers(voter(), spare()), troubles: quotaTroubles()},
		{name: "upgrade", options: servers(voter(), spare()), binary: func(t testing.TB) string { return faults.Earlier(t, faults.PreviousRelease) }, troubles: upgradeTroubles()},
		{name: "refused", options: servers(voter(), spare()), binary: belowFloor, troubles: refusedTroubles()},
		{name: "unheard", options: thrice(faults.Server{}), binary: belowFloor, troubles: unheardTroubles()},
		{name: "open", options: faults.Options{NameNodes: 1, DataNodes: 2, Open: true}, page: true, troubles: openTroubles()}, // a server never is
	}
}

func allTroubles() (all []trouble) {
	for _, series := range allSeries() {
		all = append(all, series.troubles...)
	}
	return all
}
