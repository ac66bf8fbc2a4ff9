package namespace

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// This file serves compression and deduplication. To examine a chunk is to have DataNodes read it and report its
// content: its uncompressed length and, for deduplication, its digest. A scope is the part of the namespace within
// which files may share chunks. An upload claims a stored chunk in its scope instead of sending the same bytes.

// reductionAt returns whether the storage policy wants an upload to a path compressed or deduplicated, and the
// deepest directory that sets either. It returns nil if no directory does.
func (n *Namespace) reductionAt(c *api.Request, path dfs.Path) (r *protocol.Reduction) {
	var policy dfs.StoragePolicy
	depth := -1 // of the deepest directory that sets compression or deduplication; -1 for none
	n.State.Read(func(s *fsm.State) {
		s.Policies(path, func(at int, own dfs.StoragePolicy) {
			policy = own.Over(policy)
			if own[dfs.SettingCompression] != "" || own[dfs.SettingDedup] != "" {
				depth = at
			}
		})
	})
	if depth < 0 {
		return nil
	}
	for range len(path.Names()) - depth {
		path = path.Parent()
	}
	return &protocol.Reduction{Dir: c.Shown(path.String()), Compress: policy.Compresses(), Dedup: policy.Dedup()}
}

// examineChunk has DataNodes read a chunk that an upload has stored, and records what they find.
func (n *Namespace) examineChunk(c *api.Request) (api.Reply, error) {
	id, err := c.UploadID()
	if err != nil {
		return api.Reply{}, err
	}
	var request protocol.ExamineRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	chunk := &request.Chunk
	var own fsm.OwnChunk
	nodes := make(map[dfs.NodeID]fsm.Node)
	err = n.State.Confirmed(c.Context(), func() error {
		err := n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) (err error) {
			own, err = v.OwnChunk(id, chunk.ID)
			return err
		})
		return cmp.Or(err, checkChunk(chunk, own.ChunkSize), n.lookUp(nodes, chunk.Nodes))
	})
	if err != nil {
		return api.Reply{}, err
	}
	var content dfs.Content
	if own.Scoped { // the file will lie in a scope, so the chunk needs a digest
		content, err = n.agreedContent(c.Context(), chunk, nodes, own.Targets)
	}
	if err != nil {
		return api.Reply{}, err
	}
	// A compressed chunk that has got no digest must still be read, for its uncompressed length.
	if content.Length == 0 && chunk.Form == protocol.FormCompressed {
		contents, errs := n.contentsOf(c.Context(), []*protocol.CommittedChunk{chunk}, nodes)
		if errs[0] != nil {
			return api.Reply{}, errs[0]
		}
		content = contents[0]
	}
	if content.Length > 0 { // else the chunk is plain and has no digest, so there is nothing to record
		command := &fsm.RecordContents{Chunks: []storage.Examined{examined(id, chunk, content)}}
		if _, err := n.State.Propose(c.Context(), command, fsm.RequestInfo{}); err != nil {
			return api.Reply{}, err
		}
	}
	return api.OK(n.recorded(chunk.ID)), nil
}

func examined(upload dfs.UploadID, chunk *protocol.CommittedChunk, content dfs.Content) storage.Examined {
	return storage.Examined{Upload: upload, ID: chunk.ID, Size: chunk.Size, Checksum: chunk.CRC32C, Content: content}
}

// recorded returns the content that the state has recorded for a chunk, or the zero Content.
func (n *Namespace) recorded(id dfs.ChunkID) (content dfs.Content) {
	n.State.Read(func(s *fsm.State) { content = s.ContentOf(id) })
	return content
}

