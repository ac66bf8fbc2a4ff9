package health

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

var noon = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)

// well is a cluster of which there is nothing to say.
func well() *Status {
	s := &Status{Time: noon, Leader: "nn1", AnsweredBy: "nn1", Level: 5, Chunks: Chunks{Surveyed: true}, Capacity: Capacity{Fullness: Roomy, Replication: 3}}
	for i := 1; i <= 3; i++ {
		s.NameNodes = append(s.NameNodes, NameNode{
			ID: fmt.Sprint("nn", i), URL: fmt.Sprintf("https://host%d:8000", i), RaftAddr: fmt.Sprintf("host%d:7000", i), Role: "voter", Reachable: true,
			Term: 2, Follows: "nn1", Version: "1", Level: 5, MetaFree: 1 << 40, Backup: Backup{Interval: 3600, At: noon.Add(-time.Hour)},
		})
	}
	for i := 1; i <= 4; i++ {
		s.DataNodes = append(s.DataNodes, DataNode{
			ID: fmt.Sprint("dn", i), URL: fmt.Sprintf("http://host%d:9000", i), State: "up", Service: "in_service", Writable: true, Version: "1",
			Disks: []Disk{{Dir: "/disk1"}, {Dir: "/disk2"}},
		})
	}
	return s
}

type change func(*Status)

func disk(reason string) change { return func(s *Status) { s.DataNodes[1].Disks[1].Reason = reason } }

func reports(server Server) change { return func(s *Status) { s.DataNodes[1].Server = &server } }

func down(s *Status, nodes ...int) {
	for _, i := range nodes {
		s.DataNodes[i].State = "down"
	}
}

