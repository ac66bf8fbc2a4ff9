package maintenance

import (
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// maxScrubs is how many scrubs may be under way, and how many finished scrubs are remembered. The chunk list of one
// scrub takes half a megabyte at most.
const maxScrubs = 64

// Scrubs runs the scrubs that operators have requested. Unlike the background scrubber, they read at the pace of a
// repair, and bypass the page cache. They take turns chunk by chunk, so that the scrub of a file does not wait for
// the scrub of the whole node. They are kept in memory only. The methods may be called concurrently.
type Scrubs struct {
	store   *chunkstore.Store
	metrics *metrics
	log     hclog.Logger
	wake    chan struct{} // signals to run that a scrub was begun

	mu      sync.Mutex
	running []*scrub // the first has its turn; guarded by mu
	done    []*scrub // the oldest first; guarded by mu
}

// scrub is one requested scrub. All fields but name and state belong to the goroutine of Scrubs.run.
type scrub struct {
	name  dfs.RequestID
	state protocol.ScrubReply // guarded by the mutex of Scrubs

	volumes  int                 // how many data directories were in service when it began
	all      bool                // it reads every chunk of the node, and not a list
	after    dfs.ChunkID         // with all: the last chunk that was read
	last     dfs.ChunkID         // with all: the last chunk to read, so that uploads do not prolong the scrub
	chunks   []dfs.ChunkID       // without all: the chunks that are left to read
	uncached map[string]struct{} // the segment files that were dropped from the page cache
}

func newScrubs(store *chunkstore.Store, metrics *metrics, log hclog.Logger) *Scrubs {
	return &Scrubs{store: store, metrics: metrics, log: log.Named("scrub"), wake: make(chan struct{}, 1)}
}

// Begin starts a scrub and returns its progress. If a scrub with that name is known already, Begin only returns the
// progress of that scrub. Errors: dfs.Invalid, dfs.OverLimit, and those of Store.Ready.
func (s *Scrubs) Begin(request protocol.ScrubRequest) (state protocol.ScrubReply, err error) {
	if _, err := dfs.ParseRequestID(string(request.Name)); err != nil {
		return state, dfs.Errorf(dfs.Invalid, "a scrub name must be a valid request ID: %w", err)
	}
	hasList := len(request.Chunks) > 0
	if request.All == hasList { // both, or neither
		return state, dfs.Errorf(dfs.Invalid, "a scrub needs either all or chunks")
	}
	if err := s.store.Ready(); err != nil {
		return state, err
	}
	job := &scrub{name: request.Name, volumes: inService(s.store), all: request.All, chunks: request.Chunks, uncached: make(map[string]struct{})}
	if job.all {
		job.state.Total = s.store.Totals().Count
		job.last = highestChunkID(s.store)
	} else {
		job.state.Total = int64(len(job.chunks))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.find(job.name); known != nil {
		return known.copyState(), nil
	}
	if len(s.running) >= maxScrubs {
		return state, dfs.Errorf(dfs.OverLimit, "%d scrubs are under way; wait for them, or stop them with 'dfs admin scrub --stop'", maxScrubs)
	}
	s.running = append(s.running, job)
	select {
	case s.wake <- struct{}{}:
	default: // a signal is pending already
	}
	return job.copyState(), nil
}

// inService counts the data directories that are in service.
func inService(store *chunkstore.Store) (volumes int) {
	for _, v := range store.Volumes() {
		if !v.Gone {
			volumes++
		}
	}
	return volumes
}

// highestChunkID finds the highest chunk ID that a store holds. The store only lists the IDs after a given ID, so
// this is a binary search that decides one bit at a time, from the top.
func highestChunkID(store *chunkstore.Store) (id dfs.ChunkID) {
	for bit := dfs.ChunkID(1) << 63; bit > 0; bit >>= 1 {
		candidate := id | bit
		if len(store.List(candidate-1, 1)) > 0 { // some ID is at least candidate
			id = candidate
		}
	}
	return id
}

// State says how far a scrub has come. Errors: dfs.NotFound.
func (s *Scrubs) State(name dfs.RequestID) (protocol.ScrubReply, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.find(name); known != nil {
		return known.copyState(), nil
	}
	return protocol.ScrubReply{}, dfs.Errorf(dfs.NotFound, "it knows no scrub %.80q: it was restarted, or %d others have ended since; scrub again", name, maxScrubs)
}

// Stop ends all running scrubs, and returns how many there were.
func (s *Scrubs) Stop() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	count := len(s.running)
	for len(s.running) > 0 {
		s.running[0].state.Stopped = true
		s.endFirst()
	}
	return count
}

// find returns the running or finished scrub with a name, or nil. The caller holds mu.
func (s *Scrubs) find(name dfs.RequestID) *scrub {
	for _, job := range slices.Concat(s.running, s.done) {
		if job.name == name {
			return job
		}
	}
	return nil
}

func (j *scrub) copyState() protocol.ScrubReply {
	state := j.state
	state.Findings = append([]protocol.ScrubFinding{}, state.Findings...)
	return state
}

// endFirst ends the scrub whose turn it is, and keeps only its result. The caller holds mu.
func (s *Scrubs) endFirst() {
	job := s.running[0]
	s.running = slices.Delete(s.running, 0, 1)
	job.state.Done = true
	s.done = append(s.done, &scrub{name: job.name, state: job.state})
	if len(s.done) > maxScrubs {
		s.done = slices.Delete(s.done, 0, 1)
	}
	state := &job.state
	s.log.Info("a scrub that an operator requested has finished", "name", job.name, "good", state.Good, "damaged", state.Damaged, "unreadable", state.Unreadable, "bytes", state.Bytes, "stopped", state.Stopped)
}

// run carries scrubs out until ctx ends. Pace runs each step when it is due.
func (s *Scrubs) run(ctx context.Context, pace func(step func())) {
	for ctx.Err() == nil {
		if job := s.first(); job != nil {
			pace(func() { s.turn(job) })
			continue
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
		}
	}
}

func (s *Scrubs) first() *scrub {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.running) == 0 {
		return nil
	}
	return s.running[0]
}

