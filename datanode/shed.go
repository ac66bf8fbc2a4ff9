package datanode

import (
	"context"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// lackingTimeout is how long a peer has to say which chunks it holds.
const lackingTimeout = 5 * time.Second

// drainPeers implements chunkstore.Peers with the DataNodes that the last heartbeat has named.
type drainPeers struct{ s *server }

// Lacking returns the chunks that no peer holds. A peer that does not respond counts as holding none.
func (p drainPeers) Lacking(ctx context.Context, chunks []chunkstore.Info) []chunkstore.Info {
	lacking := slices.Clone(chunks)
	for _, node := range p.s.forward.nodes.others(p.s.id) {
		if len(lacking) == 0 {
			break
		}
		held, err := p.heldBy(ctx, node, lacking)
		if err != nil {
			p.s.log.Debug("the replicas of a DataNode do not count for the removal of a disk", "node", node.ID, "error", err)
		}
		lacking = slices.DeleteFunc(lacking, func(chunk chunkstore.Info) bool { return held[chunk] })
	}
	return lacking
}

func (p drainPeers) heldBy(ctx context.Context, node protocol.Target, chunks []chunkstore.Info) (map[chunkstore.Info]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, lackingTimeout)
	defer cancel()
	request := protocol.StatChunksRequest{IDs: make([]dfs.ChunkID, len(chunks))}
	for i, chunk := range chunks {
		request.IDs[i] = chunk.ID
	}
	var reply protocol.StatChunksReply
	if err := p.s.forward.peers.Ask(ctx, peer.Request{Route: protocol.StatChunks, To: node}, request, &reply); err != nil {
		return nil, err
	}
	held := make(map[chunkstore.Info]bool, len(reply.Chunks))
	for _, chunk := range reply.Chunks {
		held[chunkstore.Info(chunk)] = true
	}
	return held, nil
}

// Discard removes the local replica of each chunk of which a peer has verified its own.
func (p drainPeers) Discard(ctx context.Context, chunks []chunkstore.Info) {
	p.s.maintenance.Discard(ctx, chunks, p.s.forward.nodes.others(p.s.id))
}
