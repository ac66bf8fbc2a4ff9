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

// A sweep looks for pairs (two shards of one stripe; see pairs.go) that share a disk. It asks the leader for the
// partners of chunks, and reads no chunk. Each heartbeat reports such pairs until they are separated.
//
// A shard is undecided if the leader cannot name its partner yet, and one of the candidates shares its disk. While
// there is such a shard, heartbeats say that the pairs are not checked.

// The stages of a request for a sweep. The leader derives partners from the replicas that were reported to it. So
// a request waits until the leader has been told of all chunks that were held when the request was made.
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

// markUnchecked is the value of doubtful that makes heartbeats report the pairs as not checked until a sweep ends.
const markUnchecked = true

// pair has the lower ID first.
type pair [2]dfs.ChunkID

func pairOf(a, b dfs.ChunkID) pair { return pair{min(a, b), max(a, b)} }

// sweep is a request to look for pairs on one disk.
type sweep struct {
	all      bool          // sweep all chunks
	chunks   []dfs.ChunkID // unless all
	doubtful bool          // until the sweep has ended, heartbeats say that the pairs are not checked
}

// add merges another request into this one.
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

	// Only KeepPairsApart uses these two.
	retryAt time.Time // zero while no retry is planned
	warned  time.Time // when a pair that stays on one disk was last logged

	mu      sync.Mutex                  // guards what follows
	stages  [sweepStages]sweep          // the merged requests of each stage
	devices []uint64                    // the device of each volume at the last report
	shared  map[dfs.ChunkID]dfs.ChunkID // pairs that the leader relies on and that share a disk, by the lower ID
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
	default: // a wake-up is pending already
	}
}

// promote merges the requests of one stage into another stage, and returns them.
func (w *sweeper) promote(from, to int) sweep {
	w.mu.Lock()
	defer w.mu.Unlock()
	requests := w.stages[from]
	w.stages[from] = sweep{}
	w.stages[to].add(requests)
	return requests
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
	sharedBefore := len(w.shared)
	delete(w.shared, id) // a pair is forgotten when its lower ID is swept
	if partner != 0 {
		p := pairOf(id, partner)
		w.shared[p[0]] = p[1]
		w.queue[p] = struct{}{}
	}
	return len(w.shared) != sharedBefore || undecided != wasUndecided
}

// forgetShared forgets a pair that does not share a disk any more, and tells whether heartbeats were reporting it.
func (w *sweeper) forgetShared(p pair) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.shared[p[0]] != p[1] {
		return false
	}
	delete(w.shared, p[0])
	return true
}

// countUnresolved returns the length of unresolvedChunks.
func (w *sweeper) countUnresolved() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.shared) + len(w.undecided)
}

// unresolvedChunks returns one chunk of each pair that shares a disk, and the undecided shards. They are swept
// again and again until they are resolved.
func (w *sweeper) unresolvedChunks() []dfs.ChunkID {
	w.mu.Lock()
	defer w.mu.Unlock()
	ids := slices.Collect(maps.Keys(w.shared))
	return slices.AppendSeq(ids, maps.Keys(w.undecided))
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
	s.sweeper.promote(sweepRequested, sweepReporting)
	return func() {
		ready := s.sweeper.promote(sweepReporting, sweepReady)
		if ready.all || len(ready.chunks) > 0 {
			s.sweeper.wake()
		}
	}
}

// PairReport returns what a heartbeat says about pairs. It is to be called after Report or ReportPage, so
// that it covers their chunks.
func (s *Store) PairReport() protocol.PairReport {
	free := freeByDevice(s.slotVolumes(nil))
	freePerDisk := slices.Collect(maps.Values(free))
	report := protocol.PairReport{
		Slots:     min(max(len(free), 1), dfs.MaxShardsPerNode),
		PairSpace: capacity.PairSpace(freePerDisk),
	}
	for _, v := range s.leavingTheirDisks(nil) { // the space that drains still need is not free
		report.PairSpace = max(0, report.PairSpace-s.tally(v.Index).Used)
	}
	if !s.partners.enabled.Load() {
		return report
	}
	if s.devicesChanged() {
		s.SweepPairs(markUnchecked)
	}
	w := s.sweeper
	w.mu.Lock()
	defer w.mu.Unlock()
	inDoubt := slices.ContainsFunc(w.stages[:], func(waiting sweep) bool { return waiting.doubtful })
	report.PairsChecked = len(w.undecided) == 0 && !inDoubt
	report.SharedPairs = int64(len(w.shared))
	for id := range w.shared {
		if len(report.Shared) == protocol.MaxSharedPairs {
			break
		}
		report.Shared = append(report.Shared, id)
	}
	return report
}

