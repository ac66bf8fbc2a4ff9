package site

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
)

// Files under an erasure code arrive as replicas, which take more space than they did in their old
// cluster. A cluster that is short of space codes them at once, and a restore must not outrun that.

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
	told     bool         // the user was warned of the wait

	writing sync.WaitGroup // the admitted writes that are under way
}

// admit waits until a file may be written. Unless it fails, the caller calls writing.Done after that.
func (d *Destination) admit(ctx context.Context, size int64, policy dfs.StoragePolicy) error {
	p, redundancy := &d.pacer, policy.Redundancy()
	p.mu.Lock()
	defer p.mu.Unlock()
	cost := size / dfs.DefaultReplication * int64(redundancy.Replication()) // in the unit of budget
	p.coded = p.coded || redundancy.Coded()
	if p.coded && cost > p.budget {
		p.writing.Wait()
		if p.measured {
			if err := d.awaitCoding(ctx); err != nil {
				return err
			}
		}
		freeSpace, err := d.Client.Room(ctx, d.top)
		if err != nil {
			return err
		}
		p.budget, p.measured = max(freeSpace.ClusterBytes/budgetShare, cost), true
	}
	p.budget -= cost
	p.writing.Add(1)
	return nil
}

// awaitCoding returns when no coding is under way that would free space, or when it has freed none for codingStall.
func (d *Destination) awaitCoding(ctx context.Context) error {
	least, progressed := int64(0), time.Now() // the lowest stored size seen (0 at first), and when
	for pause := reportDelay; time.Since(progressed) < codingStall; {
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
		if least == 0 || policy.Stored < least {
			least, progressed = policy.Stored, time.Now()
		}
		if !d.pacer.told {
			d.pacer.told = true
			d.Warn("waiting for erasure coding to free space; 'dfs policy show' tells how far it is")
		}
		pause = max(codingPoll, 10*time.Since(requestedAt)) // each request examines all files
	}
	return nil
}
