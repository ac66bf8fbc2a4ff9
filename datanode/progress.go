package datanode

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/watchdog"
)

// These limits say when background work counts as stalled (a standstill). They count only time during which
// this process ran. The store limits each disk by itself, to ten seconds; logging has no limit, since nobody
// waits for it.
const (
	// heartbeatStandstill is how long the local work before or after a heartbeat's
	// request may take. The request itself has its own timeout.
	heartbeatStandstill = 30 * time.Second
	// maintenanceStandstill is how long one check of the data directories may take.
	maintenanceStandstill = time.Minute
)

// progress is the watchdog of the heartbeat and maintenance loops.
type progress struct {
	heartbeats  watchdog.Steps
	maintenance watchdog.Steps
	watch       *watchdog.Watch
}

func newProgress() *progress {
	p := &progress{}
	p.watch = watchdog.NewWatch(
		watchdog.Work{Name: "reporting to the NameNodes", Limit: heartbeatStandstill, Look: p.heartbeats.Look},
		watchdog.Work{Name: "checking the data directories", Limit: maintenanceStandstill, Look: p.maintenance.Look},
	)
	return p
}

// standstill returns an error that names the stalled work, or nil. A stalled node takes no chunks and reports
// that.
func (p *progress) standstill() error {
	if err := p.watch.Standstill(); err != nil {
		return dfs.Errorf(dfs.Unavailable, "this DataNode is stalled (%w); if it does not recover, restart it", err)
	}
	return nil
}

// run logs when work stalls or resumes, until ctx ends.
func (p *progress) run(ctx context.Context, log hclog.Logger) {
	p.watch.Run(ctx, func(stall error) {
		if stall == nil {
			log.Info("this DataNode is no longer stalled")
			return
		}
		log.Error("this DataNode is stalled and rejects new chunks", "what", stall)
	})
}

// registerProgress adds the metrics for a standstill and for dropped log lines.
func (m *metrics) registerProgress(p *progress, droppedLogLines func() uint64) {
	m.registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "dfs_datanode_standstill",
			Help: "1 while this DataNode is stalled; its log names the task.",
		}, func() float64 { return boolToFloat(p.standstill() != nil) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "dfs_datanode_log_lines_dropped_total",
			Help: "Log lines dropped because the log output was blocked.",
		}, func() float64 { return float64(droppedLogLines()) }),
	)
}
