//go:build linux

package troubles

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/dfs-go/dfs-go/health"
)

func shellStep(line string) step { return byHand(func(s *scene) { s.do("%s", s.fill(line)) }) }

// replicaTroubles befall one voter and three other servers.
func replicaTroubles() []trouble {
	drain := func(id string) func(*scene) {
		return func(s *scene) {
			s.words["NODE"] = id
			s.do("dfs admin drain --force --no-wait %s", id)
		}
	}
	return []trouble{{
		name:   "a disk flips a bit",
		bring:  func(s *scene) { s.words["HOLDER"] = s.damage("/file") },
		finds:  []finding{{health.ReplicasDamaged, health.Healthy, "HOLDER has found 1 damaged replica"}},
		alerts: []string{"DFSReplicasDamaged"},
		remedy: []step{look("dfs admin scrub", "HOLDER"), byHand(func(s *scene) { s.restart(s.words["HOLDER"]) })},
	}, {
		name:   "one of four dies",
		bring:  kill("s2"),
		finds:  []finding{{health.DataNodeHealed, health.Healthy, "s2"}},
		alerts: []string{"DFSDataNodeDown"},
		remedy: []step{run("systemctl start dfs")},
	}, {
		name:   "one is in maintenance",
		bring:  func(s *scene) { s.do("dfs admin server maintenance s2 --for 2h") },
		finds:  []finding{{health.Maintenance, health.Healthy, "s2"}},
		remedy: []step{run("dfs admin server maintenance")},
	}, {
		name: "two of four die",
		bring: func(s *scene) {
			s.store("/everywhere", 1<<20, 4) // one that holds nothing counts as healed, and speaks for no partition
			s.Kill("s2", "s4")
		},
		finds:  []finding{{health.Partition, health.AtRisk, "s2 and s4"}},
		alerts: []string{"DFSPartition"},
		remedy: []step{look("dfs nodes", "s4 is down"), startAll, shellStep("dfs rm --permanent /everywhere")},
	}, {
		name: "the only holder dies",
		bring: func(s *scene) {
			holder := "s1"
			for holder == "s1" { // which has the only NameNode
				s.do("dfs rm -f --permanent /once")
				s.store("/once", 1<<20, 1)
				holder = s.chunksOf("/once")[0].Locations[0].ID
			}
			s.Kill(holder)
		},
		finds:   []finding{{health.ChunksMissing, health.AtRisk, "1 chunk"}},
		mayStop: "no server",
		alerts:  []string{"DFSChunksMissing"},
		remedy:  []step{look("dfs fsck", "/once"), startAll, shellStep("dfs rm --permanent /once")},
	}, {
		name:   "one is drained and forgotten about",
		bring:  drain("s3"),
		finds:  []finding{{health.DataNodeDrained, health.Healthy, "s3"}},
		remedy: []step{run("dfs admin undrain")},
	}, {
		name:   "one of four is lost",
		bring:  func(s *scene) { s.Retire("s2") },
		finds:  []finding{{health.DataNodeHealed, health.Healthy, "s2"}},
		remedy: []step{run("dfs admin server remove")},
	}, {
		name:   "one of three dies",
		bring:  kill("s4"),
		finds:  []finding{{health.DataNodeDown, health.Repairing, "s4"}},
		alerts: []string{"DFSRepairStuck", "DFSRepairSlow"},
		remedy: []step{run("systemctl start dfs")},
	}, {
		name:   "one of three is drained",
		bring:  drain("s3"),
		finds:  []finding{{health.DrainStuck, health.AtRisk, "1 chunk"}, {health.DataNodeDraining, health.Healthy, "s3"}, {health.FewDataNodes, health.Healthy, "2 DataNodes"}},
		remedy: append(addMachine(spare()), run("dfs admin drain")),
	}}
}

