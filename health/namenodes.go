package health

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"time"
)

const (
	maxLag       = 10_000    // log entries that a NameNode may be behind if it reports no Fitness
	lowMetaFree  = 256 << 20 // bytes: room for the log, and for a snapshot of a modest namespace
	slowFsync    = 0.05      // seconds, typically; an idle hard disk takes 0.01 to 0.03
	stalledFsync = 1.0       // seconds, once
	maxOffset    = 1.0       // seconds that a clock may be off
	maxElections = 5         // within ElectionWindow; a power cut takes a few
	oldBackup    = 3         // intervals
)

const waitForLoad = "Wait: a restart would begin the load again."

// ElectionWindow is the time for which Status.Elections is counted.
const ElectionWindow = 10 * time.Minute

// voters counts the NameNodes with a vote, and returns those of them that do not respond.
func (j *evaluator) voters() (all int, down []*NameNode) {
	for i := range j.NameNodes {
		if n := &j.NameNodes[i]; n.Role != "nonvoter" {
			all++
			if !n.Reachable {
				down = append(down, n)
			}
		}
	}
	return all, down
}

// quorum adds the one finding that explains why the status has no leader.
func (j *evaluator) quorum() {
	all, down := j.voters()
	if all == 0 {
		j.add(NoElection, NoQuorum, "", fmt.Sprintf("NameNode %s is not in a Raft group yet.", j.AnsweredBy),
			"If it founds the cluster, start its peers. If it joins one, a server is added by itself, and a separate NameNode with `dfs admin join`.")
		return
	}
	for _, n := range j.NameNodes {
		if n.ID == j.AnsweredBy && n.Follows != "" && n.Follows != n.ID {
			j.add(LeaderMute, AtRisk, n.Follows, fmt.Sprintf("NameNode %s is the leader, but returns no status: it is cut off or overloaded, or has just exited.", n.Follows),
				"Try again in a moment. If this lasts, check that the others reach its URL, and use `dfs admin members`, `dfs nodes` and `dfs fsck`.")
			return
		}
	}
	if j.lacksCurrentMajority() {
		j.add(NoElection, NoQuorum, "", fmt.Sprintf("NameNode %s has no leader: too few of the others run a version that it works with.", j.AnsweredBy),
			fmt.Sprintf("Either stop all daemons and start them with the new version, or install the old version on %s again.", j.AnsweredBy))
		return
	}
	loading, progress := 0, ""
	for _, n := range j.NameNodes {
		if n.Loading && n.Role != "nonvoter" {
			loading++
			progress += fmt.Sprintf(" NameNode %s is starting: %s.", n.ID, n.Problem)
		}
	}
	if running := all - len(down); running > all/2 && running-loading <= all/2 { // a majority runs, but too many still load
		j.add(NoElection, NoQuorum, "", "There is no leader yet. Nothing can be changed."+progress, waitForLoad)
		return
	}
	if all-len(down) > all/2 {
		var addresses []string
		for _, n := range j.NameNodes {
			addresses = append(addresses, n.RaftAddr)
		}
		j.add(NoElection, NoQuorum, "", fmt.Sprintf("There is no leader, although %d of %d NameNodes respond. Nothing can be changed.", all-len(down), all),
			fmt.Sprintf("An election takes a few seconds. If this lasts, check that they can reach each other at %s; `dfs admin members` shows the view of each.", listed(addresses)))
		return
	}
	var ids, advice []string
	known := ""
	for _, n := range down {
		p := j.ofNameNode(n)
		ids = append(ids, n.ID)
		advice = append(advice, p.start())
		if p.silence.what != "" {
			known += " " + n.ID + " " + p.silence.what
		}
	}
	if known == "" { // with a known network fault they may all run, and a recovery would fork the cluster
		advice = append(advice, j.recovery())
	}
	j.add(MajorityDown, NoQuorum, "", fmt.Sprintf("There is no leader: %s cannot be reached, which leaves %d of %d. Nothing can be changed.%s", listed(ids), all-len(down), all, known), advice...)
}

