package health

import (
	"fmt"
	"slices"
)

// Names of queues.
const (
	RepairQueue  = "repair"
	DrainQueue   = "drain"
	BalanceQueue = "balance"
)

// lostChunks reports the chunks that have no reachable replica, so that files cannot be read.
func (e *evaluator) lostChunks() {
	if e.Chunks.Missing == 0 {
		return
	}
	reason := counted(e.Chunks.Missing, "chunk has", "chunks have") + " no reachable replica, so some files cannot be read."
	if absent := e.absent(); len(absent) > 0 {
		back := fmt.Sprintf("Bring back %s; do not %s in the meantime. `dfs fsck` names the files.", listed(absent), e.either("wipe or remove any server", "wipe or forget any DataNode"))
		e.add(ChunksMissing, AtRisk, "", reason, append([]string{back}, e.restoreAdvice()...)...)
		return
	}
	advice := []string{"`dfs fsck` names the files and what happened to their replicas.", "If a disk is not mounted or was dropped, bring it back first: it may still have them."}
	if restoreAdvice := e.restoreAdvice(); len(restoreAdvice) > 0 {
		advice = append(advice, restoreAdvice...)
	} else {
		advice[1] += " Otherwise restore the files from another copy, or delete them."
	}
	e.add(ChunksMissing, AtRisk, "", reason, advice...)
}

// repair reports the chunks that lack replicas or are misplaced, and whether the cluster can fix that by itself. Of
// the cases in its switch, only the first that applies becomes a finding. It also reports stalled re-encoding, a
// full dedup index, and chunks that are retained after a restore.
func (e *evaluator) repair() {
	c := &e.Chunks
	if !c.Surveyed { // no replication scan has ended yet
		e.add(NotSurveyed, Repairing, "", "The leader is new and has not finished its first replication scan.", "Try again in a moment.")
	}
	lacking := c.UnderReplicated - c.Missing - c.Delayed // chunks that lack a replica, and are due for repair now
	onTooFewRacks := c.Misplaced - c.OnTooFewServers - c.OnTooFewDisks
	absent := e.absent()
	because := ""
	if len(absent) > 0 {
		because = "With " + listed(absent) + " down, "
	}
	lackText := because + counted(lacking, "chunk lacks", "chunks lack") + " a replica"
	allReadable := e.Margin != nil && *e.Margin >= 0
	if e.Totals.Coded > 0 && allReadable {
		lackText += " or a shard (margin " + e.marginText() + ")"
	}
	addCapacity := e.moreMachines("Add a DataNode with `dfs datanode` on another machine, or free space on the existing ones.")
	if diskless := e.diskless(); len(absent) == 0 && len(diskless) > 0 {
		addCapacity = fmt.Sprintf("Mount or replace the failed disks of %s; repair then goes on by itself.", listed(diskless))
	}
	switch {
	case c.Partition && len(absent) > 0:
		e.add(Partition, AtRisk, "", fmt.Sprintf("%s are down at once, so the leader assumes a network partition. It re-replicates only chunks that have a single replica left.", listed(absent)),
			"Check the network and the power of their machines; `dfs nodes` shows when they are back. If they are lost, "+e.either("add as many machines, and remove each as advised for it.", "start as many new DataNodes."))
	case lacking > 0 && c.Stuck:
		e.add(RepairStuck, AtRisk, "", lackText+", and no DataNode can take another.", addCapacity)
	case lacking > 0:
		e.add(UnderReplicated, Repairing, "", lackText+"; the cluster is re-replicating"+e.timeLeft(RepairQueue)+".", "`dfs top` shows the progress, and `dfs fsck` names the files.")
	case c.Delayed > 0:
		e.add(UnderReplicated, Repairing, "", because+counted(c.Delayed, "chunk lacks", "chunks lack")+" a replica; repair waits for the end of the maintenance.", "`dfs fsck` names the files.")
	case onTooFewRacks > 0 && c.Stuck && len(e.downRacks()) > 0:
		racks := listed(e.downRacks())
		e.add(Misplaced, AtRisk, "", fmt.Sprintf("With rack %s down, %s on too few racks.", racks, counted(onTooFewRacks, "chunk is", "chunks are")),
			fmt.Sprintf("Bring back rack %s, or add a machine in another rack; `dfs fsck` names the files.", racks))
	case onTooFewRacks > 0 && c.Stuck:
		e.add(Misplaced, AtRisk, "", counted(onTooFewRacks, "chunk is", "chunks are")+" on too few racks, and the other racks have no free space.", "Free space on the other racks; `dfs fsck` names the files.")
	case onTooFewRacks > 0:
		e.add(Misplaced, Repairing, "", counted(onTooFewRacks, "chunk is", "chunks are")+" on too few racks; the cluster is moving them.", "`dfs fsck` names the files.")
	case c.OnTooFewServers > 0:
		e.add(Misplaced, Repairing, "", counted(c.OnTooFewServers, "chunk is", "chunks are")+" coded on too few servers; the cluster is moving or re-encoding them.", "`dfs fsck` names the files.")
	case c.Draining > 0 && c.Stuck:
		e.add(DrainStuck, AtRisk, "", "A drain cannot finish: no DataNode can take "+counted(c.Draining, "chunk", "chunks")+".", addCapacity, "`dfs admin undrain NODE` cancels the drain.")
	}
	if c.RecodeLacks > 0 {
		e.add(RecodeStuck, AtRisk, "", "Coded files must be re-encoded, and the cluster lacks "+Size(c.RecodeLacks)+" of free space for that.", addCapacity)
	}
	if c.IndexFull {
		e.add(DedupIndexFull, Healthy, "", "The dedup index is full, so some uploads are stored whole.", "Free it with `dfs policy set DIR --dedup off` where `dfs policy show DIR` reports small savings.")
	}
	rolledBack := slices.ContainsFunc(e.found, func(f Finding) bool { return f.Cause == RolledBack })
	if c.KeptAside > 0 && !rolledBack { // after a rollback, do not suggest deleting what the recovery needs
		e.add(KeptAside, Healthy, "", counted(c.KeptAside, "chunk is", "chunks are")+" retained after a restore or a recovery.", "`dfs admin kept` lists them. If they are not needed, delete them with `dfs admin kept --delete --yes-i-lose N`.")
	}
}

// timeLeft returns the end of a sentence about how long the named queue will take, or "" if that is unknown.
func (e *evaluator) timeLeft(name string) string {
	for _, q := range e.Queues {
		if q.Name == name && q.SecondsLeft > 0 {
			return ", for about " + Span(float64(q.SecondsLeft)) + " more"
		}
	}
	return ""
}
