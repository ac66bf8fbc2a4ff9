package health

import (
	"fmt"
	"slices"
)

// usualReplication is how many replicas a file has unless somebody says otherwise.
const usualReplication = 3

// answers tells whether its heartbeats arrive.
func (n *DataNode) answers() bool { return n.State != "down" && n.State != "suspect" }

func (j *judge) dataNodes() {
	serving := 0
	for i := range j.DataNodes {
		n := &j.DataNodes[i]
		j.dataNode(n)
		if n.answers() {
			j.disks(n)
		}
		if n.Service == "in_service" && !n.Healed {
			serving++
		}
	}
	another := j.either(addMachine, "Start a DataNode on another machine: `systemctl start dfs-datanode`.")
	switch {
	case serving == 0:
		j.add(NoDataNodes, AtRisk, "", "There is no DataNode in service, so no file can be stored.", another)
	case j.Servers && len(j.DataNodes) == 1:
		j.add(FewDataNodes, AtRisk, "", "The cluster has one machine, so each file has one replica and is lost with its disk.", another)
	case serving < usualReplication:
		j.add(FewDataNodes, Healthy, "", fmt.Sprintf("The cluster has %s in service, too few for %d replicas.", counted(serving, "DataNode", "DataNodes"), usualReplication), another)
	}
}

func (j *judge) dataNode(n *DataNode) {
	start := fmt.Sprintf("On %s, find the cause with `journalctl -u dfs-datanode -n 20`, and start it with `systemctl start dfs-datanode`.", hostOf(n.ID, n.URL))
	forget := fmt.Sprintf("If it is permanently lost, remove it with `dfs admin forget %s`.", n.ID)
	switch {
	case n.Service == "drained":
		j.add(DataNodeDrained, Healthy, n.ID, fmt.Sprintf("DataNode %s is drained: it holds nothing that is needed.", n.ID),
			fmt.Sprintf("Shut it down and run `dfs admin forget %s`, or put it back into service with `dfs admin undrain %s`.", n.ID, n.ID))
	case n.Unreachable != "" && (n.answers() || n.Refused):
		j.add(DataNodeCutOff, AtRisk, n.ID, fmt.Sprintf("DataNode %s sends heartbeats, but cannot be reached: %s.", n.ID, n.Unreachable),
			"Open its port in the firewall, or set its -self to a URL that every node can reach; `dfs nodes` shows the result.")
	case n.State == "down" && n.Healed:
		j.add(DataNodeHealed, Healthy, n.ID, fmt.Sprintf("DataNode %s is down, and its chunks are fully re-replicated.", n.ID), start, forget)
	case n.State == "down":
		j.add(DataNodeDown, Repairing, n.ID, fmt.Sprintf("DataNode %s is down.", n.ID), start)
	case n.Unreported:
		j.add(NotSurveyed, Repairing, n.ID, fmt.Sprintf("The cluster was restored or recovered, and what DataNode %s holds is not confirmed yet.", n.ID),
			fmt.Sprintf("If it runs, ask again in a moment. Otherwise start it on %s: `systemctl start dfs-datanode`.", hostOf(n.ID, n.URL)))
	case n.State == "suspect":
		j.add(DataNodeSilent, Repairing, n.ID, fmt.Sprintf("DataNode %s is unresponsive. If it does not recover, the cluster re-replicates its chunks.", n.ID), start)
	case n.Service == "draining":
		j.add(DataNodeDraining, Healthy, n.ID, fmt.Sprintf("DataNode %s is being drained, and still holds %s.", n.ID, counted(n.Chunks, "chunk", "chunks")),
			fmt.Sprintf("`dfs admin drain %s` returns when it can be shut down.", n.ID))
	}
}

// disks makes one finding of all directories of a node that have the same trouble.
func (j *judge) disks(n *DataNode) {
	host := hostOf(n.ID, n.URL)
	for _, trouble := range []struct {
		reason, is string
		cause      Cause
		state      State
		advice     string
	}{
		{"broken", "has failed or is not mounted", DiskBroken, AtRisk, "On %s, check `dmesg`, mount or replace the disk, and run `systemctl restart dfs-datanode`."},
		{"silent", "is unresponsive", DiskSilent, AtRisk, "On %s, check `dmesg`. After five minutes its chunks are re-replicated; then replace the disk."},
		{"read_only", "is read-only", DiskReadOnly, AtRisk, "On %s, check `dmesg`, repair the file system, and remount it read-write: `mount -o remount,rw MOUNTPOINT`."},
		{"inodes", "has no inodes left", DiskInodes, Healthy, "On %s, find what uses them with `df -i` and `du --inodes`."},
		{"quota", "is over its quota", DiskQuota, Healthy, "On %s, raise the quota of the user that runs the DataNode; `quota -s` shows it."},
		{"full", "is full", DiskFull, Healthy, "On %s, `df -h` shows whether other programs fill it. New chunks go to the other disks."},
	} {
		var dirs []string
		for _, d := range n.Disks {
			if d.Reason == trouble.reason {
				dirs = append(dirs, d.Dir)
			}
		}
		switch {
		case len(dirs) > 0:
			j.add(trouble.cause, trouble.state, n.ID, fmt.Sprintf("On DataNode %s, the disk of %s %s.", n.ID, listed(dirs), trouble.is), fmt.Sprintf(trouble.advice, host))
		case n.Reason == trouble.reason: // an earlier version does not name its disks
			j.add(trouble.cause, trouble.state, n.ID, fmt.Sprintf("On DataNode %s, a disk %s.", n.ID, trouble.is), fmt.Sprintf(trouble.advice, host))
		}
	}
	if late := n.Scrub.OverdueSeconds; late > 0 {
		j.add(ScrubOverdue, Healthy, n.ID, fmt.Sprintf("The scrub of DataNode %s is overdue by %s, so damage is found later than planned.", n.ID, Span(float64(late))),
			"Its disks are too large or too busy for the interval: raise its -scrub-interval, or its -scrub-rate if that is set.")
	}
	if n.Quarantined > 0 {
		j.add(ReplicasDamaged, Healthy, n.ID, fmt.Sprintf("DataNode %s has found %s since it started.", n.ID, counted(n.Quarantined, "damaged replica", "damaged replicas")),
			fmt.Sprintf("The cluster replaces them from good replicas. A disk may be failing: check the rest with `dfs admin scrub %s --wait`.", n.ID))
	}
}

// absent names the DataNodes that are down and hold something that is needed.
func (j *judge) absent() (ids []string) {
	for _, n := range j.DataNodes {
		if n.State == "down" && !n.Healed && n.Service != "drained" {
			ids = append(ids, n.ID)
		}
	}
	slices.Sort(ids)
	return ids
}
