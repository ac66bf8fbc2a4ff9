package maintenance

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// scrubSaveInterval is how often the position is saved at most. After a crash, the chunks since the last save
	// are read twice, which harms nothing.
	scrubSaveInterval = time.Minute

	// scrubRetry is how long a disk that does not respond is left alone.
	scrubRetry = 5 * time.Second

	// countsPerInterval is how often, at most, a pass recounts its remaining chunks within one scrub interval. It
	// recounts because chunks come and go.
	countsPerInterval = 64

	// newDirInterval is how often the scrubber looks for directories that were added.
	newDirInterval = time.Minute

	// The intervals when none is set. A weekly pass over 20 TB would read twice what a hard disk
	// is rated for in a year.
	ssdScrubInterval = 7 * 24 * time.Hour
	hddScrubInterval = 30 * 24 * time.Hour
)

// scrubber reads every chunk again, to find those that the disk has changed before all
// replicas of a chunk are bad. Each data directory has a goroutine and a position of its own.
type scrubber struct {
	config  Config
	store   *chunkstore.Store
	shared  *fixedPace // holds all disks together to Config.ScrubRate, if that is set
	metrics *metrics
	log     hclog.Logger

	mu     sync.Mutex      // guards what follows
	disks  []*diskScrubber // in the order of ScrubDirs; only appended to
	passes int64           // how many passes every disk in service has completed
}

func newScrubber(config Config, store *chunkstore.Store, metrics *metrics, log hclog.Logger) *scrubber {
	if config.Now == nil {
		config.Now = time.Now
	}
	s := &scrubber{config: config, store: store, shared: &fixedPace{rate: config.ScrubRate}, metrics: metrics, log: log.Named("scrub")}
	s.current() // creates the scrubbers of the disks
	return s
}

// current returns a scrubber for each data directory. It first makes those for directories that were added since.
func (s *scrubber) current() []*diskScrubber {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, dir := range s.store.ScrubDirs()[len(s.disks):] {
		d := &diskScrubber{
			store: s.store, dir: dir, pace: s.shared, fixedInterval: s.config.ScrubInterval, now: s.config.Now, metrics: s.metrics,
			log: s.log.With("dir", dir.Path()), unreadable: make(map[dfs.ChunkID]struct{}),
		}
		if s.config.ScrubRate == 0 { // no fixed rate: spread each pass over its interval
			d.pace = &intervalPace{requests: dir.Requests}
		}
		d.shown.Store(new(chunkstore.ScrubState))
		d.passes.Store(s.passes) // so that a new disk does not hold back the node's count
		s.disks = append(s.disks, d)
	}
	return s.disks
}

// run scrubs until ctx ends, pass after pass, from the saved positions. It starts a goroutine for each data
// directory, also for those that are added later.
func (s *scrubber) run(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	started := 0
	for {
		for _, d := range s.current()[started:] {
			work.Go(func() { d.run(ctx, s.countPasses) })
			started++
		}
		if dfs.Sleep(ctx, newDirInterval) != nil {
			return
		}
	}
}

// progressIn returns the progress of one data directory, or the zero state if it is not in service.
func (s *scrubber) progressIn(dir string) chunkstore.ScrubState {
	for _, d := range s.current() {
		if d.dir.Path() == dir && d.dir.Serves() {
			return *d.shown.Load()
		}
	}
	return chunkstore.ScrubState{}
}

// countPasses counts a pass of the node when every disk has completed one more.
func (s *scrubber) countPasses() {
	s.mu.Lock()
	defer s.mu.Unlock()
	least := int64(math.MaxInt64) // stays so if no disk is in service
	for _, d := range s.disks {
		if d.dir.Serves() {
			least = min(least, d.passes.Load())
		}
	}
	if least > s.passes && least < math.MaxInt64 {
		s.metrics.scrubPasses.Add(float64(least - s.passes))
		s.passes = least
	}
}

// progress sums up the progress of the disks in service. The node's pass began with the earliest pass of a disk, and
// is done when the passes of all disks are.
func (s *scrubber) progress() chunkstore.ScrubState {
	sum := chunkstore.ScrubState{Done: true}
	for _, d := range s.current() {
		if !d.dir.Serves() {
			continue
		}
		state := d.shown.Load()
		// Take the earliest start, and the lowest position of an unfinished pass. Zero means none so far.
		startedEarlier := !state.Started.IsZero() && state.Started.Before(sum.Started)
		if sum.Started.IsZero() || startedEarlier {
			sum.Started = state.Started
		}
		isBehind := !state.Done && state.After < sum.After
		if sum.After == 0 || isBehind {
			sum.After = state.After
		}
		if !state.Done {
			sum.Done = false
		}
		sum.Chunks += state.Chunks
		sum.Bytes += state.Bytes
		sum.Damaged += state.Damaged
	}
	if sum.Started.IsZero() { // no pass has begun, or no disk is in service
		sum.Done = false
	}
	return sum
}

