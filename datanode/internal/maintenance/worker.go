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
	Copies  int                             // batches of commands to copy or to verify that are carried out at a time, for each disk
	Timeout time.Duration                   // with the source of a copy, for its next 128 KiB
	Allowed func(bytes int64) time.Duration // how long a source may take in total to send so many bytes

	ScrubRate     int64         // bytes of chunks to read again per second; 0 paces each disk by ScrubInterval
	ScrubInterval time.Duration // between the starts of two passes over a disk; 0 is 7 days, or 30 for an HDD
	// RepairShare is the percentage of the time that copies of large chunks get beside clients; 0 is a sixth.
	RepairShare int
	// CacheCopies leaves large copies in the page cache, although no reader has asked for them.
	CacheCopies bool
	// Now is the wall clock that dates the scrubber's passes; nil means time.Now.
	Now func() time.Time
}

// Worker looks after the chunks of one DataNode.
type Worker struct {
	store      *chunkstore.Store
	keeps      *keeps
	suspicions *suspicions
	scrubs     *Scrubs
	commands   *commands
	scrubber   *scrubber
	metrics    *metrics
	log        hclog.Logger
}

// New prepares the maintenance of a store, which begins with Run and with Scrub. Other
// DataNodes are called through peers.
func New(config Config, store *chunkstore.Store, peers *peer.Client, log hclog.Logger) *Worker {
	metrics, keeps := newMetrics(), newKeeps()
	suspicions := newSuspicions(store, metrics, log)
	fetcher := newFetcher(config, store, peers, metrics, log)
	trimmer := newTrimmer(config, store, keeps, peers, metrics, log)
	u := &Worker{
		store: store, keeps: keeps, suspicions: suspicions, scrubs: newScrubs(store, metrics, log), metrics: metrics, log: log,
		commands: newCommands(config, store, fetcher, trimmer, metrics, log),
		scrubber: newScrubber(config, store, metrics, log),
	}
	u.commands.coder = &coder{trimmer: trimmer, confirm: u.Confirm, node: &stripe.Node{
		Self: config.Self, Store: store, Peers: peers, Timeout: config.Timeout, Allowed: config.Allowed,
		Count: func(bytes int) { metrics.stripeRead.Add(float64(bytes)) },
	}}
	return u
}

// Run looks after the data directories, carries out commands, and verifies the chunks that readers suspect, until
// ctx ends. It returns when all of that has stopped. It reports the progress of the directory checks to steps, for
// the watchdog.
func (u *Worker) Run(ctx context.Context, steps *watchdog.Steps) {
	var work sync.WaitGroup
	work.Go(func() { keepStore(ctx, u.store, steps) })
	work.Go(func() { compactStore(ctx, u.store) })
	work.Go(func() { periodically(ctx, func() { u.store.ReattachDirs(ctx) }) })
	work.Go(func() { periodically(ctx, func() { u.store.CheckSizes(ctx, u.paceOfRepair(ctx)) }) })
	work.Go(func() { u.commands.run(ctx) })
	work.Go(func() { u.store.DrainDirs(ctx, u.paceOfRepair(ctx)) })
	work.Go(func() { u.store.KeepPairsApart(ctx, u.paceOfRepair(ctx)) })
	work.Go(func() { u.suspicions.run(ctx) })
	work.Go(func() { u.scrubs.run(ctx, u.paceOfRepair(ctx)) })
	work.Wait()
}

// paceOfRepair returns a function that holds the steps of one job to Config.RepairShare.
func (u *Worker) paceOfRepair(ctx context.Context) func(step func()) {
	pace := &pacer{clients: &u.commands.clients}
	return func(step func()) { pace.do(ctx, u.commands.largeRest, step) }
}

// Scrub reads all chunks again, pass after pass, until ctx ends. The store has to be
// loaded.
func (u *Worker) Scrub(ctx context.Context) { u.scrubber.run(ctx) }

// Progress tells how far Scrub has come.
func (u *Worker) Progress() (state chunkstore.ScrubState) { return u.scrubber.progress() }

// ProgressIn is Progress for one data directory.
func (u *Worker) ProgressIn(dir string) chunkstore.ScrubState { return u.scrubber.progressIn(dir) }

// ScrubOverdue tells by how much a running pass has exceeded the interval; 0 if none has.
func (u *Worker) ScrubOverdue() time.Duration { return u.scrubber.overdue() }

// Take puts the commands of a response, given by a leader of an era, into their queues. It
// does not wait, and is not for concurrent use.
func (u *Worker) Take(era chunkstore.Era, list []protocol.Command) { u.commands.take(era, list) }

// ServedClient takes note of a client's request that has just ended. Commands are carried out more
// slowly while clients keep the node busy.
func (u *Worker) ServedClient(took time.Duration) { u.commands.clients.add(took) }

// Suspect has a chunk read again soon, because a reader found it bad.
func (u *Worker) Suspect(id dfs.ChunkID) { u.suspicions.raise(id) }

// Scrubs returns the scrubs that operators have requested. Run carries them out.
func (u *Worker) Scrubs() *Scrubs { return u.scrubs }

// Promise records a promise to another DataNode that this node keeps a replica, so that it cannot be trimmed here for
// a while (keep.go). Ok is false if the replica is about to be given up, or too many promises are open. Otherwise the
// caller reads the replica next, and must tell settle whether it is good.
func (u *Worker) Promise(id dfs.ChunkID) (settle func(good bool), ok bool) {
	return u.keeps.promise(id)
}

// Discard removes each of the given replicas for which one of the peers rereads its own copy and promises to keep
// it. It is for a disk that must be removed although its chunks do not fit on the node's other disks.
func (u *Worker) Discard(ctx context.Context, chunks []chunkstore.Info, peers []protocol.Target) {
	if len(peers) == 0 {
		return
	}
	trims := make([]*trim, len(chunks))
	for i, chunk := range chunks {
		command := protocol.Command{Chunk: chunk.ID, Size: chunk.Size, CRC32C: chunk.CRC32C, Retained: peers, Keep: 1}
		trims[i] = &trim{Command: command, fence: ctx.Err}
	}
	for i, err := range u.commands.coder.trimmer.trim(ctx, trims...) {
		if err != nil {
			u.log.Debug("a replica on a disk that is being removed stays", "chunk", chunks[i].ID, "error", err)
		}
	}
}

// Collectors are for /metrics.
func (u *Worker) Collectors() []prometheus.Collector {
	return append(u.metrics.collectors(), prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dfs_datanode_scrub_overdue_seconds", Help: "By how much the scrub of the slowest disk has exceeded -scrub-interval; 0 while all are on time.",
	}, func() float64 { return u.ScrubOverdue().Seconds() }))
}
