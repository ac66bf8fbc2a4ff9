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

// The thresholds of the findings in this file.
const (
	maxLag       = 10_000    // log entries that a NameNode may be behind if it has no vote or reports no Fitness
	lowMetaFree  = 256 << 20 // bytes: room for the log, and for a snapshot of a modest namespace
	slowFsync    = 0.05      // seconds for the median fsync; an idle hard disk takes 0.01 to 0.03
	stalledFsync = 1.0       // seconds for the longest fsync
	maxOffset    = 1.0       // seconds that a clock may be off
	maxElections = 5         // within ElectionWindow; a power cut takes a few
	oldBackup    = 3         // backup intervals after which the newest backup counts as old
)

const waitForLoad = "Wait: a restart would begin the load again."

// ElectionWindow is the time for which Status.Elections is counted.
const ElectionWindow = 10 * time.Minute

// isVoter tells whether the NameNode has a Raft vote. The leader has one.
func (n *NameNode) isVoter() bool { return n.Role != "nonvoter" }

// voters counts the NameNodes with a vote, and returns those of them that do not respond.
func (e *evaluator) voters() (all int, down []*NameNode) {
	for i := range e.NameNodes {
		if n := &e.NameNodes[i]; n.isVoter() {
			all++
			if !n.Reachable {
				down = append(down, n)
			}
		}
	}
	return all, down
}

// quorum adds the one finding that explains why the status has no leader.
func (e *evaluator) quorum() {
	all, down := e.voters()
	if all == 0 {
		e.add(NoElection, NoQuorum, "", fmt.Sprintf("NameNode %s is not in a Raft group yet.", e.AnsweredBy),
			"If it founds the cluster, start its peers. If it joins one, a server is added by itself, and a separate NameNode with `dfs admin join`.")
		return
	}
	for _, n := range e.NameNodes {
		followsAnother := n.Follows != "" && n.Follows != n.ID
		if n.ID == e.AnsweredBy && followsAnother { // there is a leader, but this follower had to answer for it
			e.add(LeaderMute, AtRisk, n.Follows, fmt.Sprintf("NameNode %s is the leader, but returns no status: it is cut off or overloaded, or has just exited.", n.Follows),
				"Try again in a moment. If this lasts, check that the others reach its URL, and use `dfs admin members`, `dfs nodes` and `dfs fsck`.")
			return
		}
	}
	if e.outdatedPreventMajority() {
		e.add(NoElection, NoQuorum, "", fmt.Sprintf("NameNode %s has no leader: too few of the others run a version that it works with.", e.AnsweredBy),
			fmt.Sprintf("Either stop all daemons and start them with the new version, or install the old version on %s again.", e.AnsweredBy))
		return
	}
	loading := 0
	progress := ""
	for _, n := range e.NameNodes {
		if n.Loading && n.isVoter() {
			loading++
			progress += fmt.Sprintf(" NameNode %s is starting: %s.", n.ID, n.Problem)
		}
	}
	running, majority := all-len(down), all/2+1
	if running >= majority && running-loading < majority { // a majority runs, but too many still load
		e.add(NoElection, NoQuorum, "", "There is no leader yet. Nothing can be changed."+progress, waitForLoad)
		return
	}
	if running >= majority {
		var addresses []string
		for _, n := range e.NameNodes {
			addresses = append(addresses, n.RaftAddr)
		}
		e.add(NoElection, NoQuorum, "", fmt.Sprintf("There is no leader, although %d of %d NameNodes respond. Nothing can be changed.", running, all),
			fmt.Sprintf("An election takes a few seconds. If this lasts, check that they can reach each other at %s; `dfs admin members` shows the view of each.", listed(addresses)))
		return
	}
	e.majorityDown(all, down)
}

// majorityDown reports that there is no leader because too many of all voters are down.
func (e *evaluator) majorityDown(all int, down []*NameNode) {
	var ids, advice []string
	networkFaults := "" // a sentence for each voter that a known fault of the network cuts off
	for _, n := range down {
		p := e.ofNameNode(n)
		ids = append(ids, n.ID)
		advice = append(advice, p.startAdvice())
		if p.silence.what != "" {
			networkFaults += " " + n.ID + " " + p.silence.what
		}
	}
	if networkFaults == "" { // with a network fault the voters may all run, and a recovery would fork the cluster
		advice = append(advice, e.recovery())
	}
	e.add(MajorityDown, NoQuorum, "", fmt.Sprintf("There is no leader: %s cannot be reached, which leaves %d of %d. Nothing can be changed.%s", listed(ids), all-len(down), all, networkFaults), advice...)
}

