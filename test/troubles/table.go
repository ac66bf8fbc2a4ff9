//go:build linux

package troubles

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

// trouble is a fault, and what must be said of it.
type trouble struct {
	name    string
	bring   func(*scene) (cure func()) // nil for one that stays
	state   health.State
	cause   health.Cause // that comes first, unless the state is Healthy
	names   string       // what the reason says
	command string       // that the advice has
	alerts  []string     // that fire when it lasts
}

// series is troubles that befall one cluster, one after the other.
type series struct {
	name     string
	options  faults.Options
	troubles []trouble
}

func allSeries() []series {
	small := func(kind faults.DiskKind, mib int64) faults.Disk {
		return faults.Disk{Kind: kind, Size: mib << 20}
	}
	return []series{
		{"NameNodes", faults.Options{NameNodes: 3, DataNodes: 3}, nameNodeTroubles()},
		{"DataNodes", faults.Options{NameNodes: 1, DataNodes: 4}, dataNodeTroubles()},
		{"disks", faults.Options{NameNodes: 1, DataNodes: 3, DataDirs: 2, DataNodeDisk: small(faults.Ext4, 48)}, diskTroubles()},
		{"room", faults.Options{NameNodes: 3, DataNodes: 3, NameNodeDisk: small(faults.Tmpfs, 64), DataNodeDisk: small(faults.Tmpfs, 64)}, roomTroubles()},
		{"network", faults.Options{NameNodes: 3, DataNodes: 4, Network: faults.Namespaces}, networkTroubles()},
		{"open", faults.Options{NameNodes: 1, DataNodes: 3, Open: true}, openTroubles()},
	}
}

func kill(ids ...string) func(*scene) func() {
	return func(s *scene) func() {
		s.Kill(ids...)
		return s.StartAll
	}
}

func nameNodeTroubles() []trouble {
	return []trouble{
		{"a follower dies", func(s *scene) func() { s.lead("nn1"); return kill("nn2")(s) },
			health.AtRisk, health.NameNodeDown, "nn2", "systemctl start dfs-namenode", []string{"DFSNameNodeDown", "DFSAtRisk"}},
		{"the leader dies", func(s *scene) func() { s.lead("nn1"); return kill("nn1")(s) },
			health.AtRisk, health.NameNodeDown, "nn1", "dfs admin remove nn1", nil},
		{"a follower hangs", func(s *scene) func() {
			s.lead("nn2")
			s.Pause("nn3")
			return func() { s.Continue("nn3") }
		}, health.AtRisk, health.NameNodeDown, "nn3", "journalctl -u dfs-namenode", nil},
		{"two of three die", kill("nn1", "nn3"),
			health.NoQuorum, health.MajorityDown, "nn1 and nn3", "dfs namenode recover -id nn2", []string{"DFSNoLeader"}},
		{"the clock of the leader is wrong", func(s *scene) func() {
			set := func(offset string) { s.SetEnv("nn3", "DFS_TEST_CLOCK_OFFSET="+offset); s.Restart("nn3") }
			set("-1h")
			s.lead("nn3")
			return func() { set("0s") }
		}, health.AtRisk, health.ClockWrong, "nn3 is 60 minutes behind", "timedatectl set-ntp true", []string{"DFSClockWrong"}},
		{"backups cannot be written", func(s *scene) func() {
			s.SetFlag("nn1", "-backup-dir", s.Path("backups"))
			s.SetFlag("nn1", "-backup-interval", "1s")
			s.Restart("nn1")
			s.WaitUntil("a backup is written", func() bool {
				written, _ := filepath.Glob(s.Path("backups/*.dfsbackup")) // the pattern is good
				return len(written) > 0
			})
			if strings.Contains(s.Log("nn1"), "a backup failed") {
				s.t.Error("the first backup after a start was tried before the log was applied")
			}
			s.WaitUntil("the directory has given way to a file", func() bool {
				return os.RemoveAll(s.Path("backups")) == nil && os.WriteFile(s.Path("backups"), nil, 0o600) == nil
			})
			return func() { s.must(os.Remove(s.Path("backups"))) }
		}, health.AtRisk, health.BackupFailing, "not a directory", "dfs admin backup", []string{"DFSBackupFailing"}},
		{"the runner of an off-site copy is dead", func(s *scene) func() {
			s.must(s.client.ReportOffsite(s.t.Context(), "/", client.OffsiteReport{Target: "s3://far/away", Every: time.Second}))
			return func() { s.must(s.client.ForgetOffsite(s.t.Context(), "/", "s3://far/away")) }
		}, health.AtRisk, health.OffsiteLate, "s3://far/away", "dfs offsite forget", []string{"DFSOffsiteLate"}},
	}
}

