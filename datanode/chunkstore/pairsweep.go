package chunkstore

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/capacity"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// A sweep looks for pairs (two shards of one stripe; see pairs.go) that share a disk.
// It asks the leader for the partners of chunks, and reads no chunk. Pairs that share a
// disk are reported in each heartbeat until they are separated. If the leader cannot tell yet which two of
// several shards will stay, and some of them share a disk, the pairs count as not checked until it can.
//
// The leader names partners by the replicas that were reported. So a request for a sweep passes through
// these stages, and is not carried out before the leader has everything that was held when it was made.
const (
	sweepRequested = iota // until the next report begins
	sweepReporting        // until a report has left nothing to tell
	sweepReady            // until KeepPairsApart takes it
	sweepRunning          // until the sweep ends
	sweepStages           // the number of stages
)

const (
	// maxSweptChunks bounds the single chunks that wait for a sweep. Beyond it all chunks are swept.
	maxSweptChunks = 1 << 16
	// sweepRetry is the pause after a sweep that no leader has answered.
	sweepRetry = 2 * time.Second
	// Pairs that could not be separated are tried again after separateRetry, and separateRetryPerPair for each.
	separateRetry        = 10 * time.Second
	separateRetryPerPair = 10 * time.Millisecond
	// warnInterval is how often such a pair is logged.
	warnInterval = 10 * time.Minute
)

// pair has the lower ID first.
type pair [2]dfs.ChunkID

func pairOf(a, b dfs.ChunkID) pair { return pair{min(a, b), max(a, b)} }

// sweep is a request to look for pairs on one disk.
type sweep struct {
	all      bool          // sweep all chunks
	chunks   []dfs.ChunkID // unless all
	doubtful bool          // until the sweep has ended, heartbeats say that the pairs are not checked
}

func (s *sweep) add(other sweep) {
	s.doubtful = s.doubtful || other.doubtful
	s.chunks = append(s.chunks, other.chunks...)
	if s.all || other.all || len(s.chunks) > maxSweptChunks {
		s.all = true
		s.chunks = nil
	}
}

// sweeper owns the sweeps, and the pairs that they have found.
type sweeper struct {
	due chan struct{} // holds a token when there is new work

	// Of KeepPairsApart alone.
	retryAt time.Time // zero while no retry is planned
	warned  time.Time // when a pair that stays on one disk was last logged

	mu      sync.Mutex                  // guards what follows
	stages  [sweepStages]sweep          // the merged requests of each stage
	devices []uint64                    // of the volumes, at the last report
	shared  map[dfs.ChunkID]dfs.ChunkID // the pairs that the leader relies on and that share a disk
	queue   map[pair]struct{}           // to be separated

	undecided map[dfs.ChunkID]struct{} // shards that share a disk with one that may become their partner
}

func newSweeper() *sweeper {
	return &sweeper{
		due: make(chan struct{}, 1), shared: make(map[dfs.ChunkID]dfs.ChunkID), queue: make(map[pair]struct{}),
		undecided: make(map[dfs.ChunkID]struct{}),
	}
}

func (w *sweeper) wake() {
	select {
	case w.due <- struct{}{}:
	default: // it will look anyway
	}
}

// pass moves the requests of one stage to another, and returns them.
func (w *sweeper) pass(from, to int) sweep {
	w.mu.Lock()
	defer w.mu.Unlock()
	passed := w.stages[from]
	w.stages[from] = sweep{}
	w.stages[to].add(passed)
	return passed
}

func (w *sweeper) endSweep() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stages[sweepRunning] = sweep{}
}

func (w *sweeper) enqueue(p pair) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queue[p] = struct{}{}
	w.wake()
}

func (w *sweeper) dequeue() (pair, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for p := range w.queue {
		delete(w.queue, p)
		return p, true
	}
	return pair{}, false
}

