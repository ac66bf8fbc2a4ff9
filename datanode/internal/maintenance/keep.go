package maintenance

import (
	"maps"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// promiseLifetime is how long a node keeps a replica at least that it has
	// confirmed. It is three times as long as the asker may act on the response.
	promiseLifetime = 3 * trimBound

	// maxPromises bounds what is promised at a time. Beyond it nothing is
	// confirmed, which costs a trim, and no data. It allows 17,000 trims a second.
	maxPromises = 1 << 18
	// sweepInterval is how often promises that are over are forgotten.
	sweepInterval = time.Second
)

// keeps is which replicas this node is about to give up, and which it has
// promised to keep, so that two nodes never give theirs up trusting each other.
//
// Whoever trims first marks its replica as going, then asks the retained replicas, and
// unmarks it when it has given the replica up or decided to keep it. Whoever is
// asked looks for the mark first, and reads its replica then. That order alone
// makes trimming safe, however slow messages and nodes are: take of all that
// ever trim a chunk, and were confirmed, the one that marked last. Each of its
// retained replicas was asked after that moment. If one of them were a trimmer, it had
// marked before; so when it was asked it was still marked, and refused, or had
// given its replica up, and found nothing to confirm (what a disk has not yet
// finished to remove is not held any more, either). So none of them is a
// trimmer: as many replicas as the command wants are read, found good, and stay.
//
// The promise is a second wall: whoever has confirmed does not even begin to
// give up its own replica while the asker may be counting on it. That one rests
// on clocks, but each only on its own and on none being set: the asker acts
// within trimBound of the moment before it asked, the promise is made after
// that moment, and holds for three times as long. If it runs out all the same,
// because the asker was stopped in between, the first wall stands: the asker's
// mark is there as long as it may act, and it confirms nothing to anyone.
//
// Nothing of this needs to survive a restart: a node that was restarted does not
// act on answers that it got before.
type keeps struct {
	mu       sync.Mutex
	going    map[dfs.ChunkID]struct{} // guarded by mu
	promised map[dfs.ChunkID]promise  // guarded by mu
	swept    time.Time                // guarded by mu
}

// promise is made before the replica is read, and ends with the lifetime after
// that, or at once if the replica was not good.
type promise struct {
	reading int // answers being found
	until   time.Time
	read    time.Time // when it was last read and found good
}

func (p promise) holds(now time.Time) bool { return p.reading > 0 || now.Before(p.until) }

func newKeeps() *keeps {
	return &keeps{going: make(map[dfs.ChunkID]struct{}), promised: make(map[dfs.ChunkID]promise)}
}

// mark notes that a replica is about to be given up. It fails with Conflict when
// that is so already, or when it has been promised. Who marks must unmark.
func (k *keeps) mark(id dfs.ChunkID) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, going := k.going[id]; going {
		return dfs.Errorf(dfs.Conflict, "chunk %s is already being removed", id)
	}
	if k.promised[id].holds(time.Now()) {
		return dfs.Errorf(dfs.Conflict, "another DataNode counts on chunk %s here", id)
	}
	k.going[id] = struct{}{}
	return nil
}

func (k *keeps) unmark(id dfs.ChunkID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.going, id)
}

// promise promises to keep a replica, unless it is about to be given up. The
// caller reads the replica then, and says whether it is good.
func (k *keeps) promise(id dfs.ChunkID) (settle func(good bool), ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, going := k.going[id]; going {
		return nil, false
	}
	p, known := k.promised[id]
	if !known && !k.hasCapacity() {
		return nil, false
	}
	p.reading++
	k.promised[id] = p
	return func(good bool) { k.settle(id, good) }, true
}

func (k *keeps) settle(id dfs.ChunkID, good bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	p := k.promised[id]
	p.reading--
	if good {
		p.until = now.Add(promiseLifetime)
	}
	if k.promised[id] = p; !p.holds(now) {
		delete(k.promised, id)
	}
}

// recordRead notes that a replica, which is being promised, was read and found good.
func (k *keeps) recordRead(id dfs.ChunkID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.promised[id]
	p.read = time.Now()
	k.promised[id] = p
}

// readLately tells whether that was so within the lifetime of a promise.
func (k *keeps) readLately(id dfs.ChunkID) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return time.Since(k.promised[id].read) < promiseLifetime
}

// hasCapacity is called with mu held.
func (k *keeps) hasCapacity() bool {
	if now := time.Now(); now.Sub(k.swept) >= sweepInterval {
		k.swept = now
		maps.DeleteFunc(k.promised, func(_ dfs.ChunkID, p promise) bool { return !p.holds(now) })
	}
	return len(k.promised) < maxPromises
}