// diskTroubles befall the two data disks of s2, mostly the second.
func diskTroubles() []trouble {
	putBack := byHand(func(s *scene) { s.Kill("s2"); s.PutBackDisk("s2") })
	return []trouble{{
		name:   "others fill a disk",
		bring:  func(s *scene) { s.lastDisk("s2"); s.later(s.Fill("s2")) },
		finds:  []finding{{health.DiskFull, health.Healthy, "MOUNTPOINT"}},
		remedy: []step{look("df -h", "100% MOUNTPOINT"), removeCause},
	}, {
		name: "a disk has no inodes",
		bring: func(s *scene) {
			s.words["MOUNTPOINT"] = filepath.Dir(s.Dirs("s2")[0])
			s.do("mount -o remount,nr_inodes=3000 %s", s.words["MOUNTPOINT"])
			filler := filepath.Join(s.words["MOUNTPOINT"], "filler")
			err := os.Mkdir(filler, 0o700)
			for i := 0; err == nil; i++ {
				err = os.WriteFile(filepath.Join(filler, fmt.Sprint(i)), nil, 0o600)
			}
			if !errors.Is(err, syscall.ENOSPC) {
				s.t.Fatal(err)
			}
			s.later(func() { s.do("rm -r %s && mount -o remount,nr_inodes=100000 %s", filler, filepath.Dir(filler)) })
		},
		finds:  []finding{{health.DiskInodes, health.Healthy, "MOUNTPOINT"}},
		remedy: []step{look("df -i", "100% MOUNTPOINT"), look("du --inodes", "MOUNTPOINT/filler"), removeCause},
	}, {
		name: "the user is over its quota",
		bring: func(s *scene) {
			me, err := user.Current()
			s.must(err)
			s.words["USER"] = me.Username
			s.later(s.ExceedQuota("s2"))
			s.keepWriting() // which is how it finds out
		},
		finds:  []finding{{health.DiskQuota, health.Healthy, "s2"}},
		remedy: []step{look("quota -s", ""), removeCause, shellStep("dfs rm -f --permanent /again")}, // the quota is injected, so that shows none
	}, {
		name:   "a disk hangs",
		bring:  func(s *scene) { s.freeze(s.lastDisk("s2")) },
		finds:  []finding{{health.DiskSilent, health.AtRisk, "MOUNTPOINT"}},
		remedy: []step{look("dmesg", "EXT4-fs"), shellStep("dfs nodes | grep 's2: the disk of MOUNTPOINT/s2 is unresponsive'"), removeCause},
	}, {
		name: "the kernel finds an error, and makes a disk read-only",
		bring: func(s *scene) {
			s.do("mount -o remount,errors=remount-ro %s", s.lastDisk("s2"))
			s.do("echo a test > /sys/fs/ext4/$(basename $(findmnt -no SOURCE --mountpoint %s))/trigger_fs_error", s.lastDisk("s2"))
		},
		finds:  []finding{{health.DiskReadOnly, health.AtRisk, "MOUNTPOINT"}},
		remedy: []step{look("dmesg", "Remounting filesystem read-only"), run("systemctl stop dfs"), putBack, run("systemctl start dfs")},
	}, {
		name:   "a disk is not mounted at the start",
		bring:  func(s *scene) { s.Kill("s2"); s.PullDisk("s2"); s.Start("s2") },
		finds:  []finding{{health.DiskBroken, health.AtRisk, "MOUNTPOINT"}},
		remedy: []step{shellStep(`dfs nodes --json | grep -A2 failed_disks | grep MOUNTPOINT`), putBack, run("systemctl restart dfs")},
	}, {
		name:   "a disk fails",
		bring:  func(s *scene) { s.BreakDisk("s2") },
		finds:  []finding{{health.DiskBroken, health.AtRisk, "MOUNTPOINT"}},
		alerts: []string{"DFSDiskFailed"},
		remedy: []step{look("dmesg", "shut down requested"), run("dfs admin disk remove"), run("systemctl restart dfs")},
	}}
}

