package datanodes

import (
	"bytes"
	"maps"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	// leastWriteLimit is how long a replica may always take. A client whose stall timeout is
	// more than stallsPerLimit times that gets a longer limit; see newSlowNodes.
	leastWriteLimit = time.Second
	stallsPerLimit  = 10

	usualFactor = 8                // a replica may take this many times as long as is usual
	slowMemory  = 30 * time.Second // for which a slow DataNode is remembered without new evidence
	sizeClasses = 16               // of chunks, each four times as large as the one before
)

// SlowNodes is what all transfers of a client know about speed: how long writes usually take,
// and which DataNodes were slow lately. Nobody waits for a write to one of those. It gets one
// chunk at a time in the background, and is used again as soon as it keeps up.
type SlowNodes struct {
	least time.Duration
	usual [sizeClasses]atomic.Int64 // nanoseconds until all replicas are durable, on a moving average

	mu     sync.Mutex
	writes map[dfs.NodeID]*slowNode // also those that have recovered; guarded by mu
	reads  map[dfs.NodeID]time.Time // when they lost a hedged read, or were local and did not respond; guarded by mu
}

type slowNode struct {
	seen      time.Time // when it was last found slow
	recovered bool
	trial     time.Time // when the running trial began; zero if none runs
	confirmed bool      // a trial was slow, too
}

func newSlowNodes(stallTimeout time.Duration) *SlowNodes {
	return &SlowNodes{
		least:  max(leastWriteLimit, stallTimeout/stallsPerLimit),
		writes: make(map[dfs.NodeID]*slowNode), reads: make(map[dfs.NodeID]time.Time),
	}
}

func (s *SlowNodes) usualOf(size int) *atomic.Int64 {
	return &s.usual[min(bits.Len(uint(size))/2, sizeClasses-1)]
}

func (s *SlowNodes) knowsUsual(size int) bool { return s.usualOf(size).Load() > 0 }

// observe notes how long all replicas of a chunk took.
func (s *SlowNodes) observe(size int, took time.Duration) {
	if usual := s.usualOf(size); !usual.CompareAndSwap(0, int64(took)) {
		usual.Add((int64(took) - usual.Load()) / 8)
	}
}

// limit is how long the write of a replica may take, however fast the other replicas are. Several slow DataNodes
// mean that the cluster is overloaded, so each slow DataNode after the first doubles the limit, at most three
// times.
func (s *SlowNodes) limit(size int) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget()
	return max(s.least, usualFactor*time.Duration(s.usualOf(size).Load())) << min(max(len(s.writes)-1, 0), 3)
}

// forget drops what is too old. The caller holds mu.
func (s *SlowNodes) forget() {
	maps.DeleteFunc(s.writes, func(_ dfs.NodeID, n *slowNode) bool { return n.trial.IsZero() && time.Since(n.seen) > slowMemory })
	maps.DeleteFunc(s.reads, func(_ dfs.NodeID, at time.Time) bool { return time.Since(at) > slowMemory })
}

// mark records that a DataNode was slow to write.
func (s *SlowNodes) mark(id dfs.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.has(id) {
		s.writes[id] = &slowNode{seen: time.Now()}
	}
}

// has tells whether a DataNode is slow to write. The caller holds mu.
func (s *SlowNodes) has(id dfs.NodeID) bool {
	n := s.writes[id]
	return n != nil && !n.recovered
}

func (s *SlowNodes) hasAll(ids map[dfs.NodeID]bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range ids {
		if !s.has(id) {
			return false
		}
	}
	return true
}

// Among returns those of the targets that are slow to write.
func (s *SlowNodes) Among(targets []protocol.Target) (slow []protocol.Target) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget()
	for _, target := range targets {
		if s.has(target.ID) {
			slow = append(slow, target)
		}
	}
	return slow
}

// MarkRead records that a DataNode was slow to read from. For slowMemory, reads then try it last.
func (s *SlowNodes) MarkRead(id dfs.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads[id] = time.Now()
}

// Last returns the targets in the order in which to read from them: the slow ones last.
func (s *SlowNodes) Last(targets []protocol.Target) []protocol.Target {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.forget(); len(s.writes)+len(s.reads) == 0 {
		return targets
	}
	var fast, slow []protocol.Target
	for _, target := range targets {
		if _, lost := s.reads[target.ID]; lost || s.has(target.ID) {
			slow = append(slow, target)
		} else {
			fast = append(fast, target)
		}
	}
	return slices.Concat(fast, slow)
}

// beginTrial returns the node if it is slow and has no trial running. Lasting says that a
// trial was slow, or has been running for longer than limit.
func (s *SlowNodes) beginTrial(id dfs.NodeID, limit time.Duration) (begun *slowNode, lasting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.has(id) {
		return nil, false
	}
	n := s.writes[id]
	if !n.trial.IsZero() {
		return nil, n.confirmed || time.Since(n.trial) > limit
	}
	n.trial = time.Now()
	return n, n.confirmed
}

// endTrial tells whether the trial ended within limit. A node that fails quickly is not slow.
func (s *SlowNodes) endTrial(n *slowNode, limit time.Duration) (inTime bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n.recovered = time.Since(n.trial) <= limit; !n.recovered {
		n.seen, n.confirmed = time.Now(), true
	}
	n.trial = time.Time{}
	return n.recovered
}

// Try gives a slow DataNode a trial: it sends the chunk in the background, unless an earlier trial still runs. It
// calls recovered if the DataNode stores the chunk in time. Lasting says that an earlier trial was slow too, so the
// slowness is more than a hiccup.
func (d *Caller) Try(c Chunk, target protocol.Target, recovered func()) (lasting bool) {
	limit := d.Slow.limit(len(c.Data))
	node, lasting := d.Slow.beginTrial(target.ID, limit)
	if node == nil {
		return lasting
	}
	kept := Chunk{ID: c.ID, Data: bytes.Clone(c.Data), Sum: c.Sum}
	trial := func() {
		_, err := d.put(d.crew.Context(), kept, []protocol.Target{target}, putOptions{})
		if d.Slow.endTrial(node, limit) && err == nil {
			recovered()
		}
	}
	if !d.crew.Start(trial) { // the client is closed
		d.Slow.endTrial(node, limit)
	}
	return lasting
}
