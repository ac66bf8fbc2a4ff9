package bench

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// pollInterval is the least time between two requests for the state of the cluster.
	pollInterval = 100 * time.Millisecond
	// recoveryTimeout bounds the wait for a cluster to recover from a fault.
	recoveryTimeout = 10 * time.Minute
)

// Faults are the functions with which a measurement kills and restarts the daemon id. A client cannot do that
// itself, so the caller supplies them.
type Faults struct {
	Kill  func(ctx context.Context, id string) error // returns when the daemon is dead
	Wipe  func(ctx context.Context, id string) error // empties its disks; nil to keep them
	Start func(ctx context.Context, id string) error // nil if something else restarts it
}

// FailoverPlan says how often a leader is lost, and under what load.
type FailoverPlan struct {
	Count       int           // leaders to lose; 0: as many as Duration lets
	Duration    time.Duration // 0: until Count is reached
	WarmUp      time.Duration // how long the load runs before the first loss
	Concurrency int           // writers, and readers, with one operation in flight each
}

// Failover measures the outage when the leader is lost. It repeats write and read as fast as it can, and meanwhile
// kills the leader again and again, or has it hand its leadership over if faults.Kill is nil. It returns four
// results: the outages of writes, the outages of reads, and the totals of all writes and of all reads.
func Failover(ctx context.Context, c *client.Client, plan FailoverPlan, faults Faults, write, read Work) ([]Result, error) {
	how := "leader killed"
	if faults.Kill == nil {
		how = "leadership handed over"
	}
	before := ownUsage()
	writes := startPulse(ctx, plan.Concurrency, noInterval, write)
	reads := startPulse(ctx, plan.Concurrency, noInterval, read)
	began := time.Now()
	writeOutages, readOutages, err := failovers(ctx, c, plan, faults, writes, reads)
	seconds := time.Since(began).Seconds()
	writeLoad := writes.stop("load: write", plan.Concurrency)
	readLoad := reads.stop("load: read", plan.Concurrency)
	if err != nil {
		return nil, err
	}
	results := []Result{
		outageResult("failover: write", writeOutages, seconds),
		outageResult("failover: read", readOutages, seconds),
		writeLoad,
		readLoad,
	}
	for i := range results {
		results[i].How = how
		results[i].Client = ownUsage().Since(before)
	}
	return results, nil
}

// outageResult makes a Result in which each failover counts as one operation, with its outage as the latency.
func outageResult(name string, outages []time.Duration, seconds float64) Result {
	result := Result{Name: name, Concurrency: 1, Seconds: seconds, Operations: int64(len(outages))}
	if len(outages) == 0 {
		return result
	}
	sorted := slices.Sorted(slices.Values(outages))
	result.PerSecond = float64(len(sorted)) / seconds
	result.P50 = sorted[(len(sorted)-1)/2].Seconds()
	result.P99 = sorted[(len(sorted)*99+99)/100-1].Seconds() // the rank is 99 % of the count, rounded up
	result.Max = sorted[len(sorted)-1].Seconds()
	for _, s := range outages {
		result.Samples = append(result.Samples, s.Seconds())
	}
	return result
}

// failovers loses the leader as often as planned, and returns the outage of writes and of reads for each round.
func failovers(
	ctx context.Context, c *client.Client, plan FailoverPlan, faults Faults, writes, reads *pulse,
) (writeOutages, readOutages []time.Duration, err error) {
	if err := dfs.Sleep(ctx, plan.WarmUp); err != nil {
		return nil, nil, err
	}
	began := time.Now()
	for round := 0; plan.Count == 0 || round < plan.Count; round++ {
		if plan.Duration > 0 && time.Since(began) > plan.Duration {
			break
		}
		victim, err := awaitStableGroup(ctx, c)
		if err != nil {
			return nil, nil, err
		}
		// Wait for a random time, so that the loss is not in step with heartbeats or with the last round.
		if err := dfs.Sleep(ctx, time.Second/4+rand.N(time.Second)); err != nil {
			return nil, nil, err
		}
		outages, err := loseLeader(ctx, c, victim, faults, [2]*pulse{writes, reads})
		if err != nil {
			return nil, nil, err
		}
		writeOutages = append(writeOutages, outages[0])
		readOutages = append(readOutages, outages[1])
	}
	if faults.Kill != nil {
		_, err = awaitStableGroup(ctx, c) // leave the group as complete as it was found
	}
	return writeOutages, readOutages, err
}

// loseLeader kills the leader victim, or has it transfer leadership, and returns for how long each background load
// (pulse) got no acknowledgement. With faults.Start it restarts a killed leader, even if the measurement failed.
func loseLeader(ctx context.Context, c *client.Client, victim string, faults Faults, pulses [2]*pulse) (outages [2]time.Duration, err error) {
	for _, p := range pulses {
		p.beforeFault()
	}
	if faults.Kill == nil {
		err = admin.New(c).Transfer(ctx, "") // to a successor of the leader's choice
	} else {
		err = faults.Kill(ctx, victim)
	}
	if err != nil {
		return outages, err
	}
	for _, p := range pulses {
		p.afterFault() // the next operation that begins and succeeds ends the outage
	}
	for i, p := range pulses {
		if outages[i], err = p.outage(ctx); err != nil {
			break
		}
	}
	if faults.Kill != nil && faults.Start != nil {
		err = errors.Join(err, faults.Start(context.WithoutCancel(ctx), victim))
	}
	return outages, err
}

// awaitStableGroup waits until all NameNodes follow one leader, and have applied the entries that were applied at the
// first poll. A failover that is measured afterwards then includes no catching up. It returns the leader.
func awaitStableGroup(ctx context.Context, c *client.Client) (leader string, err error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	var target uint64  // the index that all must have applied
	var missing string // a NameNode that is unreachable or lags
	for {
		group, views, err := admin.New(c).Members(ctx)
		if err == nil && group.Leader != nil {
			if target == 0 {
				target = group.AppliedIndex
			}
			missing = ""
			for _, v := range views {
				followsLeader := v.Err == nil && v.View.Leader != nil && v.View.Leader.ID == group.Leader.ID
				if !followsLeader || v.View.AppliedIndex < target {
					missing = v.ID
				}
			}
			if missing == "" {
				return group.Leader.ID, nil
			}
		}
		if ctxErr := dfs.Sleep(ctx, pollInterval); ctxErr != nil {
			return "", dfs.Errorf(dfs.Unavailable, "the NameNodes do not follow one leader (%s is missing, if any); see 'dfs admin members': %w", missing, ctxErr)
		}
	}
}