// agreedContent returns the content of a chunk, with its digest, if all its target DataNodes hold the same bytes. It
// returns the zero Content if one of them cannot tell. Every target must be asked: on one that is left out, the
// client could still store other bytes with the same CRC, which other files that share the chunk would then read.
func (n *Namespace) agreedContent(ctx context.Context, chunk *protocol.CommittedChunk, nodes map[dfs.NodeID]fsm.Node, targets []fsm.NodeNum) (dfs.Content, error) {
	var holders []fsm.Node
	for _, node := range nodes {
		if slices.Contains(targets, node.Num) {
			holders = append(holders, node)
		}
	}
	if len(holders) == 0 || len(holders) < len(targets) {
		return dfs.Content{}, nil
	}
	contents, errs := make([]dfs.Content, len(holders)), make([]error, len(holders))
	var all sync.WaitGroup
	for i, node := range holders {
		all.Go(func() {
			found, failed := n.askContents(ctx, node, []*protocol.CommittedChunk{chunk}, withDigest)
			contents[i], errs[i] = found[0], failed[0]
		})
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		n.Logger.Debug("a chunk gets no digest", "chunk", chunk.ID, "error", err)
		return dfs.Content{}, nil
	}
	if len(slices.Compact(contents)) > 1 {
		return dfs.Content{}, dfs.Errorf(dfs.Invalid, "the DataNodes hold different bytes as chunk %s", chunk.ID)
	}
	return contents[0], nil
}

// contentsOf returns the content, without a digest, or an error for each of at most protocol.MaxContents chunks. It
// tries the DataNodes of a chunk one after the other, until one has read it.
func (n *Namespace) contentsOf(ctx context.Context, chunks []*protocol.CommittedChunk, nodes map[dfs.NodeID]fsm.Node) ([]dfs.Content, []error) {
	contents, errs := make([]dfs.Content, len(chunks)), make([]error, len(chunks))
	for i, chunk := range chunks {
		errs[i] = dfs.Errorf(dfs.Invalid, "chunk %s names no DataNode", chunk.ID)
	}
	for id, node := range nodes { // in random order, which spreads the work
		var requested []*protocol.CommittedChunk
		var positions []int // of each requested chunk in chunks
		for i, chunk := range chunks {
			if errs[i] != nil && slices.Contains(chunk.Nodes, id) { // no DataNode has read it yet, and this one may
				requested = append(requested, chunk)
				positions = append(positions, i)
			}
		}
		if len(requested) == 0 {
			continue
		}
		found, failed := n.askContents(ctx, node, requested, withoutDigest)
		for j, i := range positions {
			contents[i], errs[i] = found[j], failed[j]
		}
	}
	return contents, errs
}

const withDigest, withoutDigest = true, false // for the parameter digest of askContents

// askContents has one DataNode read chunks, and returns the content or an error for each. A chunk fails unless it is
// stored with the size and the checksum that it names.
func (n *Namespace) askContents(ctx context.Context, node fsm.Node, chunks []*protocol.CommittedChunk, digest bool) ([]dfs.Content, []error) {
	request := protocol.ContentRequest{Digest: digest}
	for _, chunk := range chunks {
		id := chunk.ID
		if chunk.Form == protocol.FormCompressed {
			id = id.Decompressed()
		}
		request.IDs = append(request.IDs, id)
	}
	reply, err := n.DataNodes.Contents(ctx, node, request)
	if err == nil && len(reply.Chunks) != len(chunks) {
		err = dfs.Errorf(dfs.Internal, "it describes %d chunks when asked for %d", len(reply.Chunks), len(chunks))
	}
	contents, errs := make([]dfs.Content, len(chunks)), make([]error, len(chunks))
	for i, chunk := range chunks {
		switch {
		case err != nil:
			errs[i] = dfs.Errorf(dfs.Unavailable, "DataNode %s does not respond about chunk %s%w", node.ID, chunk.ID, dfs.Private(err, ""))
		case reply.Chunks[i].Error != nil:
			errs[i] = dfs.Errorf(dfs.Invalid, "DataNode %s cannot read chunk %s: %v", node.ID, chunk.ID, reply.Chunks[i].Error.Err())
		case reply.Chunks[i].Stored != protocol.ChunkInfo{ID: chunk.ID, Size: chunk.Size, CRC32C: chunk.CRC32C}:
			errs[i] = dfs.Errorf(dfs.Invalid, "DataNode %s holds chunk %s with another size or checksum", node.ID, chunk.ID)
		default:
			contents[i] = reply.Chunks[i].Content
		}
	}
	return contents, errs
}

func (n *Namespace) checkForms(chunks []protocol.CommittedChunk) (err error) {
	n.State.Read(func(s *fsm.State) {
		for i := 0; i < len(chunks) && err == nil; i++ {
			err = checkForm(&chunks[i], s.ContentOf(chunks[i].ID))
		}
	})
	return err
}

