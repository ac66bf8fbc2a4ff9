package namespace

import (
	"strconv"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

const dropBatch = 8192 // how many chunks one log entry releases

// listKept returns a page of the chunks that are kept aside: DataNodes hold them, but the namespace lost track of
// them in a restore or recovery.
func (n *Namespace) listKept(c *api.Request) (api.Reply, error) {
	after := dfs.ChunkID(0)
	if text := c.Query.Get(protocol.QueryCursor); text != "" {
		var err error
		if after, err = dfs.ParseChunkID(text); err != nil {
			return api.Reply{}, err
		}
	}
	limit := protocol.MaxKept
	if text := c.Query.Get(protocol.QueryLimit); text != "" {
		wanted, err := strconv.ParseUint(text, 10, 31)
		if err != nil || wanted < 1 {
			return api.Reply{}, dfs.Errorf(dfs.Invalid, "%s is a number from 1 to %d, not %.40q", protocol.QueryLimit, protocol.MaxKept, text)
		}
		limit = min(int(wanted), protocol.MaxKept)
	}
	state := n.State.Freeze()
	locate := newLocator(state.Nodes())
	response := protocol.KeptReply{Chunks: []protocol.KeptChunk{}}
	response.Total, response.Droppable = state.KeptAside()
	state.KeptAfter(after, func(k fsm.KeptChunk) bool {
		if len(response.Chunks) == limit {
			response.Cursor = response.Chunks[limit-1].Chunk.String()
			return false
		}
		response.Chunks = append(response.Chunks, protocol.KeptChunk{Chunk: k.ID, Nodes: locate.ids(k.Nodes)})
		return true
	})
	return api.OK(response), nil
}

// dropKept releases the chunks that are kept aside, for deletion. The caller must confirm by sending their exact
// number.
func (n *Namespace) dropKept(c *api.Request) (api.Reply, error) {
	var request protocol.DropKeptRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if err := n.State.ReadIndex(c.Context()); err != nil {
		return api.Reply{}, err
	}
	state := n.State.Freeze()
	all, droppable := state.KeptAside()
	if request.Lose != droppable {
		return api.Reply{}, dfs.Errorf(dfs.Conflict, "%d chunks are retained after a restore or recovery, of which %d can be deleted: confirm with that number; 'dfs admin kept' lists them", all, droppable)
	}
	response := protocol.DropKeptReply{Dropped: droppable}
	step := fsm.DropLost{Through: state.LastKept(), Limit: dropBatch}
	for more := droppable > 0; more; {
		result, err := n.State.Propose(c.Context(), &step, fsm.RequestInfo{})
		if err != nil {
			return api.Reply{}, err
		}
		step.After, more = result.First, result.More
	}
	n.Logger.Warn("chunks retained after a restore or recovery are released", "count", response.Dropped)
	return api.OK(response), nil
}