// overdue returns by how much the pass of the slowest disk has exceeded its interval; 0 if none has.
func (s *scrubber) overdue() (longest time.Duration) {
	for _, d := range s.current() {
		state := d.shown.Load()
		inPass := !state.Started.IsZero() && !state.Done
		if d.dir.Serves() && inPass {
			longest = max(longest, d.now().Sub(state.Started)-d.interval())
		}
	}
	return longest
}

// diskScrubber scrubs one data directory in the order of the IDs. All but its atomic fields
// belong to one goroutine.
type diskScrubber struct {
	store         *chunkstore.Store
	dir           chunkstore.ScrubDir
	pace          scrubPace
	fixedInterval time.Duration    // see Config.ScrubInterval
	now           func() time.Time // the wall clock
	metrics       *metrics
	log           hclog.Logger

	shown  atomic.Pointer[chunkstore.ScrubState] // a copy of state, for other goroutines
	passes atomic.Int64                          // how many passes were completed since the node started

	state chunkstore.ScrubState
	saved time.Time // when state was last written to the disk

	// Chunks that the disk would not read, in this pass and in the one before.
	unreadable, unreadableBefore map[dfs.ChunkID]struct{}
}

// interval is the time between the beginnings of two passes.
func (s *diskScrubber) interval() time.Duration {
	switch {
	case s.fixedInterval != 0:
		return s.fixedInterval
	case s.dir.Kind() == disk.HDD:
		return hddScrubInterval
	}
	return ssdScrubInterval
}

// run scrubs until ctx ends or the directory goes out of service.
func (s *diskScrubber) run(ctx context.Context, passEnded func()) {
	if !s.dir.Serves() {
		return
	}
	s.resume()
	for s.dir.Serves() {
		if s.state.Done {
			if !sleepUntil(ctx, s.afterStart(s.interval())) {
				return
			}
			s.state = chunkstore.ScrubState{}
		}
		if !s.pass(ctx) {
			s.save()
			return
		}
		s.passes.Add(1)
		// Check again that no disk has two shards of one stripe. This is routine: the pairs are not in doubt.
		const doubtful = false
		s.store.SweepPairs(doubtful)
		passEnded()
	}
}

// afterStart returns the moment that lies d after the start of the pass. The start is a saved wall-clock time; the
// result is on the monotonic clock, for timers.
func (s *diskScrubber) afterStart(d time.Duration) time.Time {
	age := max(0, s.now().Sub(s.state.Started)) // the clock may have been set back since
	return time.Now().Add(d - age)
}

// resume takes up the saved position.
func (s *diskScrubber) resume() {
	var err error
	if s.state, err = s.dir.Load(); err != nil {
		s.log.Warn("the position of the scrubber is lost; it starts from the beginning", "error", err)
	}
	s.saved = time.Now()
	if now := s.now(); s.state.Started.After(now) { // the clock was wrong then or is now
		s.state.Started = now
	}
	s.publish()
}

// publish makes a copy of the state visible to other goroutines.
func (s *diskScrubber) publish() { s.shown.Store(new(s.state)) }

// pass begins or continues a pass over the disk. It returns false if ctx ends, or the directory goes out of service,
// before the pass is complete.
func (s *diskScrubber) pass(ctx context.Context) bool {
	if s.state.Started.IsZero() {
		s.state.Started = s.now()
	}
	s.publish()
	if !s.readRemaining(ctx) || !s.dir.Serves() {
		return false
	}
	s.condemnUnreadable()
	s.state.Done = true
	s.publish()
	s.log.Info("all chunks have been read again", "chunks", s.state.Chunks, "bytes", s.state.Bytes, "damaged", s.state.Damaged, "since", s.state.Started)
	s.save()
	return true
}