// checkForm checks that the form in which a chunk is committed is valid, and agrees with its recorded content. Readers
// go by that content: they decompress a chunk exactly if the content is longer than the stored bytes.
func checkForm(chunk *protocol.CommittedChunk, content dfs.Content) error {
	switch compressed := int64(content.Length) > chunk.Size; {
	case !slices.Contains([]protocol.Form{"", protocol.FormPlain, protocol.FormCompressed}, chunk.Form):
		return dfs.Errorf(dfs.Invalid, "chunk %s cannot have the form %.40q", chunk.ID, chunk.Form)
	case compressed != (chunk.Form == protocol.FormCompressed):
		return dfs.Errorf(dfs.Invalid, "chunk %s was not examined in the form in which it is committed; see POST /uploads/{id}/examine", chunk.ID)
	}
	return nil
}

// examineSmall records the content of the small files that are compressed. If a file is not in the form that its
// policy asks for, its list of DataNodes is cleared. Apply then rejects it, and its client starts again by asking for
// the policy.
func (n *Namespace) examineSmall(ctx context.Context, files []*smallFile, nodes map[dfs.NodeID]fsm.Node) {
	var compressed []*smallFile
	var chunks []*protocol.CommittedChunk // of the compressed files
	for _, f := range files {
		if !f.chunk.verified() {
			continue
		}
		chunk := f.body.Chunk
		policy := orZero(n.reductionAt(f.request, f.command.Conditions.Target(f.command.Path)))
		triedCompression := chunk.Form != ""
		if !triedCompression && !knowsExtents(f.request) {
			continue // a client that is too old for extents knows no storage policies either, and is exempt from them
		}
		invalidForm := chunk.Form != protocol.FormCompressed && checkForm(chunk, dfs.Content{}) != nil
		if policy.Dedup || policy.Compress != triedCompression || invalidForm { // deduplication needs an upload
			f.chunk.stored.Nodes = nil
		} else if chunk.Form == protocol.FormCompressed {
			compressed = append(compressed, f)
			chunks = append(chunks, chunk)
		}
	}
	if len(compressed) == 0 {
		return
	}
	var command fsm.RecordContents
	contents, errs := n.contentsOf(ctx, chunks, nodes)
	for i, f := range compressed {
		if errs[i] == nil && contents[i].Length <= dfs.BlockSize {
			command.Chunks = append(command.Chunks, examined(f.command.Pool, chunks[i], contents[i]))
		}
	}
	_, err := n.State.Propose(ctx, &command, fsm.RequestInfo{})
	// Whichever step has failed for a chunk, its content is now missing from the state, and checkForm notices that.
	for i, f := range compressed {
		if bad := checkForm(chunks[i], n.recorded(chunks[i].ID)); bad != nil {
			n.Logger.Debug("a small file cannot be stored compressed", "path", f.command.Path, "error", cmp.Or(errs[i], err, bad))
			f.chunk.stored.Nodes = nil
		}
	}
}

func orZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// claimChunk serves deduplication: it looks for a stored chunk with a digest, and adds it to the caller's upload. The
// response is the same empty one whether there is no such chunk or the caller may not have it.
func (n *Namespace) claimChunk(c *api.Request) (api.Reply, error) {
	id, err := c.UploadID()
	if err != nil {
		return api.Reply{}, err
	}
	var request protocol.ClaimRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	var scope fsm.Scope
	err = n.State.Confirmed(c.Context(), func() error {
		return n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) (err error) {
			scope, err = v.ScopeOf(id)
			if dfs.CodeOf(err) == dfs.Forbidden { // respond as if there were no scope
				scope, err = fsm.Scope{}, nil
			}
			return err
		})
	})
	l := n.Leading()
	noMatch := api.OK(protocol.ClaimReply{})
	switch {
	case err != nil:
		return api.Reply{}, err
	case l == nil:
		return api.Reply{}, api.NotLeader()
	case scope.ID == 0: // no scope, or none that the caller may use
		return noMatch, nil
	}
	// Find calls back with each candidate. The one that passes leaves command and chunk filled in.
	command := &fsm.ClaimChunk{Upload: id, Digest: request.Digest}
	var chunk protocol.CommittedChunk
	_, found := l.Digests.Find(c.Context(), scope.ID, request.Digest, func(e leader.DedupEntry) (err error) {
		// The witness is a file that has such a chunk, at that position.
		command.Witness, command.Position = *e.Witness, e.Position
		n.State.Read(func(s *fsm.State) {
			command.Chunk = s.ChunkWith(command.Digest, command.Witness, command.Position)
			if err = s.CheckClaim(command); err == nil {
				chunk, err = claimable(s, command.Chunk, s.UploadReplication(id))
			}
		})
		return err
	})
	if !found || !n.intact(c.Context(), &chunk) {
		return noMatch, nil
	}
	// Without a request ID: a retry that claims the chunk once more does no harm.
	_, err = n.State.Propose(c.Context(), command, fsm.RequestInfo{By: c.RequestInfo().By})
	switch dfs.CodeOf(err) {
	case "": // no error
		return api.OK(protocol.ClaimReply{Chunk: &chunk}), nil
	case dfs.NotFound, dfs.Conflict, dfs.TooLarge, dfs.Forbidden:
		return noMatch, nil
	}
	return api.Reply{}, err
}

