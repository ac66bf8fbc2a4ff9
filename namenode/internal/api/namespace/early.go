package namespace

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// asker asks the DataNodes that the chunks name which of those chunks they hold. For needed, see askNodes.
type asker func(ctx context.Context, nodes map[dfs.NodeID]fsm.Node, chunks []protocol.CommittedChunk, needed func(int) int) *holdings

// askerFor returns the asker that verifies the preallocated chunk of a request.
func (n *Namespace) askerFor(c *api.Request) asker {
	if c.Header.Get(protocol.HeaderEarly) != "" {
		return n.askEarly
	}
	return n.askNodes
}

// askEarly is askNodes for a chunk that is still on its way to the DataNodes when its commit arrives. The DataNodes
// wait for the chunk, so these requests are not shared with other commits. The client had to name the DataNodes before
// it knew which of them would fail. So unless all of them confirm the chunk, askEarly reports that none holds it. Apply
// then refuses the commit, and the client sends another, which names the DataNodes that did store the chunk.
func (n *Namespace) askEarly(ctx context.Context, nodes map[dfs.NodeID]fsm.Node, chunks []protocol.CommittedChunk, needed func(int) int) *holdings {
	if len(chunks) != 1 {
		return n.askNodes(ctx, nodes, chunks, needed)
	}
	chunk := &chunks[0]
	ids := slices.Compact(slices.Sorted(slices.Values(chunk.Nodes)))
	ctx, cancel := context.WithTimeout(ctx, protocol.MaxAwait+slowAfter)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	announced := protocol.ChunkInfo{ID: chunk.ID, Size: chunk.Size, CRC32C: chunk.CRC32C}
	responses := make([]Holding, len(ids))
	for i, id := range ids {
		group.Go(func() (err error) {
			responses[i], err = n.DataNodes.Await(ctx, nodes[id], chunk.ID)
			if err == nil && responses[i][chunk.ID] != announced {
				err = dfs.Errorf(dfs.NotFound, "DataNode %s does not hold the chunk as it was announced", id)
			}
			return err
		})
	}
	h := &holdings{nodes: nodes, held: make(map[dfs.NodeID]Holding, len(ids))}
	if err := group.Wait(); err != nil {
		n.Logger.Debug("the chunk of an early commit has not reached all its DataNodes", "chunk", chunk.ID, "error", err)
		return h
	}
	for i, id := range ids {
		h.held[id] = responses[i]
	}
	return h
}
