package namespace

import (
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/striping"
)

const (
	// lostPageBytes is larger than other pages, because each costs a walk of all files.
	lostPageBytes = 4 << 20
	// mendTargets is how many DataNodes are offered for a lost chunk at most.
	mendTargets = 3
)

// listLost says which chunks are lost, and which parts of which files they were.
func (n *Namespace) listLost(c *api.Request) (_ api.Reply, err error) {
	var after dfs.ChunkID
	if cursor := c.Query.Get(protocol.QueryCursor); cursor != "" {
		if after, err = dfs.ParseChunkID(cursor); err != nil {
			return api.Reply{}, err
		}
	}
	leave, err := n.enterSurvey(c)
	if err != nil {
		return api.Reply{}, err
	}
	defer leave()
	return api.OK(striping.Lost(n.State.Freeze(), after, lostPageBytes)), nil
}

// mendChunk returns DataNodes on which the caller may store a lost chunk again. Instead of a chunk access token, the
// caller gets a signature for that one request, so a DataNode accepts only the size and checksum that the state has.
func (n *Namespace) mendChunk(c *api.Request) (api.Reply, error) {
	var offered protocol.ChunkInfo
	if err := c.Decode(&offered); err != nil {
		return api.Reply{}, err
	}
	c.Subject = offered.ID.String()
	if err := n.State.ReadIndex(c.Context()); err != nil {
		return api.Reply{}, err
	}
	state := n.State.Freeze()
	chunk, known := state.Chunk(offered.ID)
	if !known || chunk.Refs == 0 {
		return api.Reply{}, dfs.Errorf(dfs.NotFound, "no file uses chunk %s", offered.ID)
	}
	if offered.Size != chunk.Size || offered.CRC32C != chunk.Checksum {
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "chunk %s has %d bytes with the CRC-32C %s, not %d with %s", chunk.ID, chunk.Size, chunk.Checksum, offered.Size, offered.CRC32C)
	}
	takers, err := striping.Takers(state, &chunk)
	if err != nil {
		return api.Reply{}, err
	}
	reply := protocol.MendReply{Targets: []protocol.MendTarget{}}
	for _, target := range takers[:min(len(takers), mendTargets)] {
		reply.Targets = append(reply.Targets, protocol.MendTarget{Target: target, Grant: c.AccessTokens.SignPut(target.ID, offered)})
	}
	return api.OK(reply), nil
}