// recovery returns the advice to recover the cluster from the NameNode that has produced this status.
func (e *evaluator) recovery() string {
	survivor := &NameNode{ID: e.AnsweredBy}
	if i := slices.IndexFunc(e.NameNodes, func(n NameNode) bool { return n.ID == e.AnsweredBy }); i >= 0 {
		survivor = &e.NameNodes[i]
	}
	p := e.ofNameNode(survivor)
	return fmt.Sprintf("Only if their disks are permanently lost, continue from %s, as docs/runbooks/recovery.md describes. On %s, run %s, `%s` and %s.",
		survivor.ID, p.host, p.systemctl("stop"), e.recoverCommand(survivor), p.systemctl("start"))
}

// recoverCommand returns the command that makes a NameNode the only member of the Raft group.
func (e *evaluator) recoverCommand(n *NameNode) string {
	if e.ofNameNode(n).server != "" {
		serverDir := path.Dir(cmp.Or(n.MetaDir, "/var/lib/dfs/meta"))
		return "runuser -u dfs -- dfs namenode recover -dir " + shellWord(serverDir)
	}
	return fmt.Sprintf("dfs namenode recover -id %s -meta-dir %s", n.ID, shellWord(cmp.Or(n.MetaDir, "DIR")))
}

// spareVotes is how many more voters may fail.
func (e *evaluator) spareVotes() int {
	voters, fitVoters := 0, 0
	for i := range e.NameNodes {
		if n := &e.NameNodes[i]; n.isVoter() {
			voters++
			if e.isFit(n) {
				fitVoters++
			}
		}
	}
	return fitVoters - (voters/2 + 1) // those beyond a majority; may be negative
}

// voteMargin says in a sentence how many more voters may fail.
func (e *evaluator) voteMargin() string {
	if spare := e.spareVotes(); spare > 0 {
		return fmt.Sprintf("%d more may fail.", spare)
	}
	return "No more may fail."
}

// failedNameNode reports a server that runs without the NameNode that it should have.
func (e *evaluator) failedNameNode(s *ServerStatus) {
	p, subject := e.ofDataNode(s.DataNode), s.Name
	if s.NameNode != nil {
		subject = s.NameNode.ID
	}
	e.add(NameNodeDown, AtRisk, subject, fmt.Sprintf("Server %s runs without its NameNode: %s.", s.Name, noBackticks(s.Report.NameNodeProblem)),
		fmt.Sprintf("Its chunks and gateways keep serving, and it retries by itself. If this lasts, see %s on %s, and docs/runbooks/recovery.md.", p.log(), p.host))
}

// nameNodes reports the problems of each NameNode, and those of the Raft group as a whole.
func (e *evaluator) nameNodes() {
	explained := make(map[*NameNode]bool) // those that failedNameNode has reported
	for i := range e.servers {
		s := &e.servers[i]
		reportsFailure := s.Report.NameNodeProblem != "" && s.DataNode.responds()
		if reportsFailure && !s.nameNodeRunsOrConflicts() {
			e.failedNameNode(s)
			explained[s.NameNode] = true
		}
	}
	for i := range e.NameNodes {
		if n := &e.NameNodes[i]; !explained[n] {
			e.nameNode(n)
		}
	}
	e.votes()
	e.unresolvedNames()
	if e.Elections > maxElections {
		e.add(LeaderUnstable, Healthy, "", fmt.Sprintf("The leader has changed %d times in the last ten minutes, without a handover.", e.Elections),
			"`dfs admin events` shows when. Look for a busy disk under a meta-dir, or for a network that loses packets.")
	}
}

