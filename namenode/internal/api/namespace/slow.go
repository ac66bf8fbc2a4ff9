package namespace

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

const (
	// A DataNode is slow when its response to Stat takes longer than slowAfter, and also slowFactor times as long as
	// those of the other DataNodes. It answers Stat from memory, so a healthy one is quick.
	slowAfter  = 500 * time.Millisecond
	slowFactor = 4

	slowMemory   = 10 * time.Second // how long a node counts as slow; by then a frozen one has missed heartbeats
	slowLookRest = time.Second      // the least time between two runs of lookForSlow
)

var errSlow = errors.New("it is much slower than the other DataNodes")

// slowNodes are the DataNodes that lagged behind the others in a verification, and have not
// responded quickly since. They get no new chunks if others can. The zero value is ready.
type slowNodes struct {
	mu     sync.Mutex
	since  map[dfs.NodeID]time.Time // when each was found slow; guarded by mu
	looked time.Time                // the last lookForSlow; guarded by mu
}

// mark notes that a DataNode is slow. It does not extend a mark that is still valid.
func (s *slowNodes) mark(id dfs.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since == nil {
		s.since = make(map[dfs.NodeID]time.Time)
	}
	if time.Since(s.since[id]) > slowMemory {
		s.since[id] = time.Now()
	}
}

func (s *slowNodes) clear(id dfs.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.since, id)
}

// list returns the slow DataNodes, and forgets those that were marked more than slowMemory ago.
func (s *slowNodes) list() []dfs.NodeID {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.since) == 0 {
		return nil
	}
	maps.DeleteFunc(s.since, func(_ dfs.NodeID, at time.Time) bool { return time.Since(at) > slowMemory })
	return slices.Collect(maps.Keys(s.since))
}

// grace returns how much longer to wait for the pending DataNodes, given how long the others took to respond. The whole
// wait is slowFactor times that long. It is also at least slowAfter, unless all pending nodes are known to be slow.
func (s *slowNodes) grace(pending iter.Seq[dfs.NodeID], took time.Duration) time.Duration {
	known := s.list()
	for id := range pending {
		if !slices.Contains(known, id) {
			return max(slowAfter, slowFactor*took) - took
		}
	}
	return (slowFactor - 1) * took
}

// mayLook returns true once in slowLookRest, and notes the time when it does.
func (s *slowNodes) mayLook() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.looked) < slowLookRest {
		return false
	}
	s.looked = time.Now()
	return true
}

// timedStat is DataNodeClient.Stat that notices when a slow DataNode has recovered.
func (n *Namespace) timedStat(node fsm.Node, ids []dfs.ChunkID) (Holding, error) {
	began := time.Now()
	held, err := n.DataNodes.Stat(node, ids)
	switch {
	case err != nil: // says nothing about its speed
	case time.Since(began) < slowAfter:
		n.slow.clear(node.ID)
	case slices.Contains(n.slow.list(), node.ID):
		// It is still slow, so it gets no new chunks, and no commit would ask it again. Send another query, whose own
		// timedStat notices a recovery.
		n.workers.Start(func() {
			wait := n.nodeRequests.begin(context.Background(), node, ids[:1])
			_, _ = wait()
		})
	}
	return held, err
}

// lookForSlow asks all live DataNodes about a chunk in the background, only so that askNodes marks the slow ones. It is
// called for a chunk with too few replicas, whose writer may have skipped a frozen DataNode. The next writer, which may
// be another process, is then not sent to that DataNode.
func (n *Namespace) lookForSlow(chunk protocol.CommittedChunk) {
	if !n.slow.mayLook() {
		return
	}
	nodes := make(map[dfs.NodeID]fsm.Node)
	n.State.Read(func(s *fsm.State) {
		for _, node := range s.Nodes() {
			if node.Liveness == fsm.Up {
				nodes[node.ID] = node
			}
		}
	})
	if len(nodes) <= len(chunk.Nodes) {
		return // the chunk is on as many DataNodes as are live, so its writer has skipped none
	}
	chunk.Nodes = slices.Collect(maps.Keys(nodes))
	n.workers.Start(func() { n.askNodes(context.Background(), nodes, []protocol.CommittedChunk{chunk}, oneHolder) })
}

// oneHolder is the argument needed of askNodes if one confirmation is enough for each chunk.
func oneHolder(int) int { return 1 }

// placeAroundSlow places chunks without the slow DataNodes, if that is possible. hasStored says that the upload has
// stored a chunk already.
func (n *Namespace) placeAroundSlow(l *leader.Leader, request plan.PlaceRequest, hasStored bool) ([][]fsm.NodeNum, error) {
	request.Replication = n.durable(request.Replication, nil) // 1 in a cluster of one server
	if slow := n.slow.list(); len(slow) > 0 {
		around := request
		around.Exclude = slices.Concat(request.Exclude, slow)
		if targets, err := l.Flights.Place(around, hasStored); err == nil {
			return targets, nil
		}
	}
	return l.Flights.Place(request, hasStored)
}
