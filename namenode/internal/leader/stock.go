package leader

import (
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	stockBatch = 512            // chunks reserved by one entry
	stockLow   = stockBatch / 2 // chunks left when the next are reserved
	stockPause = time.Second    // after a reservation that was not possible
)

// Stock holds chunk IDs that the leader has reserved for small files, and may hand out without a log entry. One
// entry reserves a pool of stockBatch IDs. The stock ends with the term, so no other leader hands out the same IDs.
// IDs that were handed out stay valid.
//
// Its mutex may be taken while the state is read, and never the other way round.
type Stock struct {
	*group
	life   time.Duration // how long the IDs of a pool are handed out, at most
	wanted chan struct{} // holds a token when the stock may be low

	mu    sync.Mutex
	spans []span                      // to be handed out, in order; guarded by mu
	out   map[dfs.ChunkID]destination // handed out, and in no file when last looked at; guarded by mu
}

// span is a range of consecutive chunk IDs of one pool.
type span struct {
	pool        dfs.UploadID
	first, last dfs.ChunkID
	until       time.Time // no ID is handed out later, because the pool could expire under its client
}

// destination is where a chunk that was handed out is to be stored.
type destination struct {
	targets []fsm.NodeNum
	size    int64     // bytes that are reserved for it
	index   uint64    // the applied index of the state when the chunk was handed out
	at      time.Time // when it was handed out
	ahead   bool      // handed out by TakeAhead, for a file that may never come
}

func newStock(g *group, life time.Duration) *Stock {
	return &Stock{group: g, life: life, wanted: make(chan struct{}, 1), out: make(map[dfs.ChunkID]destination)}
}

// Life returns how long a chunk ID stays valid at least, after it was handed out.
func (k *Stock) Life() time.Duration { return min(k.life, poolAge) }

// Take hands out a chunk ID whose pool is open in s, and that no DataNode holds. ok is false if the stock is empty.
func (k *Stock) Take(s *fsm.State, targets []fsm.NodeNum, chunkSize int64) (pool dfs.UploadID, id dfs.ChunkID, ok bool) {
	return k.take(s, destination{targets: targets, size: min(chunkSize, smallChunk)})
}

// aheadAge is how long a chunk from TakeAhead counts as in flight. Clients use it within a second or never, and an
// unused chunk must not keep a DataNode from being drained.
const aheadAge = 3 * time.Second

// TakeAhead is like Take, for a client that asks for IDs in advance, before it has files for them.
func (k *Stock) TakeAhead(s *fsm.State, targets []fsm.NodeNum) (pool dfs.UploadID, id dfs.ChunkID, ok bool) {
	return k.take(s, destination{targets: targets, size: smallChunk, ahead: true})
}

// take hands out the next usable ID, and records its destination. It wakes keep if the stock is low.
func (k *Stock) take(s *fsm.State, to destination) (pool dfs.UploadID, id dfs.ChunkID, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	k.spans = slices.DeleteFunc(k.spans, func(sp span) bool { return now.After(sp.until) || !s.PoolOpen(sp.pool) })
	if k.low() {
		select {
		case k.wanted <- struct{}{}:
		default: // a token is there already
		}
	}
	for len(k.spans) > 0 {
		sp := &k.spans[0]
		pool, id = sp.pool, sp.first
		sp.first++
		if sp.first > sp.last {
			k.spans = k.spans[1:]
		}
		if s.Untouched(id) { // otherwise a DataNode already holds a chunk with this ID, so it is skipped
			to.index = s.AppliedIndex()
			to.at = now
			k.out[id] = to
			return pool, id, true
		}
	}
	return 0, 0, false
}

// low tells whether more should be reserved. The caller holds mu.
func (k *Stock) low() bool {
	left := dfs.ChunkID(0)
	for _, sp := range k.spans {
		left += sp.last - sp.first + 1
	}
	return left <= stockLow
}

// add takes in a new pool. Its IDs are handed out for at most half of upload-expiry, so that clients have the rest.
func (k *Stock) add(pool dfs.UploadID, first dfs.ChunkID, count int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	life := min(k.life, k.settings().Duration(clusterconfig.UploadExpiry)/2)
	last := first + dfs.ChunkID(count) - 1
	k.spans = append(k.spans, span{pool: pool, first: first, last: last, until: time.Now().Add(life)})
}

// drop gives up the chunks that were not handed out. Their pools then expire.
func (k *Stock) drop() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.spans = nil
}

// needed tells whether more should be reserved. Unlike low, it takes mu itself.
func (k *Stock) needed() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.low()
}

// has tells whether chunks of a pool may still be handed out.
func (k *Stock) has(pool dfs.UploadID) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	return slices.ContainsFunc(k.spans, func(sp span) bool { return sp.pool == pool && !now.After(sp.until) })
}

// inFlight goes through the chunks that were handed out and are in no file yet, and calls fn for each of their
// targets that does not hold the chunk. It forgets the chunks that are no longer expected.
func (k *Stock) inFlight(s *fsm.State, fn func(target fsm.NodeNum, size int64, at time.Time)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, to := range k.out {
		held, inPool := s.InPool(id)
		// The chunk has left its pool if it is in a file or has expired. A state from before the chunk was handed out
		// may just not know it yet.
		leftPool := !inPool && s.AppliedIndex() >= to.index
		abandoned := to.ahead && time.Since(to.at) > aheadAge
		if leftPool || abandoned {
			delete(k.out, id)
			continue
		}
		for _, num := range to.targets {
			if !inPool || !held(num) {
				fn(num, to.size, to.at)
			}
		}
	}
}

// keep reserves chunks when there is demand, until the leadership ends.
func (k *Stock) keep() error {
	for {
		select {
		case <-k.ctx.Done():
			return k.ctx.Err()
		case <-k.wanted:
		}
		if !k.needed() {
			continue
		}
		var mayReserve bool
		k.Read(func(s *fsm.State) { mayReserve = s.MayReserve(stockBatch) })
		if mayReserve {
			if result, ok := k.Try("reserving chunks", &fsm.ReserveChunks{Count: stockBatch}); ok {
				k.add(result.Upload, result.First, result.Count)
				continue
			}
		}
		// No pool could be reserved. Until the next try, small files are uploaded like large ones.
		select {
		case <-k.ctx.Done():
		case <-time.After(stockPause):
		}
	}
}
