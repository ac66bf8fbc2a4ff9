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
	// A warm stock has warmChunks that last for warmLife, so that the first file after a pause
	// finds one. A crowded leader takes a chunk back after 25 s.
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
	demand    int        // files that were stored since the last pause or waste, at most maxStock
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
	if u.size > MaxSmall && s.empty() {
		return false
	}
	chunk, ok := s.take(time.Now())
	if ok {
		u.pool, u.claim, u.chunkSize = chunk.Pool, chunk.Claim, frame.MaxReserved
		u.replication, u.minReplicas = chunk.Replication, max(1, min(dfs.MinReplicas(chunk.Replication), len(chunk.Targets)))
		u.allocator = &allocator{u: u, queue: []protocol.AllocatedChunk{chunk.AllocatedChunk}}
	}
	return ok
}

func (s *stock) empty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.chunks) == 0
}

func (s *stock) take(now time.Time) (chunk frame.Reserved, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.chunks) > 0 && now.After(s.chunks[0].until) {
		s.chunks, s.demand = s.chunks[1:], s.demand/2
	}
	if ok = len(s.chunks) > 0; ok {
		chunk, s.chunks = s.chunks[0].Reserved, s.chunks[1:]
		s.refill(now)
	}
	return chunk, ok
}

// record is told whether a file was stored without trouble. Trouble drops the stock: the leader may
// know better DataNodes by now, and can refuse the next file before its bytes are stored.
func (s *stock) record(now time.Time, well bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !well {
		s.chunks, s.demand = nil, 0
		s.drops++
		return
	}
	if now.Sub(s.stored) > frame.ReservedLife/stockAfter {
		s.demand = 0
	}
	s.stored, s.demand = now, min(s.demand+1, maxStock)
	s.refill(now)
}

// refill asks for more when half the stock is gone. The caller holds mu.
func (s *stock) refill(now time.Time) {
	count, drops := 0, s.drops
	if s.demand >= stockAfter {
		count = s.demand / 2
	} else if s.warm && len(s.chunks) == 0 {
		count = warmChunks
	}
	if len(s.chunks) < count && !s.refilling {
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