// nameNode adds at most one finding about the state of a NameNode. If it responds, findings about its disk and its
// snapshots may follow.
func (e *evaluator) nameNode(n *NameNode) {
	p := e.ofNameNode(n)
	switch {
	case n.Conflict: // rolledBack reports it; the advice below would destroy the changes that only it has
		return
	case n.Outdated: // the method outdated reports it
		return
	case p.silence.what != "": // it does not respond, and the network is known to be why
		e.add(NameNodeDown, AtRisk, n.ID, fmt.Sprintf("NameNode %s %s %s", n.ID, p.silence.what, e.voteMargin()), p.startAdvice())
		return
	case !n.Reachable:
		e.add(NameNodeDown, AtRisk, n.ID, fmt.Sprintf("NameNode %s does not respond. %s", n.ID, e.voteMargin()), p.startAdvice(),
			p.either(p.replaceServer(),
				fmt.Sprintf("If its meta-dir is lost, remove it with %s, start it empty with -join, and add it with `dfs admin join %s %s %s`.", p.removal(), n.ID, n.RaftAddr, n.URL)))
		return
	case n.Loading:
		e.add(NameNodeBehind, Repairing, n.ID, fmt.Sprintf("NameNode %s is starting: %s. %s", n.ID, n.Problem, e.voteMargin()), waitForLoad)
	case n.Problem != "":
		e.add(NameNodeStalled, AtRisk, n.ID, fmt.Sprintf("NameNode %s is stalled: %s.", n.ID, n.Problem),
			fmt.Sprintf("It exits if this lasts. On %s, check its disk and %s.", p.host, p.log()))
	case n.Term == 0: // it has seen no election yet
	case n.Follows != e.Leader:
		e.add(NameNodeCutOff, AtRisk, n.ID, fmt.Sprintf("NameNode %s is running, but gets no heartbeats from the leader %s.", n.ID, e.Leader),
			fmt.Sprintf("Check that the other NameNodes can reach it at %s; `dfs admin members` shows the view of each.", n.RaftAddr))
	case e.takesNoConnections(n):
		e.add(NameNodeCutOff, AtRisk, n.ID, fmt.Sprintf("NameNode %s is running, but no other NameNode can connect to it. %s", n.ID, e.voteMargin()),
			fmt.Sprintf("On %s, check that the firewall admits connections to %s, and that the MTU is that of the network.", p.host, n.RaftAddr))
	default:
		e.fitness(n)
	}
	e.metaDir(p, n)
}

// metaDir reports that the disk of a NameNode is full or slow, and that its Raft snapshot is overdue.
func (e *evaluator) metaDir(p process, n *NameNode) {
	free := p.freeMetaDir(n)
	switch {
	case n.MetaFull:
		e.add(MetaDirFull, AtRisk, n.ID, fmt.Sprintf("The disk of NameNode %s is full, so it cannot be the leader.", n.ID), free)
	case n.MetaFree > 0 && n.MetaFree < lowMetaFree:
		e.add(MetaDirLow, Healthy, n.ID, fmt.Sprintf("The disk of NameNode %s has only %s left.", n.ID, Size(n.MetaFree)), free)
	}
	slow := fmt.Sprintf("On %s, `iostat -x 1 2` shows whether the disk is busy or throttled. Give the meta-dir a disk of its own, preferably an SSD.", p.host)
	switch {
	case n.FsyncMedian >= slowFsync:
		e.add(MetaDirSlow, Healthy, n.ID, fmt.Sprintf("An fsync on NameNode %s takes %.0f ms, which slows changes and elections.", n.ID, 1000*n.FsyncMedian), slow)
	case n.FsyncLongest >= stalledFsync:
		e.add(MetaDirSlow, Healthy, n.ID, fmt.Sprintf("An fsync on NameNode %s stalled for %.1f s in the last five minutes.", n.ID, n.FsyncLongest), slow)
	}
	if n.SnapshotOverdue {
		e.add(SnapshotOverdue, AtRisk, n.ID, fmt.Sprintf("NameNode %s has taken no snapshot for %d log entries, so its log grows.", n.ID, n.Unsaved),
			"`dfs admin snapshot` tries one now, and says why it fails.")
	}
}

