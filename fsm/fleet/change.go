package fleet

import (
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// SetLiveness records whether a DataNode is up, suspect or down. It ignores an unknown or forgotten DataNode.
func (t *Table) SetLiveness(num chunk.NodeNum, liveness Liveness) {
	if old, ok := t.Present(num); ok {
		n := *old
		n.Liveness = liveness
		if liveness != Down {
			n.Healed = false // only a node that is down can be Healed (see Settle)
		}
		t.Rows.Set(n.Num, &n)
	}
}

// SetService takes note of what the operator wants of a DataNode.
func (t *Table) SetService(num chunk.NodeNum, service Service) error {
	old, ok := t.Present(num)
	if !ok {
		return dfs.Errorf(dfs.NotFound, "there is no such DataNode")
	}
	n := *old
	n.Service = service
	t.Rows.Set(n.Num, &n)
	return nil
}

// SetMaintenance records the clock by which a DataNode is expected back: from a restart if restart is true, and
// otherwise from maintenance. If until is 0, it ends both the restart and the maintenance.
func (t *Table) SetMaintenance(num chunk.NodeNum, until int64, restart bool) error {
	old, ok := t.Present(num)
	if !ok {
		return dfs.Errorf(dfs.NotFound, "there is no such DataNode")
	}
	n := *old
	switch {
	case until == 0:
		n.MaintenanceUntil, n.RestartUntil = 0, 0
	case restart:
		n.RestartUntil = until
	default: // maintenance replaces a restart
		n.MaintenanceUntil, n.RestartUntil = until, 0
	}
	t.Rows.Set(n.Num, &n)
	return nil
}

// Settle marks a DataNode that is down as Healed: all chunks that it held have their replicas on other
// DataNodes.
func (t *Table) Settle(num chunk.NodeNum) {
	if old, ok := t.Present(num); ok && old.Liveness == Down {
		n := *old
		n.Healed = true
		t.Rows.Set(n.Num, &n)
	}
}

// Forget marks a DataNode that is down as forgotten, and frees its ID. Its row stays until the sweep
// (storage.ChunkMap.Sweep) has removed the DataNode from all chunks.
func (t *Table) Forget(num chunk.NodeNum) error {
	old, ok := t.Present(num)
	switch {
	case !ok:
		return dfs.Errorf(dfs.NotFound, "there is no such DataNode")
	case old.Liveness != Down:
		return dfs.Errorf(dfs.Conflict, "DataNode %s is not down; stop it first", old.ID)
	}
	n := *old
	n.Forgotten, n.Inventoried, n.Healed = true, false, false
	t.Rows.Set(n.Num, &n)
	t.ByID.Delete(n.ID)
	return nil
}

// Renew resets all DataNodes after a restore or a recovery of the cluster. Each is suspect until it reports, is no
// longer in maintenance, and does not count as Inventoried until a new report matches the state.
func (t *Table) Renew(clock int64) {
	var rows []Row
	t.Rows.Scan(func(_ chunk.NodeNum, n *Row) bool {
		rows = append(rows, *n)
		return true
	})
	for i := range rows {
		n := &rows[i]
		n.Inventoried, n.Healed, n.Seq = false, false, 0
		n.LastHeartbeat = clock
		n.MaintenanceUntil, n.RestartUntil = 0, 0
		if !n.Forgotten {
			n.Liveness = Suspect
		}
		t.Rows.Set(n.Num, n)
	}
}

// CapHeartbeats lowers every LastHeartbeat that is later than clock, after the state's clock was set back. It also
// ends all maintenance, which would otherwise last longer than was asked.
func (t *Table) CapHeartbeats(clock int64) {
	for _, old := range t.Rows.Values() {
		n := *old
		n.LastHeartbeat = min(n.LastHeartbeat, clock)
		n.MaintenanceUntil, n.RestartUntil = 0, 0
		t.Rows.Set(n.Num, &n)
	}
}
