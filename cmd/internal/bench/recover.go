package bench

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	loadWorkers = 1                     // writers, and as many readers
	loadEvery   = 50 * time.Millisecond // one write and one read this often, during a repair
	loadSize    = 4 << 10               // bytes written at a time
	loadPiece   = 64 << 10              // bytes read at a time
)

// Repair is how the replicas of a lost DataNode came back. Times are in seconds.
type Repair struct {
	Node        string  `json:"node"`
	Chunks      int64   `json:"chunks"`            // of the stored files that lay on it
	Bytes       int64   `json:"bytes"`             // of those chunks; other data on it is copied too, but not counted
	Down        float64 `json:"down_seconds"`      // from its death until it was taken for dead
	Copying     float64 `json:"copying_seconds"`   // from then until every file was healthy
	Total       float64 `json:"total_seconds"`     // the sum
	BytesPerSec float64 `json:"bytes_per_second"`  // while copying
	Returning   float64 `json:"returning_seconds"` // from its start until it was up again; 0 when it was not started
}

// RecoverPlan says what is stored, and which DataNode is lost.
type RecoverPlan struct {
	Files       int64  // to store before the loss
	Size        int64  // of each, bytes
	Node        string // "": the one with the most chunks
	Concurrency int    // uploads at once, while those files are stored
}

// Recover stores files, loses a DataNode by faults.Kill, and measures how long
// it takes until every file has all its replicas again, while a light load goes
// on. The results are the repair, and that load.
func Recover(ctx context.Context, c *client.Client, field *Field, plan RecoverPlan, faults Faults) ([]Result, error) {
	nodes, err := admin.New(c).Nodes(ctx)
	if err != nil {
		return nil, err
	}
	// Fail before anything is stored if no DataNode can be killed. The real choice follows, by the new chunk counts.
	if _, err := chooseVictim(nodes, plan.Node); err != nil {
		return nil, err
	}
	stored := Run(ctx, "prepare", Plan{Concurrency: plan.Concurrency, Count: plan.Files}, field.Put(plan.Size, nil))
	if stored.Errors > 0 {
		return nil, dfs.Errorf(dfs.Unavailable, "%d of %d files could not be stored; the first: %s", stored.Errors, plan.Files, stored.FirstError)
	}
	if nodes, err = healthyCluster(ctx, c); err != nil {
		return nil, err
	}
	victim, err := chooseVictim(nodes, plan.Node)
	if err != nil {
		return nil, err
	}
	repair := Repair{Node: victim.ID}
	if err := repair.countChunks(ctx, c, field, plan.Files); err != nil {
		return nil, err
	}
	loadDir := field.Part("load")
	before := ownUsage()
	writes := startPulse(ctx, loadWorkers, loadEvery, loadDir.Put(loadSize, nil))
	reads := startPulse(ctx, loadWorkers, loadEvery, field.GetRange(plan.Files, plan.Size, loadPiece))
	err = repair.killAndMeasure(ctx, c, faults)
	writeLoad := writes.stop("load: write", loadWorkers)
	readLoad := reads.stop("load: read", loadWorkers)
	if err != nil {
		return nil, err
	}
	result := Result{
		Name: "recover", Concurrency: 1, Seconds: repair.Total, Operations: repair.Chunks, Bytes: repair.Bytes,
		PerSecond: float64(repair.Chunks) / repair.Copying, BytesPerSec: repair.BytesPerSec,
		P50: repair.Total, P99: repair.Total, Max: repair.Total,
		Client: ownUsage().Since(before), How: "DataNode killed", Repair: &repair,
	}
	return []Result{result, writeLoad, readLoad}, nil
}

// chooseVictim returns the DataNode to kill: the one called id or, if id is empty, the one with the most chunks.
// It returns an error if the other DataNodes are too few to hold all replicas.
func chooseVictim(nodes []admin.Node, id string) (admin.Node, error) {
	var chosen admin.Node
	up := 0
	for _, n := range nodes {
		if n.State != admin.StateUp {
			continue
		}
		up++
		fullestSoFar := chosen.ID == "" || n.Chunks > chosen.Chunks
		switch {
		case id == n.ID:
			chosen = n
		case id == "" && fullestSoFar:
			chosen = n
		}
	}
	switch {
	case id != "" && chosen.ID == "":
		return chosen, dfs.Errorf(dfs.NotFound, "there is no DataNode %s that is up; see 'dfs nodes'", id)
	case up <= dfs.DefaultReplication:
		return chosen, dfs.Errorf(dfs.Invalid, "with %d DataNodes up there is nowhere to copy to when one is lost: add one, so that there are %d", up, dfs.DefaultReplication+1)
	}
	return chosen, nil
}

// countChunks records in r how many chunks and bytes of the stored files are on the DataNode. The DataNode's own
// count is higher: it includes chunks of deleted files, which are not copied.
func (r *Repair) countChunks(ctx context.Context, c *client.Client, field *Field, files int64) error {
	for i := range files {
		file, err := c.Layout(ctx, field.path("files", i))
		if err != nil {
			return err
		}
		for _, chunk := range file.Chunks {
			if slices.ContainsFunc(chunk.Locations, func(t client.Location) bool { return t.ID == r.Node }) {
				r.Chunks++
				r.Bytes += chunk.Size
			}
		}
	}
	return nil
}

