package namespace

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// maxNodeRequests is how many requests to one DataNode are in flight at once. With more, each would serve fewer
// commits.
const maxNodeRequests = 1

// Holding is what a DataNode says that it holds.
type Holding = map[dfs.ChunkID]protocol.ChunkInfo

// nodeRequests lets commits that query a DataNode at the same time share a request. Each DataNode has its own queue,
// so that a slow one delays only the commits that name it. A commit never joins a request that is already in flight,
// so the response is never older than the commit.
type nodeRequests struct {
	start func(func()) bool                              // runs work in the background; see batch.Batcher.Start
	ask   func(fsm.Node, []dfs.ChunkID) (Holding, error) // ends by itself, in bounded time

	mu     sync.Mutex
	queues map[nodeAddress]*nodeRequestQueue // those in use; guarded by mu
}

// nodeAddress is the key of a queue. It includes the URL, so that a DataNode that has moved gets a new queue.
type nodeAddress struct {
	id  dfs.NodeID
	url string
}

type nodeRequestQueue struct {
	batch.Batcher[[]dfs.ChunkID, nodeResponse]
	users int // commits that use it; the last one deletes it; guarded by nodeRequests.mu
}

type nodeResponse struct {
	held Holding // covers the chunks of all commits that share the request
	err  error
}

// begin asks a node about chunks. The caller must call wait, which returns what the node
// holds of them, and maybe of others.
func (q *nodeRequests) begin(ctx context.Context, node fsm.Node, ids []dfs.ChunkID) (wait func() (Holding, error)) {
	if node.URL == "" {
		ids = nil // a node without an address has taken no chunk
	}
	queue := q.take(node)
	lists := slices.Collect(slices.Chunk(ids, dfs.MaxChunksPerReport)) // each fits into one request
	parts := queue.Submit(ctx, lists...)
	return func() (Holding, error) {
		defer q.giveBack(node, queue)
		all := make(Holding)
		for i := range parts {
			response, _, err := parts[i].Wait(ctx)
			if err = cmp.Or(err, response.err); err != nil {
				for j := range parts {
					parts[j].Withdraw()
				}
				return nil, err
			}
			if len(parts) == 1 {
				return response.held, nil
			}
			maps.Copy(all, response.held)
		}
		return all, nil
	}
}

// take returns the queue of a node, which it creates if necessary. The caller must call giveBack.
func (q *nodeRequests) take(node fsm.Node) *nodeRequestQueue {
	q.mu.Lock()
	defer q.mu.Unlock()
	key := nodeAddress{node.ID, node.URL}
	queue := q.queues[key]
	if queue == nil {
		queue = new(nodeRequestQueue)
		queue.Start, queue.Limit, queue.Fit = q.start, maxNodeRequests, fittingChunks
		queue.Carry = func(lists [][]dfs.ChunkID) []nodeResponse { // one request for all lists; all share its response
			held, err := q.ask(node, slices.Concat(lists...))
			return slices.Repeat([]nodeResponse{{held, err}}, len(lists))
		}
		if q.queues == nil {
			q.queues = make(map[nodeAddress]*nodeRequestQueue)
		}
		q.queues[key] = queue
	}
	queue.users++
	return queue
}

func (q *nodeRequests) giveBack(node fsm.Node, queue *nodeRequestQueue) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if queue.users--; queue.users == 0 {
		delete(q.queues, nodeAddress{node.ID, node.URL})
	}
}

// fittingChunks returns how many lists of chunks, from the first on, fit into a
// request. Each fits alone.
func fittingChunks(lists [][]dfs.ChunkID) int {
	total := 0
	for i, ids := range lists {
		total += len(ids)
		if total > dfs.MaxChunksPerReport && i > 0 {
			return i
		}
	}
	return len(lists)
}
