package namenode

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/namenode/namespace"
)

const statTimeout = 5 * time.Second // for one DataNode to answer for up to MaxChunksPerReport chunks

// statChunks asks a DataNode which of at most MaxChunksPerReport chunks it holds.
func (n *NameNode) statChunks(node fsm.Node, ids []dfs.ChunkID) (namespace.Holding, error) {
	ctx, cancel := context.WithTimeout(n.ctx, statTimeout)
	defer cancel()
	var answer protocol.StatChunksReply
	call := peer.Call{Route: protocol.StatChunks, To: protocol.Target{ID: node.ID, URL: node.URL}}
	if err := n.peers.Ask(ctx, call, protocol.StatChunksRequest{IDs: ids}, &answer); err != nil {
		return nil, err
	}
	held := make(namespace.Holding, len(answer.Chunks))
	for _, info := range answer.Chunks {
		held[info.ID] = info
	}
	return held, nil
}
