package upload

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

const (
	// stockAfter is how many small files must follow each other closely before chunks are
	// asked for ahead. A program that stores one now and then would only waste them.
	stockAfter = 4
	// maxStock is enough for two full batches of files.
	maxStock = 2 * frame.MaxItems
	// In a warm stock, the last warmChunks chunks of each refill are kept for warmLife, so that the first file
	// after a pause finds one. That is less than the 25 s after which a crowded leader takes a chunk back.
	warmChunks = 2
	warmLife   = 20 * time.Second
)

// stock is the client's supply of chunk IDs that the leader has preallocated, for small files of one replication.
// It grows with the demand and is refilled in the background; nobody waits for it.
type stock struct {
	start func(func()) bool // runs a function in the background
	fetch func(count int) []frame.Result[frame.Reserved]
	warm  bool // see Config.Warm

	mu        sync.Mutex // guards what follows
	chunks    []stocked  // the oldest first
	demand    int        // files stored since the last pause, at most maxStock; halved for each chunk that expires
	stored    time.Time  // when the last file was stored
	refilling bool
	drops     int // how often the stock was dropped; a refill from before a drop is discarded
}

type stocked struct {
	frame.Reserved
	until time.Time
}

// stockFor returns the stock for a file, or nil if the file cannot use one. A plain overwrite cannot, because it
// must first learn from the leader which version is at its path. Nor can a file that is too large for a chunk in
// stock.
func (up *Uploader) stockFor(options Options) *stock {
	switch {
	case options.replacesPlainly(), options.Size > frame.MaxReserved:
		return nil
	case options.Replication == nil:
		return &up.stocks[0]
	case dfs.CheckReplication(*options.Replication) == nil:
		return &up.stocks[*options.Replication]
	}
	return nil
}

// fromStock has the upload use a chunk in stock, and tells whether there was one.
func (u *Upload) fromStock(s *stock) bool {
	if s == nil {
		return false
	}
	chunk, ok := s.take(time.Now())
	if !ok {
		return false
	}
	u.pool, u.claim = chunk.Pool, chunk.Claim
	u.chunkSize = frame.MaxReserved
	u.replication = chunk.Replication
	u.minReplicas = max(1, min(dfs.MinReplicas(chunk.Replication), len(chunk.Targets)))
	u.allocator = &allocator{u: u, queue: []protocol.AllocatedChunk{chunk.AllocatedChunk}}
	return true
}

// take removes and returns the oldest chunk that has not expired, and refills the stock if that is due.
func (s *stock) take(now time.Time) (chunk frame.Reserved, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.chunks) > 0 && now.After(s.chunks[0].until) {
		s.chunks = s.chunks[1:]
		s.demand /= 2
	}
	if len(s.chunks) == 0 {
		return frame.Reserved{}, false
	}
	chunk = s.chunks[0].Reserved
	s.chunks = s.chunks[1:]
	s.refill(now)
	return chunk, true
}

// record counts a stored file towards the demand. If the file met any trouble, record drops the stock instead. The
// next file then asks the leader, which may know better DataNodes by now, or can refuse the file before it is sent.
func (s *stock) record(now time.Time, wentWell bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !wentWell {
		s.chunks, s.demand = nil, 0
		s.drops++
		return
	}
	const pause = frame.ReservedLife / stockAfter // at a slower pace, chunks would expire in the stock
	if now.Sub(s.stored) > pause {
		s.demand = 0
	}
	s.stored = now
	s.demand = min(s.demand+1, maxStock)
	s.refill(now)
}

// refill fetches, in the background, chunks for half the demand if the stock has fewer than that. Under low demand
// only a warm stock is refilled, when it is empty. The caller holds mu.
func (s *stock) refill(now time.Time) {
	count := 0
	if s.demand >= stockAfter {
		count = s.demand / 2
	} else if s.warm && len(s.chunks) == 0 {
		count = warmChunks
	}
	if len(s.chunks) < count && !s.refilling {
		drops := s.drops // read while mu is held
		s.refilling = s.start(func() { s.add(s.fetch(count), now, drops) })
	}
}

// add takes in the chunks of a refill, unless the stock was dropped since the request. It ignores errors: the next
// file then asks the leader itself, and gets the error there.
func (s *stock) add(results []frame.Result[frame.Reserved], requestedAt time.Time, drops int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refilling = false
	for i, result := range results {
		if result.Err != nil || drops != s.drops {
			s.demand /= 2
			return
		}
		life := frame.ReservedLife
		if s.warm && i >= len(results)-warmChunks {
			life = warmLife
		}
		s.chunks = append(s.chunks, stocked{result.Response, requestedAt.Add(life)})
	}
}
