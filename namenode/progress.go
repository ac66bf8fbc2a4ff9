package namenode

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/watchdog"
	"github.com/dfs-go/dfs-go/internal/runclock"
)

// These timeouts decide when a NameNode counts as stalled, and what happens then. They count only time during which
// this process ran, and are longer than a machine that is merely overloaded needs. The disk has its own timeout,
// Config.DiskTimeout, which ends the process. The log output has none, since nobody waits for it.
const (
	// standstillAfter is how long applying entries, or Raft's main loop, may make no progress. The limit is raised to
	// DiskTimeout plus standstillMargin if that is longer, so that a hung disk is reported as the cause.
	standstillAfter  = 15 * time.Second
	standstillMargin = 5 * time.Second
	// handOverTime is how long a leader that stands still tries to hand over
	// before it leaves the group.
	handOverTime = 5 * time.Second
	// endAfter is how long a NameNode that does not lead may stand still before it
	// leaves the group.
	endAfter = 15 * time.Second

	loopPause = time.Second // between two probes of Raft's main loop
)

// progress is the watchdog of a NameNode. It notices when applying entries or Raft's main loop is stalled.
type progress struct {
	*self
	background *sync.WaitGroup // of the NameNode

	// Each of these counts the steps of one kind of work.
	applies  watchdog.Steps // entries that are applied, and pieces of snapshots that are restored
	loop     watchdog.Steps // probes of Raft's main loop
	received watchdog.Steps // pieces of snapshots from the leader
}

func newProgress(n *self, background *sync.WaitGroup) *progress {
	limit := max(standstillAfter, n.config.DiskTimeout+standstillMargin)
	p := &progress{self: n, background: background}
	p.member.Watch = watchdog.NewWatch(
		watchdog.Work{Name: "applying the Raft log", Limit: limit, Look: p.applies.Look},
		watchdog.Work{Name: "Raft's main loop", Limit: limit, Look: p.lookAtLoop},
	)
	return p
}

// lookAtLoop returns a counter that grows while Raft's main loop makes progress. The loop responds to nobody while a
// snapshot is received or restored, so those steps count too.
func (p *progress) lookAtLoop() (mark uint64, underWay bool) {
	mark, underWay = p.loop.Look()
	return mark + p.steps(), underWay
}

// steps grows while a snapshot is received or restored, and while entries are applied.
func (p *progress) steps() uint64 {
	received, _ := p.received.Look()
	applied, _ := p.applies.Look()
	return received + applied
}

// standstill returns an error that names the stalled task, or nil.
func (p *progress) standstill() error { return p.member.Watch.Standstill() }

// run reacts to stalls until ctx ends. A stalled leader hands its leadership over, because nobody else is elected
// while its heartbeats go on. If the handover fails, or if the stall lasts for endAfter, the NameNode leaves the
// group and the process ends.
func (p *progress) run(ctx context.Context) {
	p.background.Go(func() {
		p.loop.Repeat(ctx, loopPause, func() { p.group.AskLoop(ctx) })
	})
	stop := func() {} // cancels the endAfter timer of the current stall
	p.member.Watch.Run(ctx, func(still error) {
		if still == nil {
			p.logger.Info("this NameNode is no longer stalled")
			stop()
			return
		}
		p.logger.Error("this NameNode is stalled", "what", still)
		timer := runclock.AfterFunc(endAfter, func() { p.abandon(still) })
		stop = timer.Stop
		p.background.Go(func() { p.yield(ctx, still) })
	})
	stop()
}

// yield hands the leadership over, if this NameNode has it. If the handover fails, it leaves the group. The argument
// still is the error that names the stalled task.
func (p *progress) yield(ctx context.Context, still error) {
	waiting, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	response := make(chan error, 1)
	// Yield may block on the stalled task in spite of its context, so it runs in a goroutine that is left behind then.
	go func() { response <- p.group.Yield(waiting) }()
	var err error
	select {
	case err = <-response:
	case <-waiting.Done():
		err = dfs.Errorf(dfs.Timeout, "it did not complete within %s", handOverTime)
	}
	switch {
	case ctx.Err() != nil || dfs.CodeOf(err) == dfs.NotLeader: // it is stopping, or has no leadership to hand over
	case err == nil:
		p.logger.Warn("leadership was transferred because this NameNode is stalled")
	case p.standstill() != nil: // the handover has failed, and the stall goes on
		p.logger.Error("leadership could not be transferred", "error", err)
		p.abandon(still)
	}
}

// abandon leaves the group and has the process end.
func (p *progress) abandon(still error) {
	p.group.Abandon(dfs.Errorf(dfs.Internal, "this NameNode is stalled (%w), so it exits to let the others continue; start it again", still))
}

// register adds the metrics of stalls: of the NameNode, and of its log output.
func (p *progress) register(registry *prometheus.Registry) {
	registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "dfs_namenode_standstill",
			Help: "1 while this NameNode is stalled; its log names the task.",
		}, func() float64 {
			if p.standstill() != nil {
				return 1
			}
			return 0
		}),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "dfs_namenode_log_lines_dropped_total",
			Help: "Log lines dropped because the log output was blocked.",
		}, func() float64 { return float64(p.config.DroppedLogLines()) }),
	)
}