func dataNodeTroubles() []trouble {
	return []trouble{
		{"a disk flips a bit", func(s *scene) func() {
			s.damage(s.holder("/thrice"))
			return func() {}
		}, health.Healthy, health.ReplicasDamaged, "1 damaged replica", "dfs admin scrub", []string{"DFSReplicasDamaged"}},
		{"one of four dies", kill("dn2"),
			health.Healthy, health.DataNodeHealed, "dn2", "dfs admin forget dn2", []string{"DFSDataNodeDown"}},
		{"two of four die", func(s *scene) func() {
			s.store("/everywhere", 1<<20, 4) // one that holds nothing counts as healed, and speaks for no partition
			s.Kill("dn1", "dn4")
			return func() { s.StartAll(); s.must(s.client.Remove(s.t.Context(), "/everywhere")) }
		}, health.AtRisk, health.Partition, "dn1 and dn4", "dfs nodes", []string{"DFSPartition"}},
		{"the only holder dies", func(s *scene) func() {
			s.store("/once", 1<<20, 1)
			id, _ := s.holder("/once")
			s.Kill(id)
			return func() { s.StartAll(); s.must(s.client.Remove(s.t.Context(), "/once")) }
		}, health.AtRisk, health.ChunksMissing, "1 chunk", "dfs fsck", []string{"DFSChunksMissing"}},
		{"one is drained and forgotten about", func(s *scene) func() {
			_, err := s.admin.Drain(s.t.Context(), "dn3")
			s.must(err)
			return nil
		}, health.Healthy, health.DataNodeDrained, "dn3", "dfs admin undrain dn3", nil},
		{"one of three dies", func(s *scene) func() { s.Kill("dn1"); return nil },
			health.AtRisk, health.RepairStuck, "dn1", "systemctl start dfs-datanode", []string{"DFSRepairStuck", "DFSRepairSlow"}},
	}
}

func diskTroubles() []trouble {
	reseat := func(s *scene, id string) func() {
		return func() { s.Kill(id); s.PutBackDisk(id); s.Start(id) }
	}
	return []trouble{
		{"others fill a disk", func(s *scene) func() { return s.Fill("dn1") },
			health.Healthy, health.DiskFull, "dn1", "df -h", nil},
		{"a disk has no inodes", func(s *scene) func() {
			filler := filepath.Join(s.Dir("dn2"), "filler")
			err := os.Mkdir(filler, 0o700)
			for i := 0; err == nil; i++ {
				err = os.WriteFile(filepath.Join(filler, fmt.Sprint(i)), nil, 0o600)
			}
			if !errors.Is(err, syscall.ENOSPC) {
				s.t.Fatal(err)
			}
			return func() { s.must(os.RemoveAll(filler)) }
		}, health.Healthy, health.DiskInodes, "dn2", "df -i", nil},
		{"a disk hangs", func(s *scene) func() {
			s.Freeze("dn3")
			return func() { s.Thaw("dn3") }
		}, health.AtRisk, health.DiskSilent, "dn3", "dmesg", nil},
		{"a disk fails", func(s *scene) func() { s.BreakDisk("dn1"); return reseat(s, "dn1") },
			health.AtRisk, health.DiskBroken, "dn1", "systemctl restart dfs-datanode", []string{"DFSDiskFailed"}},
		{"a disk is not mounted at the start", func(s *scene) func() {
			s.Kill("dn2")
			s.PullDisk("dn2")
			s.Start("dn2")
			return reseat(s, "dn2")
		}, health.AtRisk, health.DiskBroken, "dn2", "mount or replace", nil},
	}
}

func roomTroubles() []trouble {
	return []trouble{
		{"the disk of a NameNode is full", func(s *scene) func() { return s.Fill("nn2") },
			health.AtRisk, health.MetaDirFull, "nn2", "df -h", []string{"DFSMetaDirFull"}},
		{"all DataNodes are full", func(s *scene) func() {
			undo := []func(){s.Fill("dn1"), s.Fill("dn2"), s.Fill("dn3")}
			return func() { undo[0](); undo[1](); undo[2]() }
		}, health.AtRisk, health.ClusterFull, "full", "dfs trash empty", []string{"DFSFull"}},
		{"files take nine tenths", func(s *scene) func() {
			s.store("/large", 54<<20, 3)
			return nil
		}, health.AtRisk, health.ClusterNearFull, "at 3 replicas", "dfs du", []string{"DFSNearlyFull"}},
	}
}

func networkTroubles() []trouble {
	return []trouble{
		{"a DataNode is heard and not reached", func(s *scene) func() {
			s.UseSecond("dn1")
			s.Restart("dn1")
			s.WaitReady()
			s.TakeSecond("dn1")
			return func() { s.GiveSecond("dn1") }
		}, health.AtRisk, health.DataNodeCutOff, "dn1", "-self", []string{"DFSDataNodeCutOff"}},
		{"a NameNode is cut off from the others", func(s *scene) func() {
			s.Cut("nn1", "nn2")
			s.Cut("nn1", "nn3")
			return func() { s.Heal("nn1", "nn2"); s.Heal("nn1", "nn3") }
		}, health.AtRisk, health.NameNodeDown, "nn1", "journalctl -u dfs-namenode", nil},
	}
}

func openTroubles() []trouble {
	return []trouble{
		{"everybody is let in", func(s *scene) func() {
			for _, id := range slices.Concat(s.NameNodes(), s.DataNodes()) {
				s.SetMode(id, dfs.ModeOpen)
				s.Restart(id)
			}
			return func() {}
		}, health.Healthy, health.ClusterOpen, "OPEN", "dfs admin secure status", []string{"DFSOpen"}},
	}
}