// killAndMeasure kills the DataNode, waits until every file is healthy without it, and records the times in r.
// If faults.Start is set, it then restarts the DataNode, even if the measurement has failed.
func (r *Repair) killAndMeasure(ctx context.Context, c *client.Client, faults Faults) error {
	killedAt := time.Now()
	if err := faults.Kill(ctx, r.Node); err != nil {
		return err
	}
	err := r.awaitRepair(ctx, c, killedAt)
	if err == nil && faults.Wipe != nil {
		err = faults.Wipe(ctx, r.Node)
	}
	if faults.Start == nil {
		return err
	}
	startedAt := time.Now()
	startErr := faults.Start(context.WithoutCancel(ctx), r.Node)
	if err := errors.Join(err, startErr); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if faults.Wipe != nil {
		if err := allowNewKey(limited, admin.New(c), r.Node); err != nil {
			return err
		}
	}
	err = waitState(limited, c, r.Node, admin.StateUp)
	r.Returning = time.Since(startedAt).Seconds()
	return err
}

// allowNewKey admits a wiped DataNode, which has a new key, to a secured cluster. Other clusters need no admission.
func allowNewKey(ctx context.Context, operator *admin.Client, id string) error {
	who, err := operator.Whoami(ctx, admin.Current)
	if err != nil {
		return err
	}
	if dfs.Mode(who.Mode) != dfs.ModeSecured {
		return nil
	}
	for {
		_, err := operator.AllowNode(ctx, id, "") // whichever key it presents
		if !errors.Is(err, client.ErrNotFound) {
			return err
		}
		// The DataNode has not presented its new key yet.
		if dfs.Sleep(ctx, pollInterval) != nil {
			return err
		}
	}
}

// awaitRepair waits until the killed DataNode is declared down and all files are healthy, and records the times in r.
func (r *Repair) awaitRepair(ctx context.Context, c *client.Client, killed time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := waitState(ctx, c, r.Node, admin.StateDown); err != nil {
		return err
	}
	down := time.Now()
	if err := waitHealthy(ctx, c); err != nil {
		return err
	}
	r.Down = down.Sub(killed).Seconds()
	r.Copying = time.Since(down).Seconds()
	r.Total = r.Down + r.Copying
	r.BytesPerSec = float64(r.Bytes) / r.Copying
	return nil
}

// healthyCluster waits until all files are healthy, and returns the DataNodes with up-to-date chunk counts.
func healthyCluster(ctx context.Context, c *client.Client) ([]admin.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := waitHealthy(ctx, c); err != nil {
		return nil, err
	}
	// A DataNode reports its latest chunks with its next heartbeat, so wait for one from each that is up. The times
	// are of the leader's clock, so look for a change instead of comparing them with this machine's.
	first := make(map[string]time.Time) // each node's last heartbeat when it was first seen
	for {
		nodes, err := admin.New(c).Nodes(ctx)
		allReported := true
		for _, n := range nodes {
			firstHeartbeat, known := first[n.ID]
			if !known {
				first[n.ID] = n.LastHeartbeat
			}
			reported := known && !n.LastHeartbeat.Equal(firstHeartbeat)
			if n.State == admin.StateUp && !reported {
				allReported = false
			}
		}
		if err == nil && allReported {
			return nodes, nil
		}
		if ctxErr := dfs.Sleep(ctx, pollInterval); ctxErr != nil {
			return nil, dfs.Errorf(dfs.Unavailable, "not all DataNodes that are up send heartbeats: %w", ctxErr)
		}
	}
}

// waitState polls until the DataNode id is in state. A failed request is tried again.
func waitState(ctx context.Context, c *client.Client, id string, state string) error {
	for {
		nodes, err := admin.New(c).Nodes(ctx)
		for _, n := range nodes {
			if err == nil && n.ID == id && n.State == state {
				return nil
			}
		}
		if ctxErr := dfs.Sleep(ctx, pollInterval); ctxErr != nil {
			return dfs.Errorf(dfs.Unavailable, "%s is not %s: %w", id, state, ctxErr)
		}
	}
}

// waitHealthy polls fsck until it is healthy. Each fsck visits all files, so the pause is ten times its
// duration: the leader should spend its time on the repair.
func waitHealthy(ctx context.Context, c *client.Client) error {
	for {
		requestedAt := time.Now()
		report, err := admin.New(c).Fsck(ctx)
		if err == nil && report.Healthy {
			return nil
		}
		pause := max(pollInterval, 10*time.Since(requestedAt))
		if ctxErr := dfs.Sleep(ctx, pause); ctxErr != nil {
			return dfs.Errorf(dfs.Unavailable, "the files are not healthy, %d chunks lack replicas and %d have none; see 'dfs fsck': %w", report.UnderReplicated, report.Missing, ctxErr)
		}
	}
}
