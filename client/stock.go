package client

import (
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/frame"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	// stockAfter is how many small files must follow each other closely before chunks are
	// asked for ahead. A program that stores one now and then would only waste them.
	stockAfter = 4
	// maxStock is enough for two full batches of files.
	maxStock = 2 * frame.MaxItems
)

// stock is chunks that the leader has handed out ahead, for small files of one replication.
// It grows with the demand and is refilled beside the work; nobody waits for it.
type stock struct {
	mu        sync.Mutex // guards all fields
	chunks    []stocked  // the oldest first
	demand    int        // chunks that were wanted since the last pause or waste, at most maxStock
	wanted    time.Time  // when one was last
	refilling bool
	drops     int
}

type stocked struct {
	frame.Reserved
	until time.Time
}

// fromStock has the upload use a chunk in stock, and tells whether there was one. A file that
// replaces another gets none: it has to learn what stands at its path.
func (u *upload) fromStock(options UploadOptions) bool {
	c, replication := u.c, 0
	if options.Replication != nil {
		if replication = *options.Replication; dfs.CheckReplication(replication) != nil {
			return false
		}
	}
	if options.Overwrite || options.ChunkSize != 0 {
		return false
	}
	s := &c.stocks[replication]
	chunk, ok := s.take(time.Now(), c.crew.Start, func(count int) []frame.Outcome[frame.Reserved] {
		return c.ids.Carry(c.crew.Context(), slices.Repeat([]int{replication}, count))
	})
	if ok {
		u.pool, u.claim, u.chunkSize = chunk.Pool, chunk.Claim, maxSmall
		u.replication, u.minReplicas = chunk.Replication, max(1, dfs.MinReplicas(chunk.Replication))
		u.allocator = &allocator{u: u, queue: []protocol.AllocatedChunk{chunk.AllocatedChunk}}
	}
	return ok
}

// take returns a chunk if there is one. When half the stock is gone, it has start run fetch.
func (s *stock) take(now time.Time, start func(func()) bool, fetch func(count int) []frame.Outcome[frame.Reserved]) (chunk frame.Reserved, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.chunks) > 0 && now.After(s.chunks[0].until) {
		s.chunks, s.demand = s.chunks[1:], s.demand/2
	}
	if now.Sub(s.wanted) > frame.ReservedLife/stockAfter {
		s.demand = 0
	}
	s.wanted, s.demand = now, min(s.demand+1, maxStock)
	if ok = len(s.chunks) > 0; ok {
		chunk, s.chunks = s.chunks[0].Reserved, s.chunks[1:]
	}
	if count, drops := s.demand/2, s.drops; s.demand >= stockAfter && len(s.chunks) < count && !s.refilling {
		s.refilling = start(func() { s.add(fetch(count), now, drops) })
	}
	return chunk, ok
}

// add takes in the chunks that were asked for at a time, unless the stock was dropped since.
// Why there are none, the plain call of the next file finds out.
func (s *stock) add(outcomes []frame.Outcome[frame.Reserved], asked time.Time, drops int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refilling = false
	for _, outcome := range outcomes {
		if outcome.Err != nil || drops != s.drops {
			s.demand /= 2
			return
		}
		s.chunks = append(s.chunks, stocked{outcome.Answer, asked.Add(frame.ReservedLife)})
	}
}

func (s *stock) drop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.chunks, s.demand = nil, 0
	s.drops++
}

// dropStocks is called when a small file has met trouble. The next chunks in stock would
// meet the same, and the leader may know better by now.
func (c *Client) dropStocks() {
	for i := range c.stocks {
		c.stocks[i].drop()
	}
}