var cases = []struct {
	cause  Cause
	state  State
	change change
	says   string // in the reason or the advice
}{
	{MajorityDown, NoQuorum, func(s *Status) { s.Leader, s.NameNodes[1].Reachable, s.NameNodes[2].Reachable = "", false, false }, "dfs namenode recover -id nn1"},
	{NoElection, NoQuorum, func(s *Status) { s.Leader, s.NameNodes[2].Reachable = "", false }, "host1:7000, host2:7000 and host3:7000"},
	{NoElection, NoQuorum, func(s *Status) { s.Leader, s.NameNodes = "", nil }, "dfs admin join"},
	{LeaderMute, AtRisk, func(s *Status) { s.Leader, s.AnsweredBy, s.NameNodes[0].Follows = "", "nn2", "" }, "nn1 is the leader"},
	{NameNodeDown, AtRisk, func(s *Status) { s.NameNodes[1].Reachable = false }, "dfs admin join nn2 host2:7000 https://host2:8000"},
	{RolledBack, AtRisk, func(s *Status) { s.NameNodes[1].Conflict, s.NameNodes[1].Follows = true, "" }, "dfs namenode recover -id nn2"},
	{RolledBack, AtRisk, func(s *Status) { s.NameNodes[1].Conflict, s.NameNodes[1].Reachable = true, false }, "Do not wipe or remove nn2"},
	{RolledBack, NoQuorum, func(s *Status) {
		s.Leader, s.NameNodes[0].Conflict, s.NameNodes[2].Conflict = "", true, true
	}, "dfs namenode recover -id nn2"},
	{RolledBack, NoQuorum, func(s *Status) {
		s.Leader, s.NameNodes[2].Conflict = "", true
	}, "only nn3 still has them"},
	{RolledBack, NoQuorum, func(s *Status) {
		s.Leader, s.NameNodes[0].Reachable, s.NameNodes[2].Conflict = "", false, true
	}, "Without a response from nn1 it is not known which has the changes"},
	{NameNodeDown, AtRisk, func(s *Status) { s.NameNodes[1].Reachable, s.NameNodes[1].ReachedBy = false, "nn3" }, "its link to nn1 is cut"},
	{NameNodeDown, AtRisk, func(s *Status) { s.NameNodes[1].Reachable, s.NameNodes[1].Unresolved = false, true }, "does not resolve the name host2"},
	{NameUnresolved, Healthy, reports(Server{Unresolved: []string{"host3"}}), "does not resolve host3 on dn2"},
	{NameNodeCutOff, AtRisk, func(s *Status) { s.NameNodes[1].Follows = "" }, "host2:7000"},
	{NameNodeStalled, AtRisk, func(s *Status) { s.NameNodes[1].Problem = "applying" }, "On host2"},
	{NameNodeBehind, Repairing, func(s *Status) { s.NameNodes[1].Loading, s.NameNodes[1].Problem = true, "it is at 42%" }, "nn2 is starting: it is at 42%. No more may fail."},
	{NoElection, NoQuorum, func(s *Status) {
		s.Leader, s.NameNodes[2].Reachable = "", false
		s.NameNodes[1].Loading, s.NameNodes[1].Problem = true, "it is at 42%"
	}, "nn2 is starting: it is at 42%."},
	{NameNodeBehind, Repairing, func(s *Status) { s.NameNodes[1].Lag = maxLag + 1 }, "10001 log entries"},
	{NameNodeUnfit, AtRisk, func(s *Status) { reporting(s); s.NameNodes[1].Fitness.StateLimit = 1 << 20 }, "On host2, raise -memory"},
	{NameNodeUnfit, AtRisk, func(s *Status) { reporting(s); s.NameNodes[1].Fitness.Reaches = []string{"nn1"} }, "from host2 to host3:7000"},
	{NameNodeJoining, Healthy, func(s *Status) { s.NameNodes[1].Role = "nonvoter" }, "not a voter"},
	{SpareCannotJoin, AtRisk, func(s *Status) { s.Votes = &Votes{Wanted: 5, Failures: []JoinFailure{{"dn4", "it is small"}}} }, "it is small"},
	{ServerKeptOut, AtRisk, func(s *Status) { s.Votes, s.DataNodes[3].Server = &Votes{Wanted: 5}, &Server{KeptOut: true} }, "`dfs admin join dn4`"},
	{ServerKeptOut, Healthy, func(s *Status) { s.Votes, s.DataNodes[3].Server = &Votes{Wanted: 3}, &Server{KeptOut: true} }, "dn4 takes no vote"},
	{VoteUnwanted, Healthy, func(s *Status) {
		s.Votes, s.DataNodes[1].Server = &Votes{Wanted: 3}, &Server{NameNode: "nn2", Level: 11}
	}, "dn2 has --voters 0"},
	{FewNameNodes, Healthy, func(s *Status) { s.NameNodes = s.NameNodes[:1] }, "1 voting NameNode,"},
	{MetaDirFull, AtRisk, func(s *Status) { s.NameNodes[2].MetaFull = true }, "On host3"},
	{MetaDirLow, Healthy, func(s *Status) { s.NameNodes[2].MetaFree = 100 << 20 }, "100.0 MiB"},
	{MetaDirSlow, Healthy, func(s *Status) { s.NameNodes[2].FsyncMedian = 0.1 }, "takes 100 ms"},
	{MetaDirSlow, Healthy, func(s *Status) { s.NameNodes[2].FsyncLongest = 2 }, "stalled for 2.0 s"},
	{SnapshotOverdue, AtRisk, func(s *Status) { s.NameNodes[2].SnapshotOverdue = true }, "dfs admin snapshot"},
	{BackupFailing, AtRisk, func(s *Status) { s.NameNodes[0].Backup.Failure = "no room" }, "no room"},
	{BackupOld, AtRisk, func(s *Status) { s.NameNodes[0].Backup.At = noon.Add(-4 * time.Hour) }, "4 hours old"},
	{OffsiteLate, AtRisk, func(s *Status) {
		s.Offsite = []Offsite{{"/a", "/t", 60, "p", 120, "", nil}, {"/b", "/t", 0, "p", 9999, "", nil}, {"/it's", "/t", 3600, "p", 4 * 3600, "", nil}}
	}, "/it's to /t is late: 4 hours behind"},
	{OffsiteCold, Healthy, func(s *Status) { s.Offsite = []Offsite{{"/a", "/t", 60, "p", 1, "2 are in GLACIER" + ColdEnding, nil}} }, "cold storage: 2 are in GLACIER"},
	{OffsiteFailed, AtRisk, func(s *Status) { s.Offsite = []Offsite{{"/a", "/t", 60, "p", 1, "no disk", nil}} }, "/a to /t failed: no disk"},
	{OffsiteFailed, Healthy, func(s *Status) { s.Offsite = []Offsite{{"/a", "/t", 0, "p", 1, "no disk", nil}} }, "/a to /t failed: no disk"},
	{NoOffsite, Healthy, func(s *Status) { s.Offsite = []Offsite{{Dir: "/", Target: "(none)"}} }, "has no off-site copy"},
	{NoBackups, Healthy, func(s *Status) {
		s.NameNodes[0].Backup, s.NameNodes[1].Backup, s.NameNodes[2].Backup = Backup{}, Backup{}, Backup{}
	}, "-backup-dir"},
	{SettingDiffers, Healthy, func(s *Status) {
		s.Settings = []Setting{{Key: "trash-expiry", Value: "30d", Default: "1d", Local: []LocalSetting{{Node: "nn1", Value: "30d"}}, OnDefault: []string{"nn2", "nn3"}}}
	}, "30d on nn1; the default 1d on nn2 and nn3"},
	{SettingDiffers, Healthy, func(s *Status) {
		s.Settings = []Setting{{Key: "trash-expiry", Value: "30d", Cluster: "30d", Local: []LocalSetting{{Node: "nn1", Value: "7d"}}}}
	}, "`dfs admin config set trash-expiry 30d --override-files`"},
	{SettingSpared, Healthy, func(s *Status) {
		s.Spared = []SparedSetting{{Key: "trash-expiry", Value: "1m", Earlier: "7d", Until: noon.Add(9 * time.Minute), Loss: "the trash goes"}}
	}, "spared for 9 minutes more. Then the trash goes.To take the change back, run `dfs admin config set trash-expiry 7d`"},
	{SettingsUnheard, Healthy, func(s *Status) { s.Unheard = []string{"nn2"} }, "give the cluster that value before you remove it"},
	{VersionRefused, AtRisk, func(s *Status) {
		s.NameNodes[1] = NameNode{ID: "nn2", Role: "voter", Reachable: true, Outdated: true, Version: "0.10.0"}
		s.DataNodes[0].State, s.DataNodes[0].Refused, s.DataNodes[0].Outdated, s.DataNodes[0].Version = "down", true, true, "0.9.0"
	}, "NameNode nn2 (0.10.0) and DataNode dn1 (0.9.0)"},
	{NoElection, NoQuorum, func(s *Status) {
		s.Leader, s.NameNodes[0].Follows = "", ""
		s.NameNodes[1].Outdated, s.NameNodes[2].Outdated = true, true
	}, "install the old version on nn1 again"},
	{LeaderUnstable, Healthy, func(s *Status) { s.Elections = 6 }, "6 times"},
	{ClusterTimeOff, AtRisk, func(s *Status) { s.TimeAhead = -10 * 86400 }, "10 days behind the clock of"},
	{ClusterTimeOff, AtRisk, func(s *Status) { s.ClockJumpedFrom = s.Time.AddDate(0, 0, -10) }, "dfs admin accept-clock"},
	{ClusterTimeOff, AtRisk, func(s *Status) { s.TimeAhead = 10 * 86400 }, "dfs admin accept-clock"},
	{ClusterTimeOff, Repairing, func(s *Status) { s.TimeAhead = 300 }, "5 minutes ahead of the clock of"},
	{ClockWrong, AtRisk, func(s *Status) { s.DataNodes[3].ClockOffset = -300 }, "DataNode dn4 is 5 minutes behind"},
	{ClockWrong, AtRisk, func(s *Status) {
		s.NameNodes[1].ClockOffset, s.NameNodes[2].ClockOffset = -30, -30
		for i := range s.DataNodes {
			s.DataNodes[i].ClockOffset = -30
		}
	}, "NameNode nn1 is 30 seconds ahead"},
	{MixedVersions, Healthy, func(s *Status) { s.DataNodes[0].Version = "2" }, "1 and 2"},
	{UpgradeOpen, Healthy, func(s *Status) { s.Level = 4 }, "dfs admin upgrade finalize"},
	{NoDataNodes, AtRisk, func(s *Status) { s.DataNodes = nil }, "Start `dfs datanode`"},
	{FewDataNodes, Healthy, func(s *Status) { s.DataNodes = s.DataNodes[:2] }, "2 DataNodes"},
	{DataNodeSilent, Repairing, func(s *Status) { s.DataNodes[1].State = "suspect" }, "On host2"},
	{Maintenance, Healthy, func(s *Status) { s.DataNodes[1].MaintenanceUntil = noon.Add(time.Hour) }, "dn2 is in maintenance, so repair waits for it for 60 minutes"},
	{UnderReplicated, Repairing, func(s *Status) { s.Chunks.UnderReplicated, s.Chunks.Delayed, s.Chunks.Stuck = 5, 5, true }, "repair waits"},
	{DataNodeDown, Repairing, func(s *Status) {
		down(s, 1)
		s.DataNodes[1].Unreachable, s.Chunks.UnderReplicated = "nobody answers", 5
	}, "On host2"},
	{DataNodeHealed, Healthy, func(s *Status) { down(s, 1); s.DataNodes[1].Healed = true }, "dfs admin forget dn2"},
	{DataNodeCutOff, AtRisk, func(s *Status) {
		down(s, 1)
		s.DataNodes[1].Unreachable, s.DataNodes[1].Refused = "nobody answers", true
	}, "-self"},
	{DataNodeDraining, Healthy, func(s *Status) { s.DataNodes[1].Service, s.Chunks.Draining = "draining", 4 }, "dfs admin drain dn2"},
	{DataNodeDrained, Healthy, func(s *Status) { down(s, 1); s.DataNodes[1].Service = "drained" }, "dfs admin forget dn2"},
	{DiskBroken, AtRisk, disk("broken"), "dn2, the disk of /disk2"},
	{DiskBroken, AtRisk, func(s *Status) { s.DataNodes[1].Disks, s.DataNodes[1].Reason = nil, "broken" }, "dn2, a disk"},
	{DiskBroken, AtRisk, func(s *Status) {
		s.DataNodes[1].Server, s.DataNodes[1].Disks = new(Server), []Disk{{Dir: "/a b", Kind: "hdd", Reason: "broken"}}
	}, "`dfs admin disk add dn2 DIRECTORY`, and then `dfs admin disk remove dn2 '/a b'`"},
	{DiskBroken, AtRisk, func(s *Status) {
		s.DataNodes[1].Server, s.DataNodes[1].Disks = new(Server), []Disk{{Dir: "/a", Kind: "hdd"}, {Dir: "/b", Kind: "hdd", Reason: "broken"}}
	}, "is lost, run `dfs admin disk remove dn2 /b`"},
	{NotSurveyed, Repairing, func(s *Status) { d := &s.DataNodes[1].Disks[1]; d.Loading, d.LoadedPercent = true, 40 }, "dn2 is loading /disk2: 40 %"},
	{DataNodeDraining, Healthy, func(s *Status) { d := &s.DataNodes[1].Disks[1]; d.Draining, d.Chunks = true, 7 }, "/disk2 is being drained, and still holds 7"},
	{DrainStuck, AtRisk, func(s *Status) { d := &s.DataNodes[1].Disks[1]; d.Draining, d.DrainProblem = true, "no room" }, "/disk2 is held up: no room"},
	{DiskSilent, AtRisk, disk("silent"), "dmesg"},
	{DiskReadOnly, AtRisk, disk("read_only"), "repair and mount"},
	{DiskFull, Healthy, disk("full"), "df -h /disk2"},
	{DiskInodes, Healthy, disk("inodes"), "df -i /disk2"},
	{DiskQuota, Healthy, disk("quota"), "quota -s"},
	{ReplicasDamaged, Healthy, func(s *Status) { s.DataNodes[2].Quarantined = 1 }, "dfs admin scrub dn3"},
	{ScrubOverdue, Healthy, func(s *Status) { s.DataNodes[2].Scrub.OverdueSeconds = 7200 }, "dn3 is overdue by 2 hours"},
	{NotSurveyed, Repairing, func(s *Status) { s.DataNodes[1].Unreported = true }, "what DataNode dn2 holds is not confirmed"},
	{NotSurveyed, Repairing, func(s *Status) { s.Chunks.Surveyed = false }, "has not finished"},
	{ChunksMissing, AtRisk, func(s *Status) {
		down(s, 0, 2)
		s.Chunks.Missing, s.Chunks.UnderReplicated, s.Chunks.Partition = 1, 9, true
	}, "Bring back dn1 and dn3"},
	{ChunksMissing, AtRisk, func(s *Status) { s.Chunks.Missing, s.Chunks.UnderReplicated = 2, 2 }, "from another copy"},
	{ChunksMissing, AtRisk, func(s *Status) {
		s.Chunks.Missing, s.Chunks.UnderReplicated = 2, 2
		s.Offsite = []Offsite{{Dir: "/a", Target: "/never"}, {Dir: "/my files", Target: "s3://vault/dfs", Point: "p"}}
	}, "off-site copy: `dfs offsite restore s3://vault/dfs 'dfs:/my files' --mend-only`."},
	{Partition, AtRisk, func(s *Status) { down(s, 0, 2); s.Chunks.UnderReplicated, s.Chunks.Partition = 9, true }, "dn1 and dn3 are down at once"},
	{RepairStuck, AtRisk, func(s *Status) { down(s, 1); s.Chunks.UnderReplicated, s.Chunks.Stuck = 9, true }, "With dn2 down, 9 chunks lack"},
	{RecodeStuck, AtRisk, func(s *Status) { s.Chunks.RecodeLacks = 1 << 30 }, "free space"},
	{DedupIndexFull, Healthy, func(s *Status) { s.Chunks.IndexFull = true }, "dedup"},
	{DrainStuck, AtRisk, func(s *Status) { s.Chunks.Draining, s.Chunks.Stuck = 9, true }, "undrain"},
	{UnderReplicated, Repairing, func(s *Status) {
		s.Chunks.UnderReplicated, s.Queues = 1, []Queue{{Name: RepairQueue, SecondsLeft: 180}}
	}, "1 chunk lacks a replica; the cluster is re-replicating, for about 3 minutes more."},
	{Misplaced, Repairing, func(s *Status) { s.Chunks.Misplaced = 2 }, "racks"},
	{Misplaced, Repairing, func(s *Status) { s.Chunks.Misplaced, s.Chunks.OnTooFewServers = 2, 2 }, "coded on too few servers"},
	{Misplaced, AtRisk, func(s *Status) { s.DataNodes[1].Slots, s.DataNodes[1].SharedPairs = 2, 3 }, "dn2 has 3 pairs of shards on one disk"},
	{Misplaced, AtRisk, func(s *Status) { s.DataNodes[1].Slots, s.DataNodes[1].SharedPairs = 1, 3 }, "needs a second working disk"},
	{NotSurveyed, Repairing, func(s *Status) { s.DataNodes[1].PairsUnchecked = true }, "pairs of shards on dn2"},
	{Misplaced, AtRisk, func(s *Status) { s.Chunks.Misplaced, s.Chunks.Draining, s.Chunks.Stuck = 2, 9, true }, "no free space"},
	{KeptAside, Healthy, func(s *Status) { s.Chunks.KeptAside = 2 }, "dfs admin kept"},
	{ClusterFull, AtRisk, func(s *Status) { s.Capacity.Fullness, s.Chunks.UnderReplicated, s.Chunks.Stuck = Full, 1, true }, "dfs trash empty"},
	{ClusterNearFull, AtRisk, func(s *Status) { s.Capacity.Fullness, s.Capacity.UsableFree = NearFull, 1<<40 }, "1.0 TiB free at 3 replicas"},
	{MountSilent, Healthy, func(s *Status) { s.SilentMounts = []SilentMount{{Lease: 7, Owner: "host:/`rm`"}} }, "\"host:/'rm'\" is silent"},
	{NoUndo, Healthy, func(s *Status) { s.NoUndo = LacksSpace }, "space is short"},
	{NoUndo, Healthy, func(s *Status) { s.NoUndo = LacksMemory }, "over half its memory"},
	{ClusterFilling, Healthy, func(s *Status) { s.Capacity.FullAt = noon.Add(5 * day) }, "in 5 days"},
	{GatewayFull, Healthy, reports(Server{TurnedAway: 3}), "dn2 is full, and has turned clients away 3 times"},
	{GatewayDown, AtRisk, reports(Server{Gateways: []Gateway{{URL: "https://host2:9100", Problem: "no `secret`"}, {URL: "sftp://host2:22"}}}), "dn2 does not serve https://host2:9100: no 'secret'."},
	{CertificateExpiring, Healthy, reports(Server{Certificates: []Certificate{{"/late.pem", noon.Add(13 * day), false}, {"/a.pem", noon.Add(3 * day), false}}}), "/a.pem of server dn2 expires in 3 days, on 2026-02-03"},
	{CertificateExpired, AtRisk, reports(Server{Certificates: []Certificate{{"/a.pem", noon, false}}}), "replace that file"},
	{CertificateExpired, AtRisk, reports(Server{Certificates: []Certificate{{"/a.pem", noon.Add(-day), true}}}), "failed to renew"},
	{RotationOpen, Healthy, func(s *Status) { s.Servers, s.Rotating = true, true }, "dfs admin secret rotate"},
	{DirectoryPlain, Healthy, reports(Server{Dir: "/var/lib/dfs", Encryption: Encryption{Method: Plain, HasMasterKey: true}}), "1 directory is not encrypted: /var/lib/dfs of dn2."},
	{KeyLost, AtRisk, reports(Server{Dir: "/var/lib/dfs", Encryption: Encryption{Method: Fscrypt, HasMasterKey: true}}), "once the disk is unmounted: /var/lib/dfs of dn2."},
	{MasterKeyMissing, AtRisk, reports(Server{Dir: "/d", Encryption: Encryption{Method: Fscrypt, Key: "ab", KeyFileProblem: "/k lacks it"}}), "cannot unlock /d of dn2: /k lacks it."},
	{KeyNotCopied, Healthy, reports(Server{Dir: "/d", Encryption: Encryption{Method: Fscrypt, Key: "ab", CopyProblem: "/dfs-keys is full"}}), "/d of dn2 is missing or outdated: /dfs-keys is full."},
	{KeyExposed, Healthy, reports(Server{Encryption: Encryption{Method: Fscrypt, KeyOnSameDisk: true}}), "master key of dn2 is on the same disk"},
	{ClusterOpen, Healthy, func(s *Status) { s.Open = true }, "dfs admin secure status"},
}

