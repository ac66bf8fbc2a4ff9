package health

import (
	"fmt"
	"slices"
	"strings"
)

// usualReplication is how many replicas a file has unless somebody says otherwise.
const usualReplication = 3

// responds tells whether the DataNode's heartbeats arrive.
func (n *DataNode) responds() bool { return n.State != "down" && n.State != "suspect" }

// dataNodes reports the problems of each DataNode, and a cluster that has too few DataNodes in service.
func (e *evaluator) dataNodes() {
	serving := 0
	for i := range e.DataNodes {
		n := &e.DataNodes[i]
		e.dataNode(n)
		e.maintenance(n)
		if n.responds() {
			e.disks(n)
		}
		if n.Service == "in_service" && !n.Healed {
			serving++
		}
	}
	advice := e.moreMachines("Start `dfs datanode` on another machine.")
	switch {
	case serving == 0:
		e.add(NoDataNodes, AtRisk, "", "There is no DataNode in service, so no file can be stored.", advice)
	case e.Servers && len(e.DataNodes) == 1:
		e.add(FewDataNodes, AtRisk, "", "The cluster has one machine, so each file has one replica and is lost with its disk.", advice,
			"Until then, put its data on RAID or ZFS: a large file is spread over all disks, so one dead disk makes most files unreadable.")
	case serving < usualReplication:
		e.add(FewDataNodes, Healthy, "", fmt.Sprintf("The cluster has %s in service, too few for %d replicas.", counted(serving, "DataNode", "DataNodes"), usualReplication), advice)
	}
}

// dataNode adds at most one finding about the state of a DataNode: the first case that applies. Healed means that
// the node is down and all its chunks have their replicas elsewhere.
func (e *evaluator) dataNode(n *DataNode) {
	p := e.ofDataNode(n)
	ifLost := p.either(p.replaceServer(), fmt.Sprintf("If it is permanently lost, remove it with %s.", p.removal()))
	sendsHeartbeats := n.responds() || n.Refused // refused heartbeats arrive, but do not keep the DataNode up
	switch {
	case n.Service == "drained":
		e.add(DataNodeDrained, Healthy, n.ID, fmt.Sprintf("DataNode %s is drained: it holds nothing that is needed.", n.ID),
			fmt.Sprintf("%s %s, or put it back into service with `dfs admin undrain %s`.", p.either("Remove it with", "Shut it down and run"), p.removal(), n.ID))
	case n.Outdated: // the method outdated reports it
	case n.Unreachable != "" && sendsHeartbeats:
		e.add(DataNodeCutOff, AtRisk, n.ID, fmt.Sprintf("DataNode %s sends heartbeats, but cannot be reached: %s.", n.ID, n.Unreachable),
			fmt.Sprintf("Open its port in the firewall, or set its %s that every node can reach; `dfs nodes` shows the result.", p.either("--advertise to a host", "-self to a URL")))
	case n.State == "down" && n.Healed:
		e.add(DataNodeHealed, Healthy, n.ID, fmt.Sprintf("DataNode %s is down, and its chunks are fully re-replicated.", n.ID), p.startAdvice(), ifLost)
	case n.State == "down" && p.server != "":
		e.add(DataNodeDown, Repairing, n.ID, fmt.Sprintf("DataNode %s is down.", n.ID), p.startAdvice(), ifLost)
	case n.State == "down": // a separate daemon can be removed only once its chunks are re-replicated
		e.add(DataNodeDown, Repairing, n.ID, fmt.Sprintf("DataNode %s is down.", n.ID), p.startAdvice())
	case n.Unreported:
		e.add(NotSurveyed, Repairing, n.ID, fmt.Sprintf("The cluster was restored or recovered, and what DataNode %s holds is not confirmed yet.", n.ID),
			fmt.Sprintf("If it runs, ask again in a moment. Otherwise start it on %s: %s.", p.host, p.systemctl("start")))
	case n.State == "suspect":
		e.add(DataNodeSilent, Repairing, n.ID, fmt.Sprintf("DataNode %s is unresponsive. If it does not recover, the cluster re-replicates its chunks.", n.ID), p.startAdvice())
	case n.Service == "draining":
		e.add(DataNodeDraining, Healthy, n.ID, fmt.Sprintf("DataNode %s is being drained, and still holds %s.", n.ID, counted(n.Chunks, "chunk", "chunks")),
			fmt.Sprintf("`dfs admin drain %s` returns when that is done.", n.ID))
	}
}

