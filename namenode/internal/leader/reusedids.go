package leader

import (
	"math"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

const (
	compareInterval = 2 * time.Second
	// comparePeriod is for how long after a restore or recovery each new leader compares the replicas.
	comparePeriod   = 30 * 24 * time.Hour
	compareBatch    = 1024 // chunks in one request; each may cost the DataNode a disk access
	compareCommands = 256  // for one DataNode in a round
)

// comparer finds replicas whose content is not that of the chunk which the namespace knows under their ID.
// NameNodes that were rolled back give out IDs a second time, and reports name only IDs. So after
// the recovery such replicas would count as good. A verify command has their DataNodes quarantine them.
type comparer struct {
	*group
	clean map[fsm.NodeNum]bool // the DataNodes that had no such replica
}

// verification is the work of a command to verify a replica.
type verification struct {
	node  fsm.NodeNum
	chunk fsm.Chunk
}

func (d *comparer) round() {
	waiting := make(map[fsm.NodeNum]bool) // the DataNodes with commands under way
	if d.queue.Pending().Count(protocol.CommandVerify) > 0 {
		state := d.Freeze()
		check := func(v *verification, result *protocol.CommandResult) (needed bool, obstacle string) {
			waiting[v.node] = true
			return result == nil && state.Reported(v.node, v.chunk.ID), "" // until it is done, or the replica is gone
		}
		settle(d.group, state.Nodes(), check)
	}
	var generation uint64 // the time of the last restore or recovery, in Unix milliseconds
	d.Read(func(s *fsm.State) { generation = s.Generation() })
	// Generation 0 is a cluster that was never restored or recovered.
	if generation == 0 || d.clock().Sub(time.UnixMilli(int64(generation))) > comparePeriod {
		return
	}
	for _, node := range d.nodes() {
		ready := node.Liveness == fsm.Up && node.Inventoried
		if !ready || d.clean[node.Num] || waiting[node.Num] {
			continue
		}
		cmds, err := d.compare(node)
		if err != nil {
			d.logger.Debug("the replicas of a DataNode are compared later", "datanode", node.ID, "error", err)
			continue
		}
		if len(cmds) == 0 {
			d.clean[node.Num] = true
			continue
		}
		d.logger.Warn("a DataNode has other content under some chunk IDs, as after a rollback; those replicas are quarantined", "datanode", node.ID, "count", len(cmds))
		d.queue.Add(d.running.Now(), cmds...)
	}
}

// compare returns commands for the first replicas of a DataNode that differ from the namespace.
func (d *comparer) compare(node fsm.Node) (cmds []commands.Command, _ error) {
	state := d.Freeze()
	var ids []dfs.ChunkID
	state.ReportedBetween(node.Num, 0, math.MaxInt64, func(id dfs.ChunkID) { ids = append(ids, id) })
	for batch := range slices.Chunk(ids, compareBatch) {
		held, err := d.dataNodes.Stat(node, batch)
		if err != nil {
			return nil, err
		}
		for id, info := range held {
			chunk, known := state.Chunk(id)
			stripe := state.StripeOf(id)
			inSealedStripe := stripe != nil && stripe.Phase == fsm.Sealed
			inUse := chunk.Refs > 0 || inSealedStripe
			matches := info.Size == chunk.Size && info.CRC32C == chunk.Checksum
			if !known || !inUse || matches {
				continue
			}
			cmds = append(cmds, commands.Command{Node: node.Num, Kind: protocol.CommandVerify, Work: &verification{node.Num, chunk}})
			if len(cmds) == compareCommands {
				return cmds, nil
			}
		}
	}
	return cmds, nil
}