// recovery returns the advice to recover the cluster from the NameNode that has produced this status.
func (j *evaluator) recovery() string {
	survivor := &NameNode{ID: j.AnsweredBy}
	if i := slices.IndexFunc(j.NameNodes, func(n NameNode) bool { return n.ID == j.AnsweredBy }); i >= 0 {
		survivor = &j.NameNodes[i]
	}
	p := j.ofNameNode(survivor)
	return fmt.Sprintf("Only if their disks are permanently lost, continue from %s, as docs/runbooks/recovery.md describes. On %s, run %s, `%s` and %s.",
		survivor.ID, p.host, p.systemctl("stop"), j.recoverCommand(survivor), p.systemctl("start"))
}

func (j *evaluator) recoverCommand(n *NameNode) string {
	if j.ofNameNode(n).server != "" {
		return "runuser -u dfs -- dfs namenode recover -dir " + shellWord(path.Dir(cmp.Or(n.MetaDir, "/var/lib/dfs/meta")))
	}
	return fmt.Sprintf("dfs namenode recover -id %s -meta-dir %s", n.ID, shellWord(cmp.Or(n.MetaDir, "DIR")))
}

// spareVotes is how many more voters may fail.
func (j *evaluator) spareVotes() int {
	voters, fitVoters := 0, 0
	for i := range j.NameNodes {
		if n := &j.NameNodes[i]; n.Role != "nonvoter" {
			voters++
			if j.isEligible(n) {
				fitVoters++
			}
		}
	}
	return fitVoters - (voters/2 + 1) // those beyond a majority; may be negative
}

// voteMargin says in a sentence how many more voters may fail.
func (j *evaluator) voteMargin() string {
	if spare := j.spareVotes(); spare > 0 {
		return fmt.Sprintf("%d more may fail.", spare)
	}
	return "No more may fail."
}

// failedNameNode reports a server that runs without the NameNode that it should have.
func (j *evaluator) failedNameNode(s *ServerStatus) {
	p, subject := j.ofDataNode(s.DataNode), s.Name
	if s.NameNode != nil {
		subject = s.NameNode.ID
	}
	j.add(NameNodeDown, AtRisk, subject, fmt.Sprintf("Server %s runs without its NameNode: %s.", s.Name, quoted(s.Report.NameNodeProblem)),
		fmt.Sprintf("Its chunks and gateways keep serving, and it retries by itself. If this lasts, see %s on %s, and docs/runbooks/recovery.md.", p.log(), p.host))
}

func (j *evaluator) nameNodes() {
	explained := make(map[*NameNode]bool) // those that failedNameNode has reported
	for i := range j.servers {
		s := &j.servers[i]
		isMemberAndRuns := s.NameNode != nil && (s.NameNode.Reachable || s.NameNode.Conflict)
		if s.Report.NameNodeProblem != "" && s.DataNode.responds() && !isMemberAndRuns {
			j.failedNameNode(s)
			explained[s.NameNode] = true
		}
	}
	for i := range j.NameNodes {
		if n := &j.NameNodes[i]; !explained[n] {
			j.nameNode(n)
		}
	}
	j.votes()
	j.unresolvedNames()
	if j.Elections > maxElections {
		j.add(LeaderUnstable, Healthy, "", fmt.Sprintf("The leader has changed %d times in the last ten minutes, without a handover.", j.Elections),
			"`dfs admin events` shows when. Look for a busy disk under a meta-dir, or for a network that loses packets.")
	}
}

