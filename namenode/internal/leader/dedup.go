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
	// worthReturning is how many dropped entries justify a garbage collection.
	worthReturning = 1 << 18
	// returnDelay lets the request that has switched dedup off finish: it counts all chunks, which
	// takes memory too.
	returnDelay = 10 * time.Second

	buildTimeout = 2 * time.Second // then a lookup uses the incomplete index
	// rebuildFactor is how many times as long as its last build took a scope waits for the next.
	rebuildFactor = 20
	maxDedupAge   = 10 * time.Minute // after which a miss has the scope searched for files that were moved in
	maxDedupIdle  = time.Hour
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

type dedupScope struct {
	id          uint64
	entries     map[uint64]DedupEntry // by the first bytes of the digest
	built       chan struct{}         // closed when the walk is over
	begun       time.Time
	rested      time.Time // from when it may be built anew; zero during the walk
	requestedAt time.Time // the last lookup
	full        bool      // some digest found no room
}

// newDedupIndex returns an empty index for at most limit digests.
func newDedupIndex(state dedupReader, limit int) *DedupIndex {
	return &DedupIndex{state: state, limit: limit, builds: make(chan *dedupScope, 64), scopes: make(map[uint64]*dedupScope)}
}

func keyOf(digest dfs.SHA256) uint64 { return binary.BigEndian.Uint64(digest[:]) }

// Find returns an entry for the digest that check has passed. When check says NotFound the entry
// is out of date, and the scope is searched again if that is cheap enough.
func (ix *DedupIndex) Find(ctx context.Context, scopeID uint64, digest dfs.SHA256, check func(DedupEntry) error) (DedupEntry, bool) {
	s := ix.current(scopeID, nil)
	for try := 0; s != nil; try++ {
		entry, found := ix.lookUp(ctx, s, digest)
		stale := !found && time.Since(s.begun) > maxDedupAge
		if found {
			err := check(entry)
			if err == nil {
				return entry, true
			}
			stale = dfs.CodeOf(err) == dfs.NotFound
		}
		if !stale || try > 0 {
			break
		}
		s = ix.current(scopeID, s)
	}
	return DedupEntry{}, false
}

// current returns the index of a scope. It starts building a new one if there is none, or if the existing one is
// stale and may be rebuilt by now. It returns nil while too many scopes wait to be built.
func (ix *DedupIndex) current(id uint64, stale *dedupScope) *dedupScope {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	now, s := time.Now(), ix.scopes[id]
	if s == nil || s == stale && !s.rested.IsZero() && !now.Before(s.rested) {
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

// Record takes in a file that has just been written.
func (ix *DedupIndex) Record(path dfs.Path) {
	ix.mu.Lock()
	idle := len(ix.scopes) == 0
	ix.mu.Unlock()
	if idle {
		return
	}
	var id uint64
	var found []keyed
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

type keyed struct {
	key uint64
	DedupEntry
}

func entriesOf(state *fsm.State, file fsm.Witness) (found []keyed) {
	state.Digests(file, func(digest dfs.SHA256, at int64) { found = append(found, keyed{keyOf(digest), DedupEntry{at, &file}}) })
	return found
}

// add is called with mu held. The later witness wins, since old files are deleted first.
func (ix *DedupIndex) add(s *dedupScope, found []keyed) {
	for _, f := range found {
		_, known := s.entries[f.key]
		if !known && ix.entries >= ix.limit {
			s.full = true
			continue
		}
		if s.entries[f.key] = f.DedupEntry; !known {
			ix.entries++
		}
	}
}

// drop is called with mu held.
func (ix *DedupIndex) drop(id uint64) {
	if s := ix.scopes[id]; s != nil {
		ix.entries -= len(s.entries)
		delete(ix.scopes, id)
	}
}

// Size returns how many digests are indexed, and whether some found no room.
func (ix *DedupIndex) Size() (entries int, full bool) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for _, s := range ix.scopes {
		full = full || s.full
	}
	return ix.entries, full
}

func (ix *DedupIndex) inUse() (ids []uint64) {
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
	var giveBack <-chan time.Time // fires when freed memory is to return to the system
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case s := <-ix.builds:
			ix.build(ctx, s)
		case <-ticker.C:
			if ix.dropUnused() >= worthReturning {
				giveBack = time.After(returnDelay)
			}
		case <-giveBack:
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
	s.rested = time.Now().Add(rebuildFactor * time.Since(began))
}

// dropUnused drops the scopes that are idle, or whose directory is no scope any more. It returns how many entries
// they had.
func (ix *DedupIndex) dropUnused() (dropped int) {
	for _, id := range ix.inUse() {
		var scopeID uint64
		ix.state.Read(func(state *fsm.State) { scopeID, _ = state.ScopeIn(id) })
		ix.mu.Lock()
		if s := ix.scopes[id]; s != nil && (scopeID != id || time.Since(s.requestedAt) > maxDedupIdle) {
			dropped += len(s.entries)
			ix.drop(id)
		}
		ix.mu.Unlock()
	}
	return dropped
}