// readRemaining checks the chunks after the position, each when the pace allows it. It returns false if ctx ends
// first. Chunks that arrive meanwhile with higher IDs wait for the next pass, or a busy disk would never finish one.
func (s *diskScrubber) readRemaining(ctx context.Context) bool {
	step := scrubStep{first: true}
	step.deadline = s.afterStart(s.interval() - s.interval()/10) // 90% of the interval, to leave time for delays
	var newest dfs.ChunkID
	step.left, newest = s.costLeft(math.MaxUint64) // all remaining chunks
	countedAt := time.Now()
	for chunk := range s.dir.Chunks(s.state.After) {
		if chunk.ID > newest {
			break
		}
		recountInterval := max(scrubSaveInterval, s.interval()/countsPerInterval)
		if time.Since(countedAt) >= recountInterval {
			step.left, _ = s.costLeft(newest)
			countedAt = time.Now()
		}
		step.size = chunk.Size
		if !sleepUntil(ctx, s.pace.next(step)) {
			return false
		}
		began := time.Now()
		for !s.check(chunk) { // the disk does not respond
			if !sleepUntil(ctx, time.Now().Add(scrubRetry)) {
				return false
			}
			began = time.Now()
		}
		step.first = false
		step.lastRead = time.Since(began)
		step.left -= scrubCost(chunk.Size)
		s.publish()
		if time.Since(s.saved) >= scrubSaveInterval {
			s.save()
		}
	}
	return true
}

// costLeft sums up the scrubCost of the chunks after the position whose IDs are at most through. It also returns the
// highest ID among these chunks.
func (s *diskScrubber) costLeft(through dfs.ChunkID) (cost int64, last dfs.ChunkID) {
	for chunk := range s.dir.Chunks(s.state.After) {
		if chunk.ID > through {
			break
		}
		cost += scrubCost(chunk.Size)
		last = chunk.ID
	}
	return cost, last
}

// check reads one chunk, counts it, and moves the position past it. It returns false, and changes nothing, when the
// disk does not respond: a pass that went on would end without having read anything.
func (s *diskScrubber) check(chunk chunkstore.Info) bool {
	err := s.store.Verify(chunk.ID)
	if dfs.CodeOf(err) == dfs.Unavailable {
		return false
	}
	s.state.After = chunk.ID
	switch dfs.CodeOf(err) {
	case dfs.NotFound: // removed meanwhile
		return true
	case dfs.Corrupt: // quarantined and logged by the store
		s.state.Damaged++
		s.metrics.scrubDamaged.Inc()
	case dfs.Internal:
		if disk.IsUnreadable(err) { // a lack of memory or of a permission says nothing about the chunk
			s.unreadable[chunk.ID] = struct{}{}
		}
		s.metrics.scrubUnreadable.Inc()
		s.log.Error("a chunk could not be read again", "chunk", chunk.ID, "error", err)
	}
	s.state.Chunks++
	s.state.Bytes += chunk.Size
	s.metrics.scrubbedChunks.Inc()
	s.metrics.scrubbedBytes.Add(float64(chunk.Size))
	return true
}

// condemnUnreadable quarantines the chunks that the disk failed to read in two passes in a row, provided that it
// read other chunks. Then their sectors are bad, and not a cable or the whole disk, which may recover. It is called
// at the end of a pass, and remembers the unreadable chunks of that pass for the next.
func (s *diskScrubber) condemnUnreadable() {
	othersWereRead := s.state.Chunks > int64(len(s.unreadable))
	for id := range s.unreadable {
		_, twice := s.unreadableBefore[id]
		if !twice || !othersWereRead {
			continue
		}
		err := s.store.Quarantine(id, "the disk could not read it in two passes of the scrubber")
		if err != nil && dfs.CodeOf(err) != dfs.NotFound { // NotFound: the chunk was removed meanwhile
			s.log.Error("an unreadable chunk could not be put into quarantine", "chunk", id, "error", err)
		}
		s.state.Damaged++
		s.metrics.scrubDamaged.Inc()
	}
	s.unreadableBefore = s.unreadable
	s.unreadable = make(map[dfs.ChunkID]struct{})
}

func (s *diskScrubber) save() {
	s.saved = time.Now()
	if err := s.dir.Save(s.state); err != nil && s.dir.Serves() {
		s.log.Warn("the position of the scrubber could not be saved; a restart will read some chunks twice", "error", err)
	}
}

// sleepUntil sleeps until the given time. It returns false if ctx ends first.
func sleepUntil(ctx context.Context, moment time.Time) bool {
	if ctx.Err() != nil {
		return false
	}
	wait := time.Until(moment)
	if wait <= 0 {
		return true
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}