// maintenance gives notice that repair waits for a DataNode that is in maintenance or restarts.
func (e *evaluator) maintenance(n *DataNode) {
	if n.MaintenanceUntil.IsZero() {
		return
	}
	why := "is in maintenance"
	if n.Restarting {
		why = "has announced a restart"
	}
	// MaintenanceUntil is in the cluster's time, which is TimeAhead seconds ahead of the time of the status.
	secondsLeft := n.MaintenanceUntil.Sub(e.Time).Seconds() - e.TimeAhead
	left := Span(max(0, secondsLeft))
	e.add(Maintenance, Healthy, n.ID, fmt.Sprintf("%s %s, so repair waits for it for %s more, except for chunks with no margin left.", e.ofDataNode(n).name(), why, left),
		fmt.Sprintf("To stop waiting, run `dfs admin server maintenance %s --end`.", n.ID))
}

// diskTroubles lists the values of Disk.Reason that are worth a finding.
var diskTroubles = []struct {
	reason string
	text   string // completes the sentence "The disk ..."
	cause  Cause
	state  State
}{
	{"broken", "has failed or is not mounted", DiskBroken, AtRisk},
	{"silent", "is unresponsive", DiskSilent, AtRisk},
	{"read_only", "is read-only", DiskReadOnly, AtRisk},
	{"inodes", "has no inodes left", DiskInodes, Healthy},
	{"quota", "is over its quota", DiskQuota, Healthy},
	{"full", "is full", DiskFull, Healthy},
}

// Fault says what is wrong with a disk that somebody has to repair, like "is read-only". It is "" for a disk that
// works, even if it has no free space.
func (d Disk) Fault() string {
	for _, trouble := range diskTroubles {
		if trouble.reason == d.Reason && trouble.state == AtRisk {
			return trouble.text
		}
	}
	return ""
}

// diskAdvice returns the advice for the directories of a DataNode that have the same trouble. If the DataNode has
// not said which they are, dirs is empty.
func diskAdvice(p process, n *DataNode, cause Cause, dirs []string) []string {
	on := "On " + p.host + ", "
	switch cause {
	case DiskBroken:
		if p.server == "" || len(dirs) == 0 {
			return []string{on + "check `dmesg`, mount or replace the disk, and run " + p.systemctl("restart") + "."}
		}
		advice := []string{on + "check `dmesg` and the log of the server, and mount the disk. If the server does not take it back by itself, run " + p.systemctl("restart") + "."}
		var commands []string
		for _, dir := range dirs {
			commands = append(commands, "`dfs admin disk remove "+p.server+" "+shellWord(dir)+"`")
		}
		remove := strings.Join(commands, " and ")
		if len(dirs) == len(n.Disks) { // the removal is refused until another disk works
			return append(advice, "If the disk is lost, mount a new one at another path, run `dfs admin disk add "+p.server+" DIRECTORY`, and then "+remove+"; docs/runbooks/disks.md also says how to keep the path.")
		}
		return append(advice, "If the disk is lost, run "+remove+"; docs/runbooks/disks.md also says how to add a new one.")
	case DiskSilent:
		return []string{on + "check `dmesg`. After five minutes its chunks are re-replicated; then replace the disk."}
	case DiskReadOnly:
		advice := []string{on + "check `dmesg`. Run " + p.systemctl("stop") + ", unmount, repair and mount the file system, and run " + p.systemctl("start") + "."}
		someDisksOnly := len(dirs) > 0 && len(dirs) < len(n.Disks)
		if p.server != "" && someDisksOnly {
			advice = append(advice, "Its chunks can still be read. To move them to the other disks first, run `dfs admin disk remove "+p.server+" "+shellWord(dirs[0])+"`.")
		}
		return advice
	case DiskInodes:
		return []string{on + df("-i", dirs...) + " shows the file system, and `du --inodes -x -d 2 MOUNTPOINT` what uses them."}
	case DiskQuota:
		return []string{on + "raise the disk quota of the user that runs " + p.unit() + "; `quota -s -u USER` shows it."}
	}
	// The remaining cause is DiskFull.
	return []string{on + df("-h", dirs...) + " shows whether other programs fill it. New chunks go to the other disks."}
}