// nameNode adds at most one finding about the state of a NameNode. If it responds, findings about its disk and its
// snapshots may follow.
func (j *evaluator) nameNode(n *NameNode) {
	p := j.ofNameNode(n)
	host := p.host
	switch {
	case n.Conflict: // the advice for one that is down or cut off would destroy what it has
		return
	case n.Outdated: // it has a finding of its own
		return
	case p.silence.what != "": // it does not respond, and the network is known to be why
		j.add(NameNodeDown, AtRisk, n.ID, fmt.Sprintf("NameNode %s %s %s", n.ID, p.silence.what, j.voteMargin()), p.start())
		return
	case !n.Reachable:
		j.add(NameNodeDown, AtRisk, n.ID, fmt.Sprintf("NameNode %s does not respond. %s", n.ID, j.voteMargin()), p.start(),
			p.either(p.replaceServer(),
				fmt.Sprintf("If its meta-dir is lost, remove it with %s, start it empty with -join, and add it with `dfs admin join %s %s %s`.", p.removal(), n.ID, n.RaftAddr, n.URL)))
		return
	case n.Loading:
		j.add(NameNodeBehind, Repairing, n.ID, fmt.Sprintf("NameNode %s is starting: %s. %s", n.ID, n.Problem, j.voteMargin()), waitForLoad)
	case n.Problem != "":
		j.add(NameNodeStalled, AtRisk, n.ID, fmt.Sprintf("NameNode %s is stalled: %s.", n.ID, n.Problem),
			fmt.Sprintf("It exits if this lasts. On %s, check its disk and %s.", host, p.log()))
	case n.Term == 0: // it has seen no election yet
	case n.Follows != j.Leader:
		j.add(NameNodeCutOff, AtRisk, n.ID, fmt.Sprintf("NameNode %s is running, but gets no heartbeats from the leader %s.", n.ID, j.Leader),
			fmt.Sprintf("Check that the other NameNodes can reach it at %s; `dfs admin members` shows the view of each.", n.RaftAddr))
	case j.takesNoConnections(n):
		j.add(NameNodeCutOff, AtRisk, n.ID, fmt.Sprintf("NameNode %s is running, but no other NameNode can connect to it. %s", n.ID, j.voteMargin()),
			fmt.Sprintf("On %s, check that the firewall admits connections to %s, and that the MTU is that of the network.", host, n.RaftAddr))
	default:
		j.ineligible(n)
	}
	free := p.freeMetaDir(n)
	switch {
	case n.MetaFull:
		j.add(MetaDirFull, AtRisk, n.ID, fmt.Sprintf("The disk of NameNode %s is full, so it cannot be the leader.", n.ID), free)
	case n.MetaFree > 0 && n.MetaFree < lowMetaFree:
		j.add(MetaDirLow, Healthy, n.ID, fmt.Sprintf("The disk of NameNode %s has only %s left.", n.ID, Size(n.MetaFree)), free)
	}
	slow := fmt.Sprintf("On %s, `iostat -x 1 2` shows whether the disk is busy or throttled. Give the meta-dir a disk of its own, preferably an SSD.", host)
	switch {
	case n.FsyncMedian >= slowFsync:
		j.add(MetaDirSlow, Healthy, n.ID, fmt.Sprintf("An fsync on NameNode %s takes %.0f ms, which slows changes and elections.", n.ID, 1000*n.FsyncMedian), slow)
	case n.FsyncLongest >= stalledFsync:
		j.add(MetaDirSlow, Healthy, n.ID, fmt.Sprintf("An fsync on NameNode %s stalled for %.1f s in the last five minutes.", n.ID, n.FsyncLongest), slow)
	}
	if n.SnapshotOverdue {
		j.add(SnapshotOverdue, AtRisk, n.ID, fmt.Sprintf("NameNode %s has taken no snapshot for %d log entries, so its log grows.", n.ID, n.Unsaved),
			"`dfs admin snapshot` tries one now, and says why it fails.")
	}
}

