package leader

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

const (
	forgetInterval = time.Second
	// forgetSeen bounds how long this leader must itself have seen a DataNode down before it forgets it. The rest of
	// the absence is measured by the state's clock, which a NameNode with a wrong clock may have moved.
	forgetSeen = time.Hour
)

// Forget removes a DataNode that is down from the node table. lose must be exactly the number of chunks that have no
// live replica elsewhere; nil means none.
func (v *Services) Forget(ctx context.Context, id dfs.NodeID, lose *int64, request fsm.RequestInfo) error {
	if err := v.lock.take(ctx); err != nil {
		return err
	}
	defer v.lock.release()
	if err, responded := v.remembered(request, new(fsm.ForgetNode)); responded { // a retry
		return err
	}
	node, err := v.dataNode(ctx, id)
	if err != nil {
		return err
	}
	command := &fsm.ForgetNode{Node: node.Num}
	lost, err := v.lostWith(ctx, &node, lose)
	if err != nil {
		return err
	}
	if _, err := v.Propose(ctx, command, request); err != nil {
		return err
	}
	v.logger.Warn("a DataNode is forgotten", "id", id, "number", node.Num, "service", ServiceOf(node.Service), "last_heartbeat", node.LastHeartbeat.UTC(), "chunks_lost", lost)
	// The number may be reused for another DataNode.
	v.liveness.forget(node.Num)
	v.flights.forget(node.Num)
	v.healed.forget(node.Num)
	v.histories.forget(node.Num)
	v.repair.Unsettle()
	return nil
}

// lostWith returns how many chunks would be lost with a DataNode, having no live replica elsewhere. It returns an
// error if the DataNode is not down, or if lose (see Forget) is not that number.
func (v *Services) lostWith(ctx context.Context, node *fsm.Node, lose *int64) (int64, error) {
	if node.Liveness != fsm.Down {
		// Refuse only after confirming the leadership: this state may be stale.
		if err := v.ReadIndex(ctx); err != nil {
			return 0, err
		}
		return 0, dfs.Errorf(dfs.Conflict, "DataNode %s is %s: stop it first, and forget it when 'dfs nodes' says that it is down", node.ID, StateOf(node))
	}
	select {
	case v.surveys <- struct{}{}: // counting costs as much as a scan of all chunks
		defer func() { <-v.surveys }()
	case <-ctx.Done():
		return 0, dfs.Errorf(dfs.Timeout, "timed out waiting for a replication scan; try again: %w", ctx.Err())
	}
	// What is counted must not come from a state that is stale.
	if err := v.ReadIndex(ctx); err != nil {
		return 0, err
	}
	count := repair.OnlyOn(repair.ViewOf(v.Freeze()), node.Num)
	switch {
	case lose == nil && count > 0:
		return 0, dfs.Errorf(dfs.Conflict, "chunks of files that have no live replica but on %s: %d; 'dfs fsck' lists them. Start it again, or give them up with --yes-i-lose %d", node.ID, count, count)
	case lose != nil && *lose != count:
		return 0, dfs.Errorf(dfs.Conflict, "chunks of files that would be lost with %s: %d, not %d; 'dfs fsck' lists them", node.ID, count, *lose)
	}
	return count, nil
}

// forgetNodes returns the task that forgets DataNodes automatically: those that were drained and switched off, and
// those that are healed (see doc.go) and have been down for long.
func (v *Services) forgetNodes() func() {
	type outage struct {
		heartbeat time.Time // the DataNode's last; a newer one starts a new outage
		since     time.Time // when this leader first saw it down, in running time
	}
	outages := make(map[dfs.NodeID]outage) // as of the previous round
	return func() {
		now, clusterTime := v.running.Now(), v.clock()
		down := make(map[dfs.NodeID]outage)
		for _, node := range v.healed.knownNodes() {
			if node.Liveness != fsm.Down {
				continue
			}
			o := outages[node.ID]
			if o.since.IsZero() || !o.heartbeat.Equal(node.LastHeartbeat) {
				o = outage{heartbeat: node.LastHeartbeat, since: now}
			}
			down[node.ID] = o
			if !v.mayForget(&node, now.Sub(o.since), clusterTime.Sub(node.LastHeartbeat)) {
				continue
			}
			err := v.Forget(v.ctx, node.ID, nil, fsm.RequestInfo{}) // nil: no chunk may be lost
			if err != nil && v.ctx.Err() == nil {
				v.logger.Warn("a DataNode cannot be forgotten and will be tried again", "id", node.ID, "error", err)
				delete(down, node.ID) // its wait begins anew
			}
		}
		outages = down
	}
}

// mayForget tells whether a DataNode that is down may be forgotten automatically. seen is how long this leader has
// known it to be down, and unresponsiveFor is the time since its last heartbeat.
//
// A drained DataNode only has to wait for ForgetDrained. Any other must be healed, not needed by the last survey,
// and silent for the setting forget-after (0 means never), while the cluster's time and settings are certain.
func (v *Services) mayForget(node *fsm.Node, seen, unresponsiveFor time.Duration) bool {
	if node.Service == fsm.Drained {
		return seen >= v.config.ForgetDrained
	}
	forgetAfter := v.settings().Duration(clusterconfig.ForgetAfter)
	report := v.repair.Surveyed()
	_, timeTrusted := v.timeOfExpiry()
	if !timeTrusted || !v.self.SettingsComplete() || forgetAfter == 0 {
		return false
	}
	longGone := unresponsiveFor > forgetAfter && seen >= min(forgetAfter, forgetSeen)
	unneeded := node.Healed && report != nil && !report.Needed[node.Num]
	return longGone && unneeded
}