// backups reports namespace backups that fail or are old, and a cluster in which no NameNode takes any.
func (e *evaluator) backups() {
	anyTakesBackups := false
	for i := range e.NameNodes {
		n := &e.NameNodes[i]
		b := n.Backup
		if b.Interval > 0 || n.Term == 0 { // term 0: the NameNode has not reported, and may well take backups
			anyTakesBackups = true
		}
		p := e.ofNameNode(n)
		byHand := fmt.Sprintf("On %s, repair the place of the backups, or choose another with %s. Until then, take backups with `dfs admin backup FILE`.", p.host, p.setting("backup-dir"))
		age := e.Time.Sub(b.At).Seconds() + n.ClockOffset // b.At is by the NameNode's own clock
		maxAge := max(oldBackup*b.Interval, time.Minute.Seconds())
		hasScheduledBackup := b.Interval > 0 && !b.At.IsZero()
		switch {
		case b.Failure != "":
			e.add(BackupFailing, AtRisk, n.ID, fmt.Sprintf("The backups of NameNode %s fail: %s.", n.ID, b.Failure), byHand)
		case hasScheduledBackup && age > maxAge:
			e.add(BackupOld, AtRisk, n.ID, fmt.Sprintf("The newest backup of NameNode %s is %s old.", n.ID, Span(age)), byHand)
		}
	}
	if !anyTakesBackups {
		e.add(NoBackups, Healthy, "", "No NameNode keeps backups of the namespace.",
			e.either("Set backup-dir under namenode in the config.yaml of each server, preferably to another machine's disk, with no backup-interval of 0. Then run `systemctl restart dfs` on one at a time.",
				"Give the NameNodes a -backup-dir on another machine."),
			"If backup-interval is 0 for the whole cluster, run `dfs admin config unset backup-interval`.",
			"Or run `dfs admin backup FILE` from cron, at least daily; this notice then stays.")
	}
}

// clocks reports the machines whose clock is off. It takes the median of all clocks for the right time, because the
// leader's clock may be the wrong one.
func (e *evaluator) clocks() {
	type clock struct {
		kind, id, url string
		offset        float64
	}
	var clocks []clock
	var offsets []float64
	for _, n := range e.NameNodes {
		if n.Reachable {
			clocks = append(clocks, clock{"NameNode", n.ID, n.URL, n.ClockOffset})
			offsets = append(offsets, n.ClockOffset)
		}
	}
	for _, n := range e.DataNodes {
		// A server has one clock, which may be listed already for its NameNode.
		alreadyListed := slices.ContainsFunc(clocks, func(c clock) bool { return c.id == n.ID })
		measured := n.responds() && n.Version != "" // without a version, the leader has not dialled it yet
		if measured && !alreadyListed {
			clocks = append(clocks, clock{"DataNode", n.ID, n.URL, n.ClockOffset})
			offsets = append(offsets, n.ClockOffset)
		}
	}
	if len(offsets) == 0 {
		return
	}
	slices.Sort(offsets)
	// An even number of clocks has two middle values. Take the one that is closer to the time of the status.
	median := offsets[len(offsets)/2]
	if lower := offsets[(len(offsets)-1)/2]; math.Abs(lower) < math.Abs(median) {
		median = lower
	}
	for _, c := range clocks {
		if off := c.offset - median; math.Abs(off) > maxOffset {
			way := "ahead of"
			if off < 0 {
				way = "behind"
			}
			e.add(ClockWrong, AtRisk, c.id, fmt.Sprintf("The clock of %s %s is %s %s the others.", c.kind, c.id, Span(math.Abs(off)), way),
				fmt.Sprintf("On %s, enable time synchronization: `timedatectl set-ntp true`.", hostOf(c.id, c.url)))
		}
	}
}

func (e *evaluator) rotation() {
	if e.Rotating && e.Servers {
		e.add(RotationOpen, Healthy, "", "A rotation of the secret is not finished: the old secret still works, and no server can join.",
			"Unless it is still running, finish it with `dfs admin secret rotate`.")
	}
}

// versions gives notice of an unfinished upgrade: the daemons differ in version, or the upgrade is not finalized.
func (e *evaluator) versions() {
	versions := make(map[string]bool)
	supportedLevel := uint64(math.MaxUint64) // the highest feature level that all NameNodes support
	for _, n := range e.NameNodes {
		versions[n.Version] = true
		supportedLevel = min(supportedLevel, n.Level)
	}
	for _, n := range e.DataNodes {
		if n.responds() {
			versions[n.Version] = true
		}
	}
	delete(versions, "")
	switch {
	case len(versions) > 1:
		e.add(MixedVersions, Healthy, "", fmt.Sprintf("The daemons run different versions: %s.", listed(slices.Sorted(maps.Keys(versions)))),
			"`dfs admin upgrade status` shows which still need the upgrade.")
	case len(e.NameNodes) > 0 && supportedLevel > e.Level:
		e.add(UpgradeOpen, Healthy, "", fmt.Sprintf("The cluster is at feature level %d, and its NameNodes support level %d.", e.Level, supportedLevel),
			"When you trust the new version, run `dfs admin upgrade finalize`. You cannot downgrade after that.")
	}
}
