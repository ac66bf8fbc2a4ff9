package namespace

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// checkCommit checks a commit against the state, without asking DataNodes. It returns the upload that is to be
// committed, and the DataNodes that the chunks name.
func (n *Namespace) checkCommit(c *api.Request, id dfs.UploadID, chunks []protocol.CommittedChunk) (upload fsm.Upload, nodes map[dfs.NodeID]fsm.Node, err error) {
	err = n.State.Confirmed(c.Context(), func() (err error) {
		upload, err = n.upload(c, id)
		if err == nil {
			err = checkNamed(&upload, chunks, n.recorded)
		}
		nodes = make(map[dfs.NodeID]fsm.Node)
		for i := 0; i < len(chunks) && err == nil; i++ {
			err = n.lookUp(nodes, chunks[i].Nodes)
		}
		return err
	})
	return upload, nodes, err
}

// verify makes sure that enough of the named DataNodes hold the chunks of an upload, durably and
// with the size and checksum that the commit says. Nodes that do not confirm are left out.
func (n *Namespace) verify(ctx context.Context, replication int, nodes map[dfs.NodeID]fsm.Node, chunks []protocol.CommittedChunk) ([]fsm.StoredChunk, error) {
	stored, fresh, positions := splitShared(chunks)
	if err := n.checkForms(fresh); err != nil {
		return nil, err
	}
	needed := func(int) int { return dfs.MinReplicas(replication) }
	inventory := n.askNodes(ctx, nodes, fresh, needed)
	for i := range fresh {
		var err error
		if stored[positions[i]], err = inventory.confirm(&fresh[i], replication); err != nil {
			return nil, err
		}
	}
	if short := slices.IndexFunc(stored, lacksReplicas(replication)); short >= 0 {
		n.lookForSlow(chunks[short])
	}
	return stored, nil
}

// splitShared separates the fresh chunks, which need verifying, from the shared ones, which are committed without
// DataNodes. A chunk is shared if it was claimed by deduplication, or repeats an earlier chunk. The result stored has
// an entry for every chunk, with only the ID set. The entry of fresh[i] is stored[positions[i]].
func splitShared(chunks []protocol.CommittedChunk) (stored []fsm.StoredChunk, fresh []protocol.CommittedChunk, positions []int) {
	stored = make([]fsm.StoredChunk, len(chunks))
	seen := make(map[dfs.ChunkID]bool, len(chunks))
	for i, chunk := range chunks {
		stored[i].ID = chunk.ID
		if chunk.Form == protocol.FormClaimed || seen[chunk.ID] {
			continue
		}
		seen[chunk.ID] = true
		fresh = append(fresh, chunk)
		positions = append(positions, i)
	}
	return stored, fresh, positions
}

// lacksReplicas returns a test for a verified chunk with too few replicas. One without DataNodes is shared, and is
// skipped; see splitShared.
func lacksReplicas(replication int) func(fsm.StoredChunk) bool {
	return func(c fsm.StoredChunk) bool { return len(c.Nodes) > 0 && len(c.Nodes) < replication }
}

// checkNamed checks that each chunk of a commit is one that the upload has allocated or claimed, and is well-formed.
func checkNamed(upload *fsm.Upload, chunks []protocol.CommittedChunk, content func(dfs.ChunkID) dfs.Content) error {
	claimed := slices.Sorted(slices.Values(upload.Claimed))
	named := make(map[dfs.ChunkID]bool, len(upload.Allocated)) // for each allocated chunk, whether it has occurred yet
	for _, a := range upload.Allocated {
		named[a.ID] = false
	}
	for i := range chunks {
		chunk := &chunks[i]
		_, isClaimed := slices.BinarySearch(claimed, chunk.ID)
		if isClaimed != (chunk.Form == protocol.FormClaimed) {
			return dfs.Errorf(dfs.Invalid, "chunk %s must have the form %q if upload %s has claimed it, and only then", chunk.ID, protocol.FormClaimed, upload.ID)
		}
		if isClaimed {
			continue // a claimed chunk is stored already (deduplication)
		}
		switch twice, allocated := named[chunk.ID]; {
		case !allocated:
			return dfs.Errorf(dfs.Invalid, "chunk %s is not one of upload %s", chunk.ID, upload.ID)
		case twice && content(chunk.ID).Digest.IsZero(): // only a chunk with a digest may repeat, by deduplication
			return dfs.Errorf(dfs.Invalid, "chunk %s is named twice", chunk.ID)
		}
		if err := checkChunk(chunk, upload.ChunkSize); err != nil {
			return err
		}
		named[chunk.ID] = true
	}
	return nil
}

