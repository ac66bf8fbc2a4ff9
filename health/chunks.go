package health

import "fmt"

// Names of queues.
const (
	RepairQueue  = "repair"
	DrainQueue   = "drain"
	BalanceQueue = "balance"
)

// lostChunks is what matters most: that files cannot be read.
func (j *judge) lostChunks() {
	if j.Chunks.Missing == 0 {
		return
	}
	reason := counted(j.Chunks.Missing, "chunk has", "chunks have") + " no replica that answers, so some files cannot be read."
	if absent := j.absent(); len(absent) > 0 {
		j.add(ChunksMissing, AtRisk, "", reason, fmt.Sprintf("Bring back %s; do not wipe or forget any DataNode meanwhile. `dfs fsck` names the files.", listed(absent)))
	} else {
		j.add(ChunksMissing, AtRisk, "", reason, "`dfs fsck` names the files and what became of their replicas. Put them back from elsewhere, or delete them.")
	}
}

func (j *judge) repair() {
	c := &j.Chunks
	if !c.Surveyed {
		j.add(NotSurveyed, Repairing, "", "The leader is new, and has not looked at the chunks yet.", "Ask again in a moment.")
	}
	absent, lacking := j.absent(), c.UnderReplicated-c.Missing
	because := ""
	if len(absent) > 0 {
		because = "With " + listed(absent) + " down, "
	}
	lacks := because + counted(lacking, "chunk lacks", "chunks lack") + " a replica"
	another := "Add a DataNode with `systemctl start dfs-datanode` on another machine, or make room on the others."
	if len(absent) > 0 {
		another = fmt.Sprintf("Bring back %s, or add a DataNode on another machine: `systemctl start dfs-datanode`.", listed(absent))
	}
	switch {
	case c.Partition && len(absent) > 0:
		j.add(Partition, AtRisk, "", fmt.Sprintf("%s are down at once, which is taken for a partition: only chunks with a single replica left are copied.", listed(absent)),
			"Look at the network and the power of their machines; `dfs nodes` shows when they are back. If they are lost, start as many new DataNodes.")
	case lacking > 0 && c.Stuck:
		j.add(RepairStuck, AtRisk, "", lacks+", and no DataNode can take another.", another)
	case lacking > 0:
		j.add(UnderReplicated, Repairing, "", lacks+"; the cluster is copying"+j.left(RepairQueue)+".", "`dfs top` shows how the repair gets on, and `dfs fsck` names the files.")
	case c.Misplaced > 0 && c.Stuck:
		j.add(Misplaced, AtRisk, "", counted(c.Misplaced, "chunk lies", "chunks lie")+" on too few racks, and the other racks have no room.", "Make room on the other racks; `dfs fsck` names the files.")
	case c.Misplaced > 0:
		j.add(Misplaced, Repairing, "", counted(c.Misplaced, "chunk lies", "chunks lie")+" on too few racks; the cluster is moving them.", "`dfs fsck` names the files.")
	case c.Draining > 0 && c.Stuck:
		j.add(DrainStuck, AtRisk, "", "A drain cannot finish: no DataNode can take "+counted(c.Draining, "chunk", "chunks")+".", another, "`dfs admin undrain NODE` gives the drain up.")
	}
	if c.KeptAside > 0 {
		j.add(KeptAside, Healthy, "", counted(c.KeptAside, "chunk is", "chunks are")+" kept aside since a restore or a recovery.", "`dfs admin kept` lists them, and deletes them when they are not wanted.")
	}
}

// left is the end of a sentence about how long a queue will take, if that is known.
func (j *judge) left(name string) string {
	for _, q := range j.Queues {
		if q.Name == name && q.SecondsLeft > 0 {
			return ", for about " + Span(float64(q.SecondsLeft)) + " more"
		}
	}
	return ""
}