// spaceTroubles befall three voters with small disks; s3 is in a rack of its own.
func spaceTroubles() []trouble {
	fill := func(s *scene, ids ...string) {
		for _, id := range ids {
			s.later(s.Fill(id))
		}
		s.waitForStatus("they are full", func(status *health.Status) bool {
			return !slices.ContainsFunc(status.DataNodes, func(n health.DataNode) bool { return n.Writable && slices.Contains(ids, n.ID) })
		})
	}
	var freeSpace int64           // of the empty cluster
	takeSpace := func(s *scene) { // but for one chunk
		s.waitForStatus("what was deleted is gone", func(status *health.Status) bool {
			freeSpace = max(freeSpace, status.Capacity.UsableFree)
			return status.Capacity.UsableFree > max(0, freeSpace-256<<10)
		})
		s.store("/bulk/most", freeSpace-(4<<20+768<<10), 3)
	}
	makeRoom := []step{look("dfs du -h /", "/bulk"), shellStep("dfs rm -r /bulk"), run("dfs trash empty")}
	return []trouble{{
		name:   "the system disk is nearly full",
		bring:  func(s *scene) { s.fillUp(s.systemDisk("s2"), 100<<20) },
		finds:  []finding{{health.MetaDirLow, health.Healthy, "s2"}},
		remedy: []step{look("df -h", "MOUNTPOINT"), removeCause},
	}, {
		name:    "it is full",
		bring:   func(s *scene) { s.fillUp(s.systemDisk("s2"), 64<<10) },
		finds:   []finding{{health.MetaDirFull, health.AtRisk, "s2"}},
		mayStop: "one server, but not s1 and s3",
		alerts:  []string{"DFSMetaDirFull"},
		remedy:  []step{look("df -h", "100% MOUNTPOINT"), removeCause},
	}, {
		name:   "files take nine tenths",
		bring:  takeSpace,
		finds:  []finding{{health.ClusterNearFull, health.AtRisk, "at 3 replicas"}, {health.NoUndo, health.Healthy, "space is short"}},
		alerts: []string{"DFSNearlyFull"},
		remedy: makeRoom,
	}, {
		name: "other programs take the rest",
		bring: func(s *scene) {
			takeSpace(s)
			for _, id := range s.Servers() {
				s.do("fallocate -l 2M %s/other", s.lastDisk(id))
			}
		},
		finds:  []finding{{health.ClusterFull, health.AtRisk, "full"}},
		alerts: []string{"DFSFull"},
		remedy: makeRoom,
	}, {
		name: "one rack is full",
		bring: func(s *scene) {
			s.words["DIR"] = "/thrice"
			s.do("dfs mkdir /twice /thrice && dfs policy set /twice --redundancy 2 --allow-weaker && dfs policy set /thrice --redundancy 3")
			fill(s, "s3")
			s.do("seq 100000 | dfs put - /twice/a && dfs mv /twice/a /thrice/a")
			s.lead(s.Others(s.Leader())[0]) // a new leader scans at once, not within a minute
		},
		finds:  []finding{{health.Misplaced, health.AtRisk, "1 chunk"}, {health.BelowPolicy, health.AtRisk, "575.1 KiB"}},
		remedy: []step{look("dfs fsck", "/thrice/a"), look("dfs policy show", "575.1 KiB"), removeCause},
	}, {
		name: "a server with shards is lost, and the others are full",
		bring: func(s *scene) {
			s.SetEnv("s2", "DFS_DATANODE_RACK=c") // a rack for each shard
			s.restart("s2")
			s.waitHealthy()
			s.do("dfs mkdir /coded && dfs policy set /coded --redundancy 2+1 --allow-weaker --encode-after 1s")
			s.do("head -c 8388608 /dev/urandom | dfs put - /coded/a && dfs policy wait /coded")
			s.waitForStatus("it is coded", func(status *health.Status) bool { return status.Totals.Coded > 0 && status.Chunks.OverReplicated == 0 })
			fill(s, "s1", "s2")
			s.Retire("s3")
		},
		finds:  []finding{{health.RecodeStuck, health.AtRisk, "free space"}},
		remedy: addMachine(spare("DFS_DATANODE_RACK=b")),
	}}
}

func quotaTroubles() []trouble {
	return []trouble{{
		name: "a bucket has nearly filled its quota",
		bring: func(s *scene) {
			s.store("/s3/photos/large", 900<<10, 2)
			s.do("dfs quota set /s3/photos --bytes 1MiB")
		},
		alerts: []string{"DFSBucketQuotaNearlyFull"},
	}}
}
