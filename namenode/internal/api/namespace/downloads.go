package namespace

import (
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// recordDownload has the leader remember that a caller is told the chunks of a file, so that it delays their deletion
// if the file is replaced. The reads of mounts are left out: else every chunk that a database overwrites would be kept.
func (n *Namespace) recordDownload(c *api.Request, file *fsm.File) {
	isMount := c.Header.Get(protocol.HeaderPins) != "" || c.By.Session.Token != 0
	if l := n.Leading(); l != nil && !isMount {
		l.Downloads.Record(c.By.Key, file)
	}
}

// relocate gives a download new locations and access tokens after its file was replaced, moved or
// deleted. Chunk IDs can be guessed, so it gives only those that this key has got for this path.
func (n *Namespace) relocate(c *api.Request) (api.Reply, error) {
	var request protocol.RelocateRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	path, err := c.ParsePath(request.Path)
	if err != nil {
		return api.Reply{}, err
	}
	if len(request.Chunks) > protocol.MaxRelocated {
		return api.Reply{}, dfs.Errorf(dfs.TooLarge, "%d chunks are too many for one request: ask for at most %d", len(request.Chunks), protocol.MaxRelocated)
	}
	if err := n.State.ReadIndex(c.Context()); err != nil {
		return api.Reply{}, err
	}
	l := n.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	if err := c.Account.Take(c.Context(), int64(len(request.Chunks))*bytesPerChunk); err != nil {
		return api.Reply{}, err
	}
	reader := leader.Downloader{Key: c.By.Key, Path: path.String()}
	locate := n.locatorForReaders(nil)
	var rest fsm.File // not a real file: it only collects the chunks that the caller may have, for the locator
	err = n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) error {
		if err := v.Authorize(dfs.RightRead, path); err != nil {
			return err
		}
		for _, id := range request.Chunks {
			if chunk, known := s.Chunk(id.Stored()); known && l.Downloads.WasLocatedFor(reader, chunk.ID) {
				chunk.Parity = s.ParityHolders(chunk.ID)
				rest.Contents = append(rest.Contents, chunk)
			}
		}
		locate.add(s, &rest)
		return nil
	})
	reply := protocol.RelocateReply{Chunks: make([]protocol.LocatedChunk, len(rest.Contents))}
	for i := range rest.Contents {
		reply.Chunks[i] = locate.chunk(&rest, i, c.AccessTokens)
	}
	return api.OK(reply), err
}