func checkChunk(chunk *protocol.CommittedChunk, chunkSize int64) error {
	switch {
	case chunk.Size < 1 || chunk.Size > chunkSize:
		return dfs.Errorf(dfs.Invalid, "chunk %s has %d bytes; 1 to %d, the chunk size, are possible", chunk.ID, chunk.Size, chunkSize)
	case len(chunk.Nodes) > dfs.MaxReplication:
		return dfs.Errorf(dfs.Invalid, "chunk %s names %d DataNodes; at most %d are possible", chunk.ID, len(chunk.Nodes), dfs.MaxReplication)
	}
	return nil
}

// lookUp adds the DataNodes with these IDs to nodes.
func (n *Namespace) lookUp(nodes map[dfs.NodeID]fsm.Node, ids []dfs.NodeID) error {
	for _, id := range ids {
		node, known := nodes[id]
		if known {
			continue
		}
		n.State.Read(func(s *fsm.State) { node, known = s.Node(id) })
		if !known {
			return dfs.Errorf(dfs.Invalid, "there is no DataNode %.80q", id)
		}
		nodes[id] = node
	}
	return nil
}

// holdings is the responses of the DataNodes: which chunks each one holds, or why it did not respond.
type holdings struct {
	nodes       map[dfs.NodeID]fsm.Node
	held        map[dfs.NodeID]Holding
	unreachable map[dfs.NodeID]error // nil for a DataNode that has responded
}

// askNodes asks the DataNodes that the chunks name. Once each chunk i is confirmed by needed(i) nodes, it waits only
// a grace period for the rest, and then marks them as slow. The grace period begins only when at least half of the
// nodes have responded: if most are slow, the cluster is overloaded.
func (n *Namespace) askNodes(ctx context.Context, nodes map[dfs.NodeID]fsm.Node, chunks []protocol.CommittedChunk, needed func(int) int) *holdings {
	pending := make(map[dfs.NodeID][]dfs.ChunkID)
	for i := range chunks {
		for _, id := range chunks[i].Nodes {
			pending[id] = append(pending[id], chunks[i].ID)
		}
	}
	h := &holdings{
		nodes:       nodes,
		held:        make(map[dfs.NodeID]Holding),
		unreachable: make(map[dfs.NodeID]error),
	}
	type response struct {
		from dfs.NodeID
		held Holding
		err  error
	}
	began := time.Now()
	responses := make(chan response, len(pending))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for id, ids := range pending {
		wait := n.nodeRequests.begin(ctx, nodes[id], ids)
		go func() {
			held, err := wait()
			responses <- response{id, held, err}
		}()
	}
	var deadline <-chan time.Time // the end of the grace period; nil until that begins
	gaveUp := false               // the grace period is over
	for len(pending) > 0 {
		select {
		case <-deadline:
			gaveUp = true
			cancel() // each pending wait now returns an error, which ends the loop
		case r := <-responses:
			delete(pending, r.from)
			if gaveUp && r.err != nil {
				r.err = errSlow
				n.slow.mark(r.from)
			}
			h.held[r.from], h.unreachable[r.from] = r.held, r.err
			if deadline != nil || len(pending) == 0 {
				continue // the grace period has begun, or there is nobody to wait for
			}
			halfResponded := len(h.held) >= len(pending)
			if halfResponded && h.suffice(chunks, needed) {
				deadline = time.After(n.slow.grace(maps.Keys(pending), time.Since(began)))
			}
		}
	}
	return h
}

// suffice tells whether each chunk is confirmed by as many DataNodes as it needs. Drained ones do not count, because
// they may be switched off.
func (h *holdings) suffice(chunks []protocol.CommittedChunk, needed func(int) int) bool {
	for i := range chunks {
		count := 0
		for _, id := range chunks[i].Nodes {
			if h.holds(id, &chunks[i]) && h.nodes[id].Service != fsm.Drained {
				count++
			}
		}
		if count < needed(i) {
			return false
		}
	}
	return true
}