// record stores what a sweep has found for a chunk: the partner that shares its disk (0 for none), and whether
// it is undecided. It queues such a pair for separation, and tells whether the next heartbeat will differ.
func (w *sweeper) record(id, partner dfs.ChunkID, undecided bool) (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, wasUndecided := w.undecided[id]
	delete(w.undecided, id)
	if undecided {
		w.undecided[id] = struct{}{}
	}
	before := len(w.shared)
	delete(w.shared, id)
	if partner != 0 {
		p := pairOf(id, partner)
		w.shared[p[0]] = p[1]
		w.queue[p] = struct{}{}
	}
	return len(w.shared) != before || undecided != wasUndecided
}

// separated forgets a pair, and tells whether it was reported.
func (w *sweeper) separated(p pair) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.shared[p[0]] != p[1] {
		return false
	}
	delete(w.shared, p[0])
	return true
}

func (w *sweeper) countOpen() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.shared) + len(w.undecided)
}

// openChunks returns the chunks of pairs that share a disk, and the undecided ones. They are swept until that
// is resolved.
func (w *sweeper) openChunks() []dfs.ChunkID {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(w.shared)), maps.Keys(w.undecided))
}

// SweepPairs asks for a sweep of all chunks. With doubtful, PairReport says that the pairs are not
// checked until it has ended. In a cluster without pairs it does nothing.
func (s *Store) SweepPairs(doubtful bool) { s.requestSweep(sweep{all: true, doubtful: doubtful}) }

// SweepChunk is SweepPairs for one chunk that may have come to lie beside its partner.
func (s *Store) SweepChunk(id dfs.ChunkID, doubtful bool) {
	s.requestSweep(sweep{chunks: []dfs.ChunkID{id}, doubtful: doubtful})
}

func (set *volumeSet) requestSweep(request sweep) {
	if !set.partners.enabled.Load() {
		return
	}
	set.sweeper.mu.Lock()
	defer set.sweeper.mu.Unlock()
	set.sweeper.stages[sweepRequested].add(request)
	if request.doubtful {
		set.chunks.Hurry()
	}
}

// BeginReport must be called before Report or ReportPage. The caller calls complete if that report was
// acknowledged and the leader then knows all chunks that were held. That lets the waiting sweeps run.
func (s *Store) BeginReport() (complete func()) {
	s.sweeper.pass(sweepRequested, sweepReporting)
	return func() {
		if ready := s.sweeper.pass(sweepReporting, sweepReady); ready.all || len(ready.chunks) > 0 {
			s.sweeper.wake()
		}
	}
}

// PairReport returns what a heartbeat says about pairs. It is to be called after Report or ReportPage, so
// that it covers their chunks.
func (s *Store) PairReport() protocol.PairReport {
	free := freeByDevice(s.slotVolumes(nil))
	report := protocol.PairReport{Slots: min(max(len(free), 1), dfs.MaxShardsPerNode), PairSpace: capacity.PairSpace(slices.Collect(maps.Values(free)))}
	for _, v := range s.leavingTheirDisks(nil) {
		report.PairSpace = max(0, report.PairSpace-s.tally(v.Index).Used)
	}
	if !s.partners.enabled.Load() {
		return report
	}
	if s.devicesChanged() {
		s.SweepPairs(true)
	}
	w := s.sweeper
	w.mu.Lock()
	defer w.mu.Unlock()
	report.PairsChecked = len(w.undecided) == 0 && !slices.ContainsFunc(w.stages[:], func(waiting sweep) bool { return waiting.doubtful })
	report.SharedPairs = int64(len(w.shared))
	for id := range w.shared {
		if len(report.Shared) == protocol.MaxSharedPairs {
			break
		}
		report.Shared = append(report.Shared, id)
	}
	return report
}

// devicesChanged tells whether a directory has come into service since the last call, or is on another
// device now. The first call says so too.
func (s *Store) devicesChanged() bool {
	var devices []uint64
	for _, v := range s.volumes() {
		devices = append(devices, v.Device())
	}
	s.sweeper.mu.Lock()
	defer s.sweeper.mu.Unlock()
	changed := !slices.Equal(devices, s.sweeper.devices)
	s.sweeper.devices = devices
	return changed
}