// intact tells whether all holders of a chunk can read it. An upload must not discard its good bytes in favour of
// damage that the scrubber has yet to find.
func (n *Namespace) intact(ctx context.Context, chunk *protocol.CommittedChunk) bool {
	holders := make(map[dfs.NodeID]fsm.Node)
	if n.lookUp(holders, chunk.Nodes) != nil {
		return false
	}
	var reads errgroup.Group
	for _, node := range holders {
		reads.Go(func() error {
			_, errs := n.askContents(ctx, node, []*protocol.CommittedChunk{chunk}, withoutDigest)
			return errs[0]
		})
	}
	err := reads.Wait()
	if err != nil {
		n.Logger.Debug("a known chunk is uploaded again", "chunk", chunk.ID, "error", err)
	}
	return err == nil
}

// claimable describes a stored chunk, with its live DataNodes, for an upload that claims it. It fails if the chunk is
// less safe than a fresh one with the upload's replication would be.
func claimable(s *fsm.State, id dfs.ChunkID, replication int) (protocol.CommittedChunk, error) {
	known, _ := s.Chunk(id)
	chunk := protocol.CommittedChunk{ID: id, Size: known.Size, CRC32C: known.Checksum, Form: protocol.FormClaimed}
	for _, num := range known.Replicas {
		if node, _ := s.NodeByNum(num); node.Liveness == fsm.Up {
			chunk.Nodes = append(chunk.Nodes, node.ID)
		}
	}
	chunk.Nodes = chunk.Nodes[:min(len(chunk.Nodes), dfs.MaxReplication)]
	if s.Solitary() { // a cluster of one server acknowledges writes with one replica
		replication = 1
	}
	if len(chunk.Nodes) < dfs.MinReplicas(replication) && !inWholeStripe(s, id, replication) {
		return chunk, dfs.Errorf(dfs.Unavailable, "chunk %s lacks replicas", id)
	}
	return chunk, nil
}

// inWholeStripe tells whether an erasure code protects the chunk as well as the replication would, and every shard of
// its stripe is on a live DataNode.
func inWholeStripe(s *fsm.State, id dfs.ChunkID, replication int) bool {
	stripe := s.StripeOf(id)
	if stripe == nil || stripe.Phase != fsm.Sealed || stripe.Code().Replication() < replication {
		return false
	}
	up := func(num fsm.NodeNum) bool { node, _ := s.NodeByNum(num); return node.Liveness == fsm.Up }
	for _, shard := range s.ShardsOf(stripe) {
		if !slices.ContainsFunc(shard.Replicas, up) {
			return false
		}
	}
	return true
}

// indexDigests records the digests of a file that has just been written, so that later uploads can share its chunks.
func (n *Namespace) indexDigests(name string) {
	if path, err := dfs.ParsePath(name); err == nil {
		if l := n.Leading(); l != nil {
			l.Digests.Record(path)
		}
	}
}

func hasDigests(file *fsm.File) bool {
	return slices.ContainsFunc(file.Contents, func(c fsm.Chunk) bool { return c.Content != nil && !c.Content.Digest.IsZero() })
}