// holds tells whether a DataNode has said that it holds a chunk as it was sent.
func (h *holdings) holds(id dfs.NodeID, chunk *protocol.CommittedChunk) bool {
	info, held := h.held[id][chunk.ID]
	return held && info == protocol.ChunkInfo{ID: chunk.ID, Size: chunk.Size, CRC32C: chunk.CRC32C}
}

// confirm returns a chunk with the DataNodes that have confirmed it. If those are too few, the error is Unavailable
// when a node did not respond, and otherwise Invalid.
func (h *holdings) confirm(chunk *protocol.CommittedChunk, replication int) (fsm.StoredChunk, error) {
	stored := fsm.StoredChunk{ID: chunk.ID, Size: chunk.Size, Checksum: chunk.CRC32C}
	var denied, unresponsive error
	for _, id := range chunk.Nodes {
		info, ok := h.held[id][chunk.ID]
		num := h.nodes[id].Num
		switch {
		case slices.Contains(stored.Nodes, num):
			return stored, dfs.Errorf(dfs.Invalid, "chunk %s names DataNode %s twice", chunk.ID, id)
		case h.nodes[id].Service == fsm.Drained: // it got the chunk too late: the operator may switch it off now
			denied = fmt.Errorf("DataNode %s is drained", id)
		case h.unreachable[id] != nil:
			unresponsive = dfs.Private(h.unreachable[id], fmt.Sprintf("DataNode %s does not respond about chunk %s", id, chunk.ID))
		case !ok:
			denied = fmt.Errorf("DataNode %s does not hold chunk %s", id, chunk.ID)
		case info.Size != chunk.Size || info.CRC32C != chunk.CRC32C:
			denied = fmt.Errorf("DataNode %s holds chunk %s with %d bytes and CRC-32C %s, not %d and %s", id, chunk.ID, info.Size, info.CRC32C, chunk.Size, chunk.CRC32C)
		default:
			stored.Nodes = append(stored.Nodes, num)
		}
	}
	needed := dfs.MinReplicas(replication)
	switch {
	case len(stored.Nodes) >= needed:
		return stored, nil
	case unresponsive != nil:
		return stored, dfs.Errorf(dfs.Unavailable, "chunk %s was seen on %d DataNodes and replication %d needs %d: %w", chunk.ID, len(stored.Nodes), replication, needed, unresponsive)
	case denied != nil:
		return stored, dfs.Errorf(dfs.Invalid, "chunk %s is stored on %d DataNodes and replication %d needs %d: %w", chunk.ID, len(stored.Nodes), replication, needed, denied)
	}
	return stored, dfs.Errorf(dfs.Invalid, "chunk %s names %d DataNodes and replication %d needs %d", chunk.ID, len(stored.Nodes), replication, needed)
}

// findHolders tells which DataNodes hold the chunks of an upload. A caller whose commit keeps being refused can then
// fetch the chunks back, and store them anew.
func (n *Namespace) findHolders(c *api.Request) (api.Reply, error) {
	id, err := c.UploadID()
	if err != nil {
		return api.Reply{}, err
	}
	var request protocol.CommitRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	_, nodes, err := n.checkCommit(c, id, request.Chunks)
	if err != nil {
		return api.Reply{}, err
	}
	responses := n.askNodes(c.Context(), nodes, request.Chunks, oneHolder)
	return api.OK(&api.Stream{Write: func(e *api.Encoder) error {
		return e.Object(protocol.Holders{Chunks: []protocol.LocatedChunk{}}, "chunks", len(request.Chunks), func(i int) any {
			return responses.locate(&request.Chunks[i], c.AccessTokens)
		})
	}}), nil
}

// locate says which of the DataNodes that a chunk names hold it as it was sent.
func (h *holdings) locate(chunk *protocol.CommittedChunk, accessTokens *accesstoken.Mint) protocol.LocatedChunk {
	holders := []protocol.Target{}
	for _, id := range chunk.Nodes {
		if h.holds(id, chunk) {
			holders = append(holders, protocol.Target{ID: id, URL: h.nodes[id].URL})
		}
	}
	holders = accessTokens.Targets(holders, accesstoken.Scope{Operation: accesstoken.Read, Chunk: chunk.ID})
	return protocol.LocatedChunk{ID: chunk.ID, Size: chunk.Size, CRC32C: chunk.CRC32C, Locations: holders}
}
