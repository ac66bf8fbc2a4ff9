package leader

import (
	"context"
	"encoding/binary"
	"runtime/debug"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has the leader's index from digests to chunks. It is only a hint: Apply validates each
// claim, and a miss only costs space. A scope is a directory tree whose files may share chunks. Its index is built
// when an upload first asks, and is dropped when nobody has asked for a while. A witness is a file that is thought
// to have a chunk.

const (
	// MaxDedupEntries bounds all scopes together: 5 TiB in chunks of the usual size. An entry takes at most
	// 64 bytes, and its witness 24.
	MaxDedupEntries = 1 << 22
	// freeMemoryEntries is how many entries must be dropped at once for their memory to be returned to the system.
	freeMemoryEntries = 1 << 18
	// freeMemoryDelay postpones that until the request that has switched dedup off has finished. That request counts
	// all chunks, which takes memory too.
	freeMemoryDelay = 10 * time.Second

	buildTimeout  = 2 * time.Second  // then a lookup uses the incomplete index
	rebuildFactor = 20               // a scope is not rebuilt for so many times the duration of its last build
	maxDedupAge   = 10 * time.Minute // a miss in an older index has it rebuilt, to find files that were moved in
	maxDedupIdle  = time.Hour        // an index without a lookup for so long is dropped
)

// dedupReader shows the replicated state.
type dedupReader interface {
	Read(look func(*fsm.State))
	Freeze() *fsm.State
}

// DedupEntry is where a file had a chunk.
type DedupEntry struct {
	Position int64        // of the chunk in the file
	Witness  *fsm.Witness // the file
}

// DedupIndex maps the digests of chunks to files that have them. It is safe for concurrent use. Run must be running.
type DedupIndex struct {
	state  dedupReader
	limit  int              // of entries
	builds chan *dedupScope // the scopes that wait for Run to build them

	mu      sync.Mutex // never held while the state is read
	scopes  map[uint64]*dedupScope
	entries int // in all scopes
}

// dedupScope is the index of one scope.
type dedupScope struct {
	id          uint64
	entries     map[uint64]DedupEntry // by the first bytes of the digest
	built       chan struct{}         // closed when the build is over
	begun       time.Time             // when the build was asked for
	rebuildAt   time.Time             // the earliest time for a rebuild; zero until the build is over
	requestedAt time.Time             // the last lookup
	full        bool                  // some digest was left out, because the index was at its limit
}

// newDedupIndex returns an empty index for at most limit digests.
func newDedupIndex(state dedupReader, limit int) *DedupIndex {
	return &DedupIndex{state: state, limit: limit, builds: make(chan *dedupScope, 64), scopes: make(map[uint64]*dedupScope)}
}

func keyOf(digest dfs.SHA256) uint64 { return binary.BigEndian.Uint64(digest[:]) }

// Find returns the entry for a digest in a scope, if there is one and check accepts it. If the scope's index seems
// stale, Find has it rebuilt where that is cheap enough, and tries once more. It seems stale if check returns
// dfs.NotFound, or if an old index lacks the digest.
func (ix *DedupIndex) Find(ctx context.Context, scopeID uint64, digest dfs.SHA256, check func(DedupEntry) error) (DedupEntry, bool) {
	var stale *dedupScope
	for range 2 {
		s := ix.current(scopeID, stale)
		if s == nil {
			break
		}
		entry, found := ix.lookUp(ctx, s, digest)
		seemsStale := !found && time.Since(s.begun) > maxDedupAge
		if found {
			err := check(entry)
			if err == nil {
				return entry, true
			}
			seemsStale = dfs.CodeOf(err) == dfs.NotFound
		}
		if !seemsStale {
			break
		}
		stale = s
	}
	return DedupEntry{}, false
}

// current returns the index of a scope. It starts building a new one if there is none, or if the existing one is the
// index that the caller has found stale and may be rebuilt by now. It returns nil while too many builds wait.
func (ix *DedupIndex) current(id uint64, stale *dedupScope) *dedupScope {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	now, s := time.Now(), ix.scopes[id]
	mayRebuild := s != nil && !s.rebuildAt.IsZero() && !now.Before(s.rebuildAt)
	replace := s == stale && mayRebuild
	if s == nil || replace {
		s = &dedupScope{id: id, entries: make(map[uint64]DedupEntry), built: make(chan struct{}), begun: now}
		select {
		case ix.builds <- s:
		default:
			return nil
		}
		ix.drop(id)
		ix.scopes[id] = s
	}
	s.requestedAt = now
	return s
}

// lookUp waits until the scope is built, or until buildTimeout after its start, and then looks the digest up.
func (ix *DedupIndex) lookUp(ctx context.Context, s *dedupScope, digest dfs.SHA256) (DedupEntry, bool) {
	timeout := time.NewTimer(time.Until(s.begun.Add(buildTimeout)))
	defer timeout.Stop()
	select {
	case <-s.built:
	case <-timeout.C:
	case <-ctx.Done():
	}
	ix.mu.Lock()
	defer ix.mu.Unlock()
	entry, found := s.entries[keyOf(digest)]
	return entry, found
}

// Record adds the chunks of a file that has just been written to the index of its scope, if there is such an index.
func (ix *DedupIndex) Record(path dfs.Path) {
	ix.mu.Lock()
	idle := len(ix.scopes) == 0
	ix.mu.Unlock()
	if idle {
		return
	}
	var id uint64
	var found []keyedEntry
	ix.state.Read(func(state *fsm.State) {
		if file, scopeID, ok := state.WitnessAt(path); ok {
			id, found = scopeID, entriesOf(state, file)
		}
	})
	ix.mu.Lock()
	defer ix.mu.Unlock()
	if s := ix.scopes[id]; s != nil {
		ix.add(s, found)
	}
}

type keyedEntry struct {
	key uint64
	DedupEntry
}

// entriesOf returns an entry for each chunk of a file that has a digest.
func entriesOf(state *fsm.State, file fsm.Witness) (found []keyedEntry) {
	state.Digests(file, func(digest dfs.SHA256, position int64) {
		found = append(found, keyedEntry{keyOf(digest), DedupEntry{position, &file}})
	})
	return found
}

// add puts entries into a scope, as far as the limit allows. A new entry replaces the old one for its digest, since
// old files tend to be deleted first. The caller holds mu.
func (ix *DedupIndex) add(s *dedupScope, found []keyedEntry) {
	for _, f := range found {
		_, known := s.entries[f.key]
		if !known && ix.entries >= ix.limit {
			s.full = true
			continue
		}
		s.entries[f.key] = f.DedupEntry
		if !known {
			ix.entries++
		}
	}
}

// drop removes the index of a scope. The caller holds mu.
func (ix *DedupIndex) drop(id uint64) {
	if s := ix.scopes[id]; s != nil {
		ix.entries -= len(s.entries)
		delete(ix.scopes, id)
	}
}

// Size returns how many digests are indexed, and whether some were left out because the index was at its limit.
func (ix *DedupIndex) Size() (entries int, full bool) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for _, s := range ix.scopes {
		full = full || s.full
	}
	return ix.entries, full
}

