package maintenance

import (
	"maps"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// promiseLifetime is how long a node keeps a replica, at least, after confirming it. That is three times as
	// long as the asking node may act on the confirmation.
	promiseLifetime = 3 * trimBound

	// maxPromises is how many replicas may be promised at a time; it allows 17,000 trims a second. At the limit the
	// node refuses to confirm further replicas, so their trims fail, but no data is lost.
	maxPromises = 1 << 18
	// sweepInterval is how often promises that are over are forgotten.
	sweepInterval = time.Second
)

// keeps records which replicas this node is about to give up, and which it has promised to keep. It prevents two
// nodes from both removing their replica of a chunk, each relying on the other.
//
// A node that trims (removes an excess replica) first marks its replica as going, then asks the nodes that are to
// retain theirs, and unmarks its replica when it has removed it or decided to keep it. A node that is asked looks
// for its own mark first, and only then reads its replica.
//
// That order alone makes trimming safe, however slow messages and nodes are. Among all nodes that ever get their
// confirmations and trim a chunk, let L be the node that marked last. L asked each retaining node after marking. If
// a retaining node R is among the trimming nodes too, R marked before L did. So when L asked, R was either still
// marked, and refused, or had removed its replica, and found nothing to confirm. (A replica counts as not held from
// the moment that its removal begins.) Hence no node that confirmed to L trims, and as many good replicas stay as
// L's command requires.
//
// The promise is a second safeguard: a node that has confirmed a replica does not even begin to trim it while the
// asker may rely on it. This depends on clocks, but each node only measures durations on its own clock: the asker
// acts within trimBound of the moment before it asked, and the promise is made after that moment and lasts three
// times as long. If the promise expires anyway, because the asker was paused, the first safeguard still holds: the
// asker's mark stays as long as it may act, so it confirms nothing to anyone.
//
// None of this needs to survive a restart: a restarted node does not act on confirmations that it got before.
type keeps struct {
	mu       sync.Mutex
	going    map[dfs.ChunkID]struct{} // marked as about to be removed; guarded by mu
	promised map[dfs.ChunkID]promise  // guarded by mu
	swept    time.Time                // when expired promises were last forgotten; guarded by mu
}

// promise is this node's promise to keep one replica. It holds while the replica is being read for a confirmation,
// and for promiseLifetime after a confirmation that found the replica good.
type promise struct {
	reading int       // confirmations that are still reading the replica
	until   time.Time // when the promise ends; zero until the replica was found good
	read    time.Time // when it was last read and found good
}

func (p promise) holds(now time.Time) bool { return p.reading > 0 || now.Before(p.until) }

func newKeeps() *keeps {
	return &keeps{going: make(map[dfs.ChunkID]struct{}), promised: make(map[dfs.ChunkID]promise)}
}

// mark notes that a replica is about to be removed. It fails with Conflict if the replica is marked already, or is
// promised. After a success the caller must call unmark.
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

// promise begins a promise to keep a replica. Ok is false if the replica is marked for removal, or maxPromises is
// reached. Otherwise the caller reads the replica next, and must tell settle whether it is good.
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

// settle ends one read of a promised replica. If the replica was good, the promise lasts promiseLifetime from now.
func (k *keeps) settle(id dfs.ChunkID, good bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	p := k.promised[id]
	p.reading--
	if good {
		p.until = now.Add(promiseLifetime)
	}
	k.promised[id] = p
	if !p.holds(now) {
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

// readLately tells whether a replica was read and found good within promiseLifetime.
func (k *keeps) readLately(id dfs.ChunkID) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return time.Since(k.promised[id].read) < promiseLifetime
}

// hasCapacity tells whether another promise fits, and forgets expired ones now and then. The caller holds mu.
func (k *keeps) hasCapacity() bool {
	if now := time.Now(); now.Sub(k.swept) >= sweepInterval {
		k.swept = now
		maps.DeleteFunc(k.promised, func(_ dfs.ChunkID, p promise) bool { return !p.holds(now) })
	}
	return len(k.promised) < maxPromises
}
