package datanode

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/watchdog"
)

// The bounds of what counts as work that goes on. All of them are time during
// which this process ran. The store bounds each disk by itself, in ten seconds;
// the log has no bound, since nobody waits for it.
const (
	// heartbeatStandstill is how long a heartbeat may take before and after its
	// call, which has a deadline of its own.
	heartbeatStandstill = 30 * time.Second
	// maintenanceStandstill is how long a look after the data directories may take.
	maintenanceStandstill = time.Minute
)

// progress is whether the work of a DataNode goes on.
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

// standstill returns what does not go on, nil while everything does. A node whose
// work stands still takes no chunks and says so.
func (p *progress) standstill() error {
	if err := p.watch.Standstill(); err != nil {
		return dfs.Errorf(dfs.Unavailable, "this DataNode is stalled (%w); if it does not recover, restart it", err)
	}
	return nil
}

// run says what stands still, until ctx ends.
func (p *progress) run(ctx context.Context, log hclog.Logger) {
	p.watch.Run(ctx, func(still error) {
		if still == nil {
			log.Info("this DataNode is no longer stalled")
			return
		}
		log.Error("this DataNode is stalled and rejects new chunks", "what", still)
	})
}

// registerProgress adds what this file knows, and the lines of the log that
// nobody has read, to the metrics.
func (m *metrics) registerProgress(p *progress, droppedLogLines func() uint64) {
	m.registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "dfs_datanode_standstill",
			Help: "1 while this DataNode is stalled; its log names the task.",
		}, func() float64 { return boolean(p.standstill() != nil) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "dfs_datanode_log_lines_dropped_total",
			Help: "Log lines dropped because the log output was blocked.",
		}, func() float64 { return float64(droppedLogLines()) }),
	)
}
