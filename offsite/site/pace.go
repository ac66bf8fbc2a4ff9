package site

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
)

// Files under an erasure code are first written as replicas, and so take more space than they did in their old
// cluster. A cluster that is short of space encodes them at once. This file keeps a restore from writing faster than
// the encoding frees space.

const (
	// budgetShare limits writes to 1/budgetShare of the free space before that is measured again.
	budgetShare = 4
	// reportDelay is the time for DataNodes to report their free space, and the leader to look at it.
	reportDelay = 5 * time.Second
	codingPoll  = time.Second
	// codingStall is for how long a restore waits for coding that makes no progress.
	codingStall = 10 * time.Minute
)

// pacer slows a restore down to the speed of erasure coding. It has no effect until the first file under an erasure
// code is written.
type pacer struct {
	mu       iolock.Mutex // guards what follows; held while a write waits
	coded    bool         // a file under a code was written
	measured bool         // the free space was measured before
	budget   int64        // bytes that may be written before the next measurement, at the default replication
	warned   bool         // the user was warned of the wait

	writing sync.WaitGroup // the admitted writes that are under way
}

// admit waits until a file of size bytes may be written, and takes its cost from the budget. When the budget is used
// up, it waits for the running writes and for the encoding, and measures the free space for a new budget. If admit
// succeeds, the caller must call d.pacer.writing.Done after the write.
func (d *Destination) admit(ctx context.Context, size int64, policy dfs.StoragePolicy) error {
	p := &d.pacer
	redundancy := policy.Redundancy()
	p.mu.Lock()
	defer p.mu.Unlock()
	cost := size / dfs.DefaultReplication * int64(redundancy.Replication()) // in the unit of budget
	if redundancy.Coded() {
		p.coded = true
	}
	if p.coded && cost > p.budget {
		p.writing.Wait()
		if p.measured { // before the first budget, this restore has written next to nothing to encode
			if err := d.awaitCoding(ctx); err != nil {
				return err
			}
		}
		freeSpace, err := d.Client.Room(ctx, d.top)
		if err != nil {
			return err
		}
		p.budget = max(freeSpace.ClusterBytes/budgetShare, cost)
		p.measured = true
	}
	p.budget -= cost
	p.writing.Add(1)
	return nil
}

// awaitCoding returns when no coding is under way that would free space, or when it has freed none for codingStall.
func (d *Destination) awaitCoding(ctx context.Context) error {
	var leastStored int64 // the lowest stored size seen; 0 at first
	lastProgress := time.Now()
	for pause := reportDelay; time.Since(lastProgress) < codingStall; {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pause):
		}
		requestedAt := time.Now()
		policy, err := d.Client.Policy(ctx, d.top)
		if dfs.Hidden(err) { // the key may not read the policy
			return nil
		}
		if err != nil || !policy.Has(client.PolicyConverting) {
			return err
		}
		if leastStored == 0 || policy.Stored < leastStored {
			leastStored = policy.Stored
			lastProgress = time.Now()
		}
		if !d.pacer.warned {
			d.pacer.warned = true
			d.Warn("waiting for erasure coding to free space; 'dfs policy show' tells how far it is")
		}
		// Each request makes the leader examine all files, so keep that to a tenth of the time.
		pause = max(codingPoll, 10*time.Since(requestedAt))
	}
	return nil
}