func TestEachCauseComesFirstAndSaysWhatToDo(t *testing.T) {
	s := well()
	s.Judge()
	if text, _ := json.Marshal(s); s.State != Healthy || !strings.Contains(string(text), `"advice":[],"findings":[]`) {
		t.Fatalf("a cluster that is well: %s", text)
	}
	for _, c := range cases {
		s := well()
		c.change(s)
		s.Judge()
		if len(s.Findings) == 0 {
			t.Errorf("%s is not found", c.cause)
			continue
		}
		first := s.Findings[0]
		if first.Cause != c.cause || s.State != c.state || !strings.Contains(first.Reason+strings.Join(first.Advice, " "), c.says) {
			t.Errorf("want %s, %s, %q; got %s: %+v", c.cause, c.state, c.says, s.State, s.Findings)
		}
		if c.state != Healthy && s.Reason != first.Reason || len(first.Advice) == 0 || s.Advice[0] != first.Advice[0] {
			t.Errorf("%s: the verdict is %q, %q", c.cause, s.Reason, s.Advice)
		}
	}
}

func TestNoAdviceToDeleteChunksDuringARollback(t *testing.T) {
	s := well()
	s.NameNodes[1].Conflict, s.NameNodes[1].Follows = true, ""
	s.Chunks.KeptAside = 2
	s.Judge()
	if advice := strings.Join(s.Advice, " "); s.Findings[0].Cause != RolledBack || strings.Contains(advice, "dfs admin kept") {
		t.Errorf("%+v", s.Findings)
	}
}