func (j *evaluator) backups() {
	kept := false
	for i := range j.NameNodes {
		n := &j.NameNodes[i]
		b := n.Backup
		kept = kept || b.Interval > 0 || n.Term == 0 // a NameNode that has not reported may well keep backups
		p := j.ofNameNode(n)
		byHand := fmt.Sprintf("On %s, repair the place of the backups, or choose another with %s. Until then, take backups with `dfs admin backup FILE`.", p.host, p.setting("backup-dir"))
		switch age := j.Time.Sub(b.At).Seconds() + n.ClockOffset; {
		case b.Failure != "":
			j.add(BackupFailing, AtRisk, n.ID, fmt.Sprintf("The backups of NameNode %s fail: %s.", n.ID, b.Failure), byHand)
		case b.Interval > 0 && !b.At.IsZero() && age > max(oldBackup*b.Interval, time.Minute.Seconds()):
			j.add(BackupOld, AtRisk, n.ID, fmt.Sprintf("The newest backup of NameNode %s is %s old.", n.ID, Span(age)), byHand)
		}
	}
	if !kept {
		j.add(NoBackups, Healthy, "", "No NameNode keeps backups of the namespace.",
			j.either("Set backup-dir under namenode in the config.yaml of each server, preferably to another machine's disk, with no backup-interval of 0. Then run `systemctl restart dfs` on one at a time.",
				"Give the NameNodes a -backup-dir on another machine."),
			"If backup-interval is 0 for the whole cluster, run `dfs admin config unset backup-interval`.",
			"Or run `dfs admin backup FILE` from cron, at least daily; this notice then stays.")
	}
}

// clocks reports the machines whose clock is off. It takes the median of all clocks for the right time, because the
// leader's clock may be the wrong one.
func (j *evaluator) clocks() {
	type clock struct {
		kind, id, url string
		offset        float64
	}
	var clocks []clock
	var offsets []float64
	for _, n := range j.NameNodes {
		if n.Reachable {
			clocks, offsets = append(clocks, clock{"NameNode", n.ID, n.URL, n.ClockOffset}), append(offsets, n.ClockOffset)
		}
	}
	for _, n := range j.DataNodes {
		sameServer := slices.ContainsFunc(clocks, func(c clock) bool { return c.id == n.ID })
		if n.responds() && n.Version != "" && !sameServer { // without a version, the leader has not dialled it yet
			clocks, offsets = append(clocks, clock{"DataNode", n.ID, n.URL, n.ClockOffset}), append(offsets, n.ClockOffset)
		}
	}
	if len(offsets) == 0 {
		return
	}
	slices.Sort(offsets)
	median := offsets[len(offsets)/2]
	if lower := offsets[(len(offsets)-1)/2]; math.Abs(lower) < math.Abs(median) { // the time of the status breaks a tie
		median = lower
	}
	for _, c := range clocks {
		if off := c.offset - median; math.Abs(off) > maxOffset {
			way := "ahead of"
			if off < 0 {
				way = "behind"
			}
			j.add(ClockWrong, AtRisk, c.id, fmt.Sprintf("The clock of %s %s is %s %s the others.", c.kind, c.id, Span(math.Abs(off)), way),
				fmt.Sprintf("On %s, enable time synchronization: `timedatectl set-ntp true`.", hostOf(c.id, c.url)))
		}
	}
}

func (j *evaluator) rotation() {
	if j.Rotating && j.Servers {
		j.add(RotationOpen, Healthy, "", "A rotation of the secret is not finished: the old secret still works, and no server can join.",
			"Unless it is still running, finish it with `dfs admin secret rotate`.")
	}
}

func (j *evaluator) versions() {
	versions := make(map[string]bool)
	level := uint64(math.MaxUint64)
	for _, n := range j.NameNodes {
		versions[n.Version], level = true, min(level, n.Level)
	}
	for _, n := range j.DataNodes {
		if n.responds() {
			versions[n.Version] = true
		}
	}
	delete(versions, "")
	switch {
	case len(versions) > 1:
		j.add(MixedVersions, Healthy, "", fmt.Sprintf("The daemons run different versions: %s.", listed(slices.Sorted(maps.Keys(versions)))),
			"`dfs admin upgrade status` shows which still need the upgrade.")
	case len(j.NameNodes) > 0 && level > j.Level:
		j.add(UpgradeOpen, Healthy, "", fmt.Sprintf("The cluster is at feature level %d, and its NameNodes support level %d.", j.Level, level),
			"When you trust the new version, run `dfs admin upgrade finalize`. You cannot downgrade after that.")
	}
}