// devicesChanged tells whether, since its last call, a directory has come into service or has changed its device.
// The first call returns true.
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
		var retry <-chan time.Time // nil, and so never ready, if nothing is unresolved
		if unresolved := w.countUnresolved(); unresolved > 0 {
			retryAt := w.nextRetry(unresolved)
			retry = time.After(time.Until(retryAt))
		}
		select {
		case <-ctx.Done():
		case <-w.due:
		case <-retry:
			w.retryAt = time.Time{}
			s.requestSweep(sweep{chunks: w.unresolvedChunks()})
		}
	}
}

// nextRetry returns when the unresolved pairs are swept again. If no retry is planned, it plans one, with a delay
// that grows with the number of pairs.
func (w *sweeper) nextRetry(pairs int) time.Time {
	if w.retryAt.IsZero() {
		w.retryAt = time.Now().Add(separateRetry + time.Duration(pairs)*separateRetryPerPair)
	}
	return w.retryAt
}

// runSweep carries out the requests that are ready. After a failure they are ready again.
func (s *Store) runSweep(ctx context.Context) error {
	request := s.sweeper.promote(sweepReady, sweepRunning)
	var err error
	if request.all {
		err = s.sweepAll(ctx)
	} else {
		err = s.sweepSome(ctx, request.chunks)
	}
	if err != nil {
		s.sweeper.promote(sweepRunning, sweepReady)
		return err
	}
	s.sweeper.endSweep()
	if request.doubtful {
		s.Hurry()
	}
	return nil
}

func (s *Store) sweepAll(ctx context.Context) error {
	page := s.List(0, protocol.MaxSiblingChunks)
	for len(page) > 0 {
		if err := s.sweepPage(ctx, page); err != nil {
			return err
		}
		page = s.List(page[len(page)-1].ID, protocol.MaxSiblingChunks)
	}
	// List has omitted the unresolved chunks that are not held any more. Sweeping them makes the sweeper forget them.
	return s.sweepSome(ctx, s.sweeper.unresolvedChunks())
}

func (s *Store) sweepSome(ctx context.Context, ids []dfs.ChunkID) error {
	for batch := range slices.Chunk(ids, protocol.MaxSiblingChunks) {
		var page []Info
		for _, id := range batch {
			info, _ := s.Stat(id) // a chunk that is gone gets size 0, so askLeader skips it
			page = append(page, info)
		}
		if err := s.sweepPage(ctx, page); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) sweepPage(ctx context.Context, page []Info) error {
	stripes, err := s.askLeader(ctx, page)
	if err != nil {
		return err
	}
	for _, chunk := range page {
		siblings := stripes.siblings[chunk.ID]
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

// separateQueued tries to separate a pair from the queue. If the pair stays on one disk, it warns, at most once per
// warnInterval.
func (s *Store) separateQueued(ctx context.Context, p pair) {
	w := s.sweeper
	err := s.Separate(ctx, p[0], p[1])
	if !s.shareADisk(p[0], p[1]) { // whatever err says: a pair is also resolved if one shard was removed
		if w.forgetShared(p) {
			s.Hurry()
		}
		return
	}
	if ctx.Err() == nil && time.Since(w.warned) > warnInterval {
		w.warned = time.Now()
		s.log.Warn("two shards of a stripe stay on one disk for now", "chunk", p[0], "partner", p[1], "error", err)
	}
}
