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
	// The write of a replica may always take leastWriteLimit, or a tenth of the stall timeout if that is longer.
	leastWriteLimit     = time.Second
	stallTimeoutDivisor = 10

	usualFactor       = 8                // a replica may take this many times as long as is usual
	maxLimitDoublings = 3                // see SlowNodes.limit
	slowMemory        = 30 * time.Second // for which a slow DataNode is remembered without new evidence
	sizeClasses       = 16               // of chunks, each four times as large as the one before
)

// SlowNodes is what all transfers of a client know about speed: how long writes usually take, and which DataNodes
// were slow lately. No upload waits for a slow DataNode. Instead the node gets trials: one chunk at a time, sent in
// the background. It has recovered as soon as a trial ends in time.
type SlowNodes struct {
	leastLimit time.Duration
	usual      [sizeClasses]atomic.Int64 // nanoseconds until all replicas are durable, on a moving average

	mu     sync.Mutex               // guards what follows
	writes map[dfs.NodeID]*slowNode // the nodes that were slow to write, also those that have recovered since
	reads  map[dfs.NodeID]time.Time // when a node lost a hedged read, or was local and did not respond
}

type slowNode struct {
	seen      time.Time // when it was last found slow
	recovered bool      // its last trial ended in time
	trial     time.Time // when the running trial began; zero if none runs
	confirmed bool      // a trial was slow, too
}

func newSlowNodes(stallTimeout time.Duration) *SlowNodes {
	return &SlowNodes{
		leastLimit: max(leastWriteLimit, stallTimeout/stallTimeoutDivisor),
		writes:     make(map[dfs.NodeID]*slowNode), reads: make(map[dfs.NodeID]time.Time),
	}
}

// usualOf returns the moving average for the size class of a chunk. It is 0 until observe has been called.
func (s *SlowNodes) usualOf(size int) *atomic.Int64 {
	return &s.usual[min(bits.Len(uint(size))/2, sizeClasses-1)]
}

func (s *SlowNodes) knowsUsual(size int) bool { return s.usualOf(size).Load() > 0 }

// observe adds the time that all replicas of a chunk took to the moving average.
func (s *SlowNodes) observe(size int, took time.Duration) {
	usual := s.usualOf(size)
	if first := usual.CompareAndSwap(0, int64(took)); !first {
		usual.Add((int64(took) - usual.Load()) / 8)
	}
}

// limit is how long the write of a replica may take, however fast the other replicas are. Several slow DataNodes
// mean that the cluster is overloaded, so each DataNode in s.writes after the first doubles the limit.
func (s *SlowNodes) limit(size int) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget()
	usual := time.Duration(s.usualOf(size).Load())
	furtherNodes := max(len(s.writes)-1, 0)
	return max(s.leastLimit, usualFactor*usual) << min(furtherNodes, maxLimitDoublings)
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
	if !s.isSlow(id) {
		s.writes[id] = &slowNode{seen: time.Now()}
	}
}

// isSlow tells whether a DataNode is slow to write. The caller holds mu.
func (s *SlowNodes) isSlow(id dfs.NodeID) bool {
	n := s.writes[id]
	return n != nil && !n.recovered
}

func (s *SlowNodes) allSlow(ids map[dfs.NodeID]bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range ids {
		if !s.isSlow(id) {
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
		if s.isSlow(target.ID) {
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
	s.forget()
	if len(s.writes)+len(s.reads) == 0 {
		return targets
	}
	var fast, slow []protocol.Target
	for _, target := range targets {
		if _, slowToRead := s.reads[target.ID]; slowToRead || s.isSlow(target.ID) {
			slow = append(slow, target)
		} else {
			fast = append(fast, target)
		}
	}
	return slices.Concat(fast, slow)
}

// beginTrial records the start of a trial, and returns the node for endTrial. It returns nil if the node is not slow,
// or has a trial running. The result lasting says that an earlier trial took, or is taking, longer than limit.
func (s *SlowNodes) beginTrial(id dfs.NodeID, limit time.Duration) (begun *slowNode, lasting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isSlow(id) {
		return nil, false
	}
	n := s.writes[id]
	if !n.trial.IsZero() {
		return nil, n.confirmed || time.Since(n.trial) > limit
	}
	n.trial = time.Now()
	return n, n.confirmed
}

// endTrial records the end of a trial, and tells whether it came within limit. If so the node has recovered, even if
// the write has failed: a node that fails quickly is not slow.
func (s *SlowNodes) endTrial(n *slowNode, limit time.Duration) (inTime bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n.recovered = time.Since(n.trial) <= limit
	if !n.recovered {
		n.seen = time.Now()
		n.confirmed = true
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
	copied := Chunk{ID: c.ID, Data: bytes.Clone(c.Data), Sum: c.Sum}
	trial := func() {
		_, err := d.put(d.crew.Context(), copied, []protocol.Target{target}, putOptions{})
		inTime := d.Slow.endTrial(node, limit)
		if inTime && err == nil {
			recovered()
		}
	}
	if !d.crew.Start(trial) { // the client is closed
		d.Slow.endTrial(node, limit)
	}
	return lasting
}