// KeepPairsApart sweeps, and separates pairs, until ctx ends. It does each move through pace, which may
// delay it. Sweeps come first, so that the leader soon knows of all pairs that are at risk.
func (s *Store) KeepPairsApart(ctx context.Context, pace func(step func())) {
	if s.WaitLoaded(ctx) != nil {
		return
	}
	w := s.sweeper
	for ctx.Err() == nil {
		if err := s.runSweep(ctx); err != nil {
			s.log.Debug("the sweep for pairs on one disk is repeated", "error", err)
			_ = dfs.Sleep(ctx, sweepRetry) // the loop looks at ctx
			continue
		}
		if p, ok := w.dequeue(); ok {
			pace(func() { s.separateQueued(ctx, p) })
			continue
		}
		var retry <-chan time.Time
		if left := w.countOpen(); left > 0 {
			retry = time.After(time.Until(w.nextRetry(left)))
		}
		select {
		case <-ctx.Done():
		case <-w.due:
		case <-retry:
			w.retryAt = time.Time{}
			s.requestSweep(sweep{chunks: w.openChunks()})
		}
	}
}

// nextRetry returns when so many pairs that could not be separated are swept again.
func (w *sweeper) nextRetry(pairs int) time.Time {
	if w.retryAt.IsZero() {
		w.retryAt = time.Now().Add(separateRetry + time.Duration(pairs)*separateRetryPerPair)
	}
	return w.retryAt
}

// runSweep carries out the requests that are ready. After a failure they are ready again.
func (s *Store) runSweep(ctx context.Context) error {
	request := s.sweeper.pass(sweepReady, sweepRunning)
	var err error
	if request.all {
		err = s.sweepAll(ctx)
	} else {
		err = s.sweepSome(ctx, request.chunks)
	}
	if err != nil {
		s.sweeper.pass(sweepRunning, sweepReady)
		return err
	}
	s.sweeper.endSweep()
	if request.doubtful {
		s.Hurry()
	}
	return nil
}

func (s *Store) sweepAll(ctx context.Context) error {
	for page := s.List(0, protocol.MaxSiblingChunks); len(page) > 0; page = s.List(page[len(page)-1].ID, protocol.MaxSiblingChunks) {
		if err := s.sweepPage(ctx, page); err != nil {
			return err
		}
	}
	return s.sweepSome(ctx, s.sweeper.openChunks()) // some may not be held any more
}

func (s *Store) sweepSome(ctx context.Context, ids []dfs.ChunkID) error {
	for some := range slices.Chunk(ids, protocol.MaxSiblingChunks) {
		var page []Info
		for _, id := range some {
			info, _ := s.Stat(id) // the leader is not asked about a chunk that is gone: it has no size
			page = append(page, info)
		}
		if err := s.sweepPage(ctx, page); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) sweepPage(ctx context.Context, page []Info) error {
	a, err := s.askLeader(ctx, page)
	if err != nil {
		return err
	}
	for _, chunk := range page {
		siblings := a.siblings[chunk.ID]
		sharesItsDisk := func(other dfs.ChunkID) bool { return s.shareADisk(chunk.ID, other) }
		partner := siblings.Partner
		if partner != 0 && !sharesItsDisk(partner) {
			partner = 0 // apart already, so nothing to record
		}
		undecided := siblings.Undecided && slices.ContainsFunc(siblings.Others, sharesItsDisk)
		if s.sweeper.record(chunk.ID, partner, undecided) {
			s.Hurry()
		}
	}
	return nil
}

func (s *Store) separateQueued(ctx context.Context, p pair) {
	w := s.sweeper
	err := s.Separate(ctx, p[0], p[1])
	if !s.shareADisk(p[0], p[1]) {
		if w.separated(p) {
			s.Hurry()
		}
		return
	}
	if ctx.Err() == nil && time.Since(w.warned) > warnInterval {
		w.warned = time.Now()
		s.log.Warn("two shards of a stripe stay on one disk for now", "chunk", p[0], "partner", p[1], "error", err)
	}
}