func TestEachCauseIsTested(t *testing.T) {
	var source []byte
	for _, file := range []string{"evaluate.go", "fitness.go", "gateways.go", "outdated.go", "settings.go", "silence.go", "votes.go"} {
		more, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, more...)
	}
	tested := make(map[Cause]bool)
	for _, c := range cases {
		tested[c.cause] = true
	}
	declared := regexp.MustCompile(`Cause = "(\w+)"`).FindAllSubmatch(source, -1)
	for _, match := range declared {
		if cause := string(match[1]); !tested[Cause(cause)] {
			t.Errorf("%s needs a case here", cause)
		}
	}
	if len(declared) != len(tested) {
		t.Errorf("%d causes are declared, and %d are tested", len(declared), len(tested))
	}
}

// withChecksums returns what so many bytes of whole chunks take on a disk.
func withChecksums(bytes int64) int64 { return plus(bytes, bytes/256) }

func TestCapacity(t *testing.T) {
	const gib = 1 << 30
	up := func(used, free int64) DataNode {
		return DataNode{State: "up", Writable: true, Used: used, Free: withChecksums(free)}
	}
	full := DataNode{State: "up", Reason: "full", Used: gib}
	for name, c := range map[string]struct {
		nodes       []DataNode
		replication int
		usable      int64
		fullness    string
	}{
		"even":                     {[]DataNode{up(0, 9*gib), up(0, 9*gib), up(0, 9*gib), up(0, 9*gib)}, 3, 12 * gib, Roomy},
		"one is huge":              {[]DataNode{up(0, 900*gib), up(0, 3*gib), up(0, 5*gib)}, 3, 3 * gib, Roomy},
		"two copies":               {[]DataNode{up(0, 900*gib), up(0, 3*gib), up(0, 5*gib)}, 2, 8 * gib, Roomy},
		"one is down":              {[]DataNode{up(0, gib), up(0, gib), {State: "down", Writable: true, Free: 9 * gib}}, 3, gib, Roomy},
		"one of three is full":     {[]DataNode{up(0, gib), up(0, gib), full}, 3, 0, Full},
		"one of four is full":      {[]DataNode{up(0, gib), up(0, gib), up(0, gib), full}, 3, gib, Roomy},
		"just below the threshold": {[]DataNode{up(84*gib, 16*gib)}, 1, 16 * gib, Roomy},
		"just above":               {[]DataNode{up(86*gib, 14*gib)}, 1, 14 * gib, NearFull},
		"no room for checksums":    {[]DataNode{{State: "up", Writable: true, Free: 4 << 20}}, 1, 0, Full},
		"all are starting":         {[]DataNode{{State: "up", Reason: "reading"}}, 3, 0, Roomy},
		"liars":                    {[]DataNode{up(0, math.MaxInt64), up(0, math.MaxInt64)}, 1, math.MaxInt64, Roomy},
	} {
		if got := CapacityOf(c.nodes, c.replication, nil, noon); got.UsableFree != c.usable || got.Fullness != c.fullness || !got.FullAt.IsZero() {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestPace(t *testing.T) {
	nodes := []DataNode{{State: "up", Writable: true, Free: withChecksums(2400 << 20)}}
	week := func(perHour int64) (usage []Usage) {
		for hour := range int64(168) {
			usage = append(usage, Usage{Time: noon.Add(time.Duration(hour-168) * time.Hour), RawUsed: 1<<40 + hour*perHour})
		}
		return usage
	}
	if c := CapacityOf(nodes, 1, week(10<<20), noon); c.RawPerDay != 240<<20 || !c.FullAt.Equal(noon.Add(10*day)) {
		t.Errorf("growing: %+v", c)
	}
	for _, usage := range [][]Usage{week(-1 << 20), week(0), week(1)[:1], week(1), {{Time: noon}, {Time: noon, RawUsed: 1}}} {
		if c := CapacityOf(nodes, 1, usage, noon); !c.FullAt.IsZero() {
			t.Errorf("it never gets full: %+v", c)
		}
	}
}
