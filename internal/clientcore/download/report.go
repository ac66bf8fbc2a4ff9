package download

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	maxReports     = 1024 // in one download
	reportsAtATime = 8    // further reports are dropped: the DataNode's scrubber finds the damage too

	reportTimeout = 5 * time.Second // of one report
	reportGrace   = time.Second     // for those under way when the download is over
)

// reports tells DataNodes, in the background, of replicas that looked bad, so
// that they read them again. It does not matter whether a report arrives: the
// download goes on with the next replica in any case.
type reports struct {
	d      *Downloader
	ctx    context.Context // of the download
	cancel context.CancelFunc
	group  errgroup.Group

	mu   sync.Mutex
	told map[report]struct{} // guarded by mu
}

// report identifies a replica, so that a download reports it only once.
type report struct {
	chunk dfs.ChunkID
	node  dfs.NodeID
}

// newReports makes the reports of one download. The caller must call wait.
func newReports(ctx context.Context, d *Downloader) *reports {
	r := &reports{d: d, told: make(map[report]struct{})}
	r.ctx, r.cancel = context.WithCancel(ctx)
	r.group.SetLimit(reportsAtATime)
	return r
}

// tell reports a replica, unless that was done, or too much is being reported.
// It does not wait.
func (r *reports) tell(id dfs.ChunkID, target protocol.Target) {
	r.mu.Lock()
	defer r.mu.Unlock()
	what := report{id, target.ID}
	if _, done := r.told[what]; done || len(r.told) == maxReports {
		return
	}
	begun := r.group.TryGo(func() error {
		ctx, cancel := context.WithTimeout(r.ctx, reportTimeout)
		defer cancel()
		if err := r.d.Data.Suspect(ctx, id, target); err != nil {
			r.d.Log.Debug("a bad replica could not be reported", "chunk", id, "node", target.ID, "error", err)
		}
		return nil
	})
	if begun {
		r.told[what] = struct{}{}
	}
}

// wait gives the reports under way a moment, and ends them.
func (r *reports) wait() {
	defer r.cancel()
	if r.none() {
		return
	}
	timer := time.AfterFunc(reportGrace, r.cancel)
	defer timer.Stop()
	_ = r.group.Wait() // failures were logged
}

func (r *reports) none() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.told) == 0
}