func (ix *DedupIndex) scopeIDs() (ids []uint64) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for id := range ix.scopes {
		ids = append(ids, id)
	}
	return ids
}

// Run builds scopes and drops them until ctx ends.
func (ix *DedupIndex) Run(ctx context.Context) error {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	var freeMemory <-chan time.Time // fires when freed memory is to return to the system
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case s := <-ix.builds:
			ix.build(ctx, s)
		case <-ticker.C:
			if ix.dropUnused() >= freeMemoryEntries {
				freeMemory = time.After(freeMemoryDelay)
			}
		case <-freeMemory:
			debug.FreeOSMemory() // an idle process would keep it for minutes
		}
	}
}

// build fills a scope from its files. It stops when the scope is dropped or replaced, or the index is full.
func (ix *DedupIndex) build(ctx context.Context, s *dedupScope) {
	defer close(s.built)
	began, state := time.Now(), ix.state.Freeze()
	state.WalkScope(s.id, func(file fsm.Witness) bool {
		found := entriesOf(state, file)
		ix.mu.Lock()
		defer ix.mu.Unlock()
		if ix.scopes[s.id] != s {
			return false
		}
		ix.add(s, found)
		return ctx.Err() == nil && !s.full
	})
	ix.mu.Lock()
	defer ix.mu.Unlock()
	s.rebuildAt = time.Now().Add(rebuildFactor * time.Since(began))
}

// dropUnused drops the scopes that are idle, or whose directory is no scope any more. It returns how many entries
// they had.
func (ix *DedupIndex) dropUnused() (dropped int) {
	for _, id := range ix.scopeIDs() {
		var scopeID uint64
		ix.state.Read(func(state *fsm.State) { scopeID, _ = state.ScopeIn(id) })
		ix.mu.Lock()
		s := ix.scopes[id]
		stillScope := scopeID == id
		if s != nil && (!stillScope || time.Since(s.requestedAt) > maxDedupIdle) {
			dropped += len(s.entries)
			ix.drop(id)
		}
		ix.mu.Unlock()
	}
	return dropped
}
