package maintenance

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/internal/stripe"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/watchdog"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// Config says whose chunks are looked after, and at what pace.
type Config struct {
	Self    dfs.NodeID
	Copies  int                             // how many batches of copies or verifications run at a time, for each disk
	Timeout time.Duration                   // how long the source of a copy may take to send the next 128 KiB
	Allowed func(bytes int64) time.Duration // how long a source may take in total to send so many bytes

	ScrubRate     int64         // bytes of chunks to read again per second; 0 paces each disk by ScrubInterval
	ScrubInterval time.Duration // between the starts of two passes over a disk; 0 is 7 days, or 30 for an HDD
	// RepairShare is the percentage of the time that copies of large chunks, and other jobs that read or move many
	// chunks, get while clients keep the node busy. 0 selects a sixth.
	RepairShare int
	// CacheCopies leaves large copies in the page cache, although no reader has asked for them.
	CacheCopies bool
	// Now is the wall clock that dates the scrubber's passes; nil means time.Now.
	Now func() time.Time
}

// Worker looks after the chunks of one DataNode.
type Worker struct {
	store      *chunkstore.Store
	keeps      *keeps      // the replicas that are being trimmed, or that this node has promised to keep
	suspicions *suspicions // the chunks that readers have reported as bad
	scrubs     *Scrubs     // the scrubs that operators have requested
	commands   *commands   // the commands of the leader
	scrubber   *scrubber   // the periodic background scrub
	metrics    *metrics
	log        hclog.Logger
}

// New prepares the maintenance of a store, which begins with Run and with Scrub. Other
// DataNodes are called through peers.
func New(config Config, store *chunkstore.Store, peers *peer.Client, log hclog.Logger) *Worker {
	metrics := newMetrics()
	keeps := newKeeps()
	suspicions := newSuspicions(store, metrics, log)
	fetcher := newFetcher(config, store, peers, metrics, log)
	trimmer := newTrimmer(config, store, keeps, peers, metrics, log)
	w := &Worker{
		store: store, keeps: keeps, suspicions: suspicions, scrubs: newScrubs(store, metrics, log), metrics: metrics, log: log,
		commands: newCommands(config, store, fetcher, trimmer, metrics, log),
		scrubber: newScrubber(config, store, metrics, log),
	}
	w.commands.coder = &coder{trimmer: trimmer, confirm: w.Confirm, node: &stripe.Node{
		Self: config.Self, Store: store, Peers: peers, Timeout: config.Timeout, Allowed: config.Allowed,
		Count: func(bytes int) { metrics.stripeRead.Add(float64(bytes)) },
	}}
	return w
}

// Run looks after the data directories, carries out commands, and verifies the chunks that readers suspect, until
// ctx ends. It returns when all of that has stopped. It reports the progress of the directory checks to steps, for
// the watchdog.
func (w *Worker) Run(ctx context.Context, steps *watchdog.Steps) {
	var work sync.WaitGroup
	work.Go(func() { keepStore(ctx, w.store, steps) })
	work.Go(func() { compactStore(ctx, w.store) })
	work.Go(func() { periodically(ctx, func() { w.store.ReattachDirs(ctx) }) })
	work.Go(func() { periodically(ctx, func() { w.store.CheckSizes(ctx, w.paceOfRepair(ctx)) }) })
	work.Go(func() { w.commands.run(ctx) })
	work.Go(func() { w.store.DrainDirs(ctx, w.paceOfRepair(ctx)) })
	work.Go(func() { w.store.KeepPairsApart(ctx, w.paceOfRepair(ctx)) })
	work.Go(func() { w.suspicions.run(ctx) })
	work.Go(func() { w.scrubs.run(ctx, w.paceOfRepair(ctx)) })
	work.Wait()
}

// paceOfRepair returns a function through which one background job runs each of its steps. While clients keep the
// node busy, the function pauses between the steps, so that the job gets only Config.RepairShare of the time.
func (w *Worker) paceOfRepair(ctx context.Context) func(step func()) {
	pace := &pacer{clients: &w.commands.clients}
	return func(step func()) { pace.do(ctx, w.commands.largeRest, step) }
}

// Scrub reads all chunks again, pass after pass, until ctx ends. The store has to be
// loaded.
func (w *Worker) Scrub(ctx context.Context) { w.scrubber.run(ctx) }

// Progress tells how far Scrub has come.
func (w *Worker) Progress() (state chunkstore.ScrubState) { return w.scrubber.progress() }

// ProgressIn is Progress for one data directory.
func (w *Worker) ProgressIn(dir string) chunkstore.ScrubState { return w.scrubber.progressIn(dir) }

// ScrubOverdue tells by how much a running pass has exceeded the interval; 0 if none has.
func (w *Worker) ScrubOverdue() time.Duration { return w.scrubber.overdue() }

// Take queues the commands of a heartbeat response. The era identifies the leader that sent the response. Take does
// not wait, and is not for concurrent use.
func (w *Worker) Take(era chunkstore.Era, list []protocol.Command) { w.commands.take(era, list) }

// ServedClient takes note of a client's request that has just ended. Commands are carried out more
// slowly while clients keep the node busy.
func (w *Worker) ServedClient(took time.Duration) { w.commands.clients.add(took) }

// Suspect has a chunk read again soon, because a reader found it bad.
func (w *Worker) Suspect(id dfs.ChunkID) { w.suspicions.raise(id) }

// Scrubs returns the scrubs that operators have requested. Run carries them out.
func (w *Worker) Scrubs() *Scrubs { return w.scrubs }

// Promise records a promise to another DataNode that this node keeps a replica, so that it cannot be trimmed here for
// a while (keep.go). Ok is false if the replica is about to be given up, or too many promises are open. Otherwise the
// caller reads the replica next, and must tell settle whether it is good.
func (w *Worker) Promise(id dfs.ChunkID) (settle func(good bool), ok bool) {
	return w.keeps.promise(id)
}

// Discard trims replicas without a command from the leader. It removes a replica only if at least one of the peers
// rereads its own replica and promises to keep it. Discard is for a disk that must be removed although its chunks do
// not fit on the node's other disks.
func (w *Worker) Discard(ctx context.Context, chunks []chunkstore.Info, peers []protocol.Target) {
	if len(peers) == 0 {
		return
	}
	trims := make([]*trim, len(chunks))
	for i, chunk := range chunks {
		command := protocol.Command{Chunk: chunk.ID, Size: chunk.Size, CRC32C: chunk.CRC32C, Retained: peers, Keep: 1}
		trims[i] = &trim{Command: command, fence: ctx.Err} // no leader is involved, so only ctx can void the trim
	}
	for i, err := range w.commands.trimmer.trim(ctx, trims...) {
		if err != nil {
			w.log.Debug("a replica on a disk that is being removed stays", "chunk", chunks[i].ID, "error", err)
		}
	}
}

// Collectors are for /metrics.
func (w *Worker) Collectors() []prometheus.Collector {
	return append(w.metrics.collectors(), prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dfs_datanode_scrub_overdue_seconds", Help: "By how much the scrub of the slowest disk has exceeded -scrub-interval; 0 while all are on time.",
	}, func() float64 { return w.ScrubOverdue().Seconds() }))
}