// turn reads one chunk for job, which is the first in running, and moves job to the end of running. If no chunk is
// left, it ends the scrub.
func (s *Scrubs) turn(job *scrub) {
	var size int64
	var err error
	id, more := job.next(s.store)
	if more {
		size, err = s.reread(job, id)
	}
	diskLost := !more && inService(s.store) < job.volumes
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case job.state.Done: // it was stopped meanwhile
	case more: // a chunk was read
		s.count(&job.state, id, size, err)
		s.running = append(slices.Delete(s.running, 0, 1), job)
	default: // no chunk is left
		if diskLost {
			// The chunks that the scrub did not find may be lost with the disk, and not deleted. So every chunk that
			// was not read counts as unreadable, and none as gone.
			state := &job.state
			state.Problem = "a data directory has gone out of service, with all its chunks; 'dfs status' says which"
			state.Unreadable = max(state.Unreadable, state.Total-state.Good-state.Damaged)
			state.Gone = 0
		}
		s.endFirst()
	}
}

// next advances the scrub to its next chunk. More is false when none is left.
func (j *scrub) next(store *chunkstore.Store) (id dfs.ChunkID, more bool) {
	if j.all {
		next := store.List(j.after, 1)
		if len(next) == 0 || next[0].ID > j.last {
			return 0, false
		}
		j.after = next[0].ID
		return j.after, true
	}
	if len(j.chunks) == 0 {
		return 0, false
	}
	id, j.chunks = j.chunks[0], j.chunks[1:]
	return id, true
}

// reread drops a chunk from the page cache and verifies it, so that the bytes come from the disk. It fails like
// Store.Verify. A segment file, which many small chunks share, is dropped only once in each scrub: whatever is cached
// of it later was read from the disk since, and the kernel's read-ahead spares a seek for each small chunk.
func (s *Scrubs) reread(job *scrub, id dfs.ChunkID) (size int64, err error) {
	location, err := s.store.Locate(id)
	if err != nil {
		return 0, err
	}
	if _, dropped := job.uncached[location.File]; !dropped {
		switch err := location.Uncache(); {
		case dfs.CodeOf(err) == dfs.Unavailable: // the disk does not respond
			return 0, err
		case err != nil: // when the file is gone or cannot be opened, Verify says what that means
			s.log.Debug("a chunk stays in the page cache", "chunk", id, "error", err)
		case location.Packed: // the file is a segment
			job.uncached[location.File] = struct{}{}
		}
	}
	return location.Size, s.store.Verify(id)
}

// count adds the result of reading one chunk to the state of a scrub and to the metrics.
func (s *Scrubs) count(state *protocol.ScrubReply, id dfs.ChunkID, size int64, err error) {
	code := dfs.CodeOf(err)
	switch code {
	case dfs.NotFound:
		state.Gone++
		return
	case "": // no error
		state.Good++
	case dfs.Corrupt: // quarantined and logged by the store
		state.Damaged++
		s.metrics.scrubDamaged.Inc()
	default:
		size = 0 // only chunks that were read count their bytes
		state.Unreadable++
		s.metrics.scrubUnreadable.Inc()
	}
	state.Bytes += size
	s.metrics.scrubbedChunks.Inc()
	s.metrics.scrubbedBytes.Add(float64(size))
	if err != nil && len(state.Findings) < protocol.MaxScrubFindings {
		state.Findings = append(state.Findings, protocol.ScrubFinding{Chunk: id, Damaged: code == dfs.Corrupt, Problem: dfs.MessageOf(err)})
		if code != dfs.Corrupt {
			s.log.Error("a chunk could not be read again", "chunk", id, "error", err)
		}
	}
}