// disks reports the disks of a DataNode that have a trouble, are loading or are being drained, as well as an overdue
// scrub and damaged replicas. All directories with the same trouble share one finding.
func (e *evaluator) disks(n *DataNode) {
	p := e.ofDataNode(n)
	for _, trouble := range diskTroubles {
		var dirs []string
		for _, d := range n.Disks {
			if d.Reason == trouble.reason {
				dirs = append(dirs, d.Dir)
			}
		}
		switch {
		case len(dirs) > 0:
			e.add(trouble.cause, trouble.state, n.ID, fmt.Sprintf("On DataNode %s, the disk of %s %s.", n.ID, noBackticks(listed(dirs)), trouble.text), diskAdvice(p, n, trouble.cause, dirs)...)
		case n.Reason == trouble.reason: // the report does not name the disk
			e.add(trouble.cause, trouble.state, n.ID, fmt.Sprintf("On DataNode %s, a disk %s.", n.ID, trouble.text), diskAdvice(p, n, trouble.cause, nil)...)
		}
	}
	e.loading(n)
	e.drainingDisks(n)
	if late := n.Scrub.OverdueSeconds; late > 0 {
		e.add(ScrubOverdue, Healthy, n.ID, fmt.Sprintf("The scrub of DataNode %s is overdue by %s, so damage is found later than planned.", n.ID, Span(float64(late))),
			fmt.Sprintf("Its disks are too large or too busy for the interval. On %s, raise %s, or %s if that is set, and run %s.",
				p.host, p.setting("scrub-interval"), p.either("scrub-rate", "-scrub-rate"), p.systemctl("restart")))
	}
	if n.Quarantined > 0 {
		e.add(ReplicasDamaged, Healthy, n.ID, fmt.Sprintf("DataNode %s has found %s since it started.", n.ID, counted(n.Quarantined, "damaged replica", "damaged replicas")),
			fmt.Sprintf("The cluster replaces them from good replicas. A disk may be failing: check the rest with `dfs admin scrub %s --wait`.", n.ID))
	}
}

// diskless returns the DataNodes that run, and take no chunks because their disks have failed.
func (e *evaluator) diskless() (ids []string) {
	for i := range e.DataNodes {
		n := &e.DataNodes[i]
		if n.responds() && n.Reason == "broken" {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// loading reports a DataNode that is still reading its directories. Until it has finished, the cluster does not
// learn of replicas that are missing there.
func (e *evaluator) loading(n *DataNode) {
	var dirs []string
	leastPercent := 100
	for _, d := range n.Disks {
		if d.Loading {
			dirs = append(dirs, d.Dir)
			leastPercent = min(leastPercent, d.LoadedPercent)
		}
	}
	if len(dirs) > 0 {
		e.add(NotSurveyed, Repairing, n.ID, fmt.Sprintf("DataNode %s is loading %s: %d %% are done. It serves meanwhile, but what it holds is not confirmed yet.", n.ID, noBackticks(listed(dirs)), leastPercent),
			"Ask again in a moment. A large hard disk takes minutes.")
	}
}

// drainingDisks reports each disk of a DataNode that is being drained, and whether its drain is held up.
func (e *evaluator) drainingDisks(n *DataNode) {
	for _, d := range n.Disks {
		switch {
		case !d.Draining: // nothing to report
		case d.Loading || d.Fault() != "": // another finding covers the disk
		case d.DrainProblem != "":
			e.add(DrainStuck, AtRisk, n.ID, fmt.Sprintf("On DataNode %s, the drain of %s is held up: %s.", n.ID, noBackticks(d.Dir), d.DrainProblem),
				"It goes on by itself once the other disks of that server have room. docs/runbooks/disks.md says how to add one, and how to cancel the drain.")
		default:
			e.add(DataNodeDraining, Healthy, n.ID, fmt.Sprintf("On DataNode %s, %s is being drained, and still holds %s.", n.ID, noBackticks(d.Dir), counted(d.Chunks, "chunk", "chunks")),
				"The server removes it when it is empty.")
		}
	}
}

// absent names the DataNodes that are down and hold something that is needed.
func (e *evaluator) absent() (ids []string) {
	for _, n := range e.DataNodes {
		if n.State == "down" && !n.Healed && n.Service != "drained" {
			ids = append(ids, n.ID)
		}
	}
	slices.SortFunc(ids, compareNames)
	return ids
}
