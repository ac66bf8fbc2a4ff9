package leader

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

const (
	policyInterval = time.Second
	policyRetry    = 15 * time.Second
	policyShare    = 50              // looking for files to raise takes at most 1/policyShare of the time
	policyBudget   = 3 * time.Second // for the commands of one plan
)

// Policies gives files the replication of their storage policy, however they came into its directory. The background
// task only raises the replication; lowering it takes Apply.
type Policies struct {
	*group
	repair  *Repair
	stripes *Stripes
	noSpace atomic.Int64
	next    time.Time // only the task's goroutine uses it
}

// NoSpace returns the bytes of the files that stay below their policy for lack of free space.
func (d *Policies) NoSpace() int64 { return d.noSpace.Load() }

func (d *Policies) round() {
	began := time.Now()
	if began.Before(d.next) {
		return
	}
	plan := repair.ReconcileFor(d.Freeze(), fsm.RequestInfo{}, dfs.Root, fsm.RaiseToPolicies)
	d.next = began.Add(policyShare * time.Since(began))
	d.noSpace.Store(plan.NoSpace)
	if _, err := d.propose(d.ctx, plan, fsm.RequestInfo{}); err != nil && d.ctx.Err() == nil {
		d.next = d.next.Add(policyRetry)
		d.logger.Warn("files could not be raised to their storage policy; it will be tried again", "error", err)
	}
}

// Apply brings the files of a directory to the redundancy that a user has just set, with that user's rights. It works
// for a bounded time, and more says that it must be called again. A file that cannot be changed does not stop the
// others; the last call returns its rejection.
func (d *Policies) Apply(ctx context.Context, by fsm.RequestInfo, dir dfs.Path, mode fsm.PolicyMode) (more bool, err error) {
	plan := repair.ReconcileFor(d.Freeze(), by, dir, mode)
	if more, err = d.propose(ctx, plan, by); more || err != nil {
		return more, err
	}
	if len(plan.Commands) > 0 { // plan again for the rejection: the commands may have used up a quota
		plan = repair.ReconcileFor(d.Freeze(), by, dir, mode)
	}
	return false, plan.Rejection
}

// propose proposes the commands of a plan for at most policyBudget, and tells whether work remains.
func (d *Policies) propose(ctx context.Context, plan *repair.Reconciliation, by fsm.RequestInfo) (more bool, _ error) {
	began := time.Now()
	for _, command := range plan.Commands {
		if time.Since(began) > policyBudget {
			return true, nil
		}
		_, err := d.Propose(ctx, command, by)
		d.repair.ReplicationChanged() // also if the outcome is unknown
		d.stripes.Changed()
		if err != nil {
			return false, err
		}
	}
	return plan.More, nil
}
