package namespace

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// PutFile, Commit and Write add chunks to the namespace. This file is what they share: it turns the
// chunks that a request names, preallocated or of an upload, into verified ones. A client's word is
// not enough: what is acknowledged must be durable.

// commitPart is how many chunks of a commit go into one log entry.
const commitPart = 1500

// commitOnce returns the remembered result of a request, or else the result of propose. The command only tells which
// kind of result to look for. Unless upload is 0, commitOnce holds the lock of that upload. A retry thus waits for the
// first try, and cannot undo the parts of the commit that the first try has proposed.
func (n *Namespace) commitOnce(c *api.Request, upload dfs.UploadID, command fsm.Command, propose func() (fsm.Result, error)) (fsm.Result, error) {
	if upload != 0 {
		unlock, err := n.commits.lock(c.Context(), upload)
		if err != nil {
			return fsm.Result{}, err
		}
		defer unlock()
	}
	result, err, known := n.State.Remembered(c.RequestInfo(), command)
	if known {
		return result, err
	}
	result, err = propose()
	if err == nil {
		return result, nil
	}
	// Look once more: an earlier leader may have proposed the first try, which may have succeeded in the meantime.
	if first, rejection, known := n.State.Remembered(c.RequestInfo(), command); known && rejection == nil {
		return first, nil
	}
	return fsm.Result{}, err
}

// sealUpload verifies the chunks of an upload, and proposes all parts of its commit but the last,
// which it returns. The result short says that some chunks have fewer replicas than the upload wants.
func (n *Namespace) sealUpload(c *api.Request, id dfs.UploadID, request *protocol.CommitRequest) (last *fsm.Commit, short bool, err error) {
	upload, nodes, err := n.checkCommit(c, id, request.Chunks)
	if err != nil {
		return nil, false, err
	}
	if request.Chunks == nil && len(upload.Allocated) > 0 {
		return nil, false, dfs.Errorf(dfs.Invalid, `the field "chunks" is missing, and upload %s has allocated chunks: list them, or send [] to store an empty file`, id)
	}
	stored, err := n.verify(c.Context(), n.durable(upload.Replication, &upload), nodes, request.Chunks)
	if err != nil {
		return nil, false, err
	}
	parts, last, err := commitParts(c, id, request, stored)
	if err != nil {
		return nil, false, err
	}
	for _, part := range parts {
		if _, err := n.State.Propose(c.Context(), part, fsm.RequestInfo{By: c.By}); err != nil {
			return nil, false, err
		}
	}
	return last, slices.ContainsFunc(stored, lacksReplicas(upload.Replication)), nil
}

// preallocated is a chunk that a request commits from a pool: chunk IDs that the leader has reserved in advance, so
// that a small file needs no upload of its own (see leader.Stock).
//
// A client whose chunk is rejected stores the bytes in another way, so no other try of its request may succeed later.
// Only Apply can promise that, because only its results are remembered. To have a chunk rejected, the handler therefore
// proposes it with an empty list of DataNodes, which Apply never accepts. It does so in these cases:
//
//   - The chunk is not the caller's, or is not stored as the request says.
//   - The request is a retry, and the DataNodes do not respond. That client needs a final rejection to give up.
type preallocated struct {
	named       *protocol.CommittedChunk // as the request describes it
	replication int
	maxSize     int64
	badClaim    error // nil if the request's claim proves that the chunk was handed out to this caller
	retried     bool  // the caller does not know the result of an earlier try

	stored fsm.StoredChunk // names DataNodes once they have confirmed it
	err    error           // if set, nothing is proposed, and the caller gets this error
}

func newPreallocated(c *api.Request, pool dfs.UploadID, claim string, named *protocol.CommittedChunk, replication int, maxSize int64) *preallocated {
	return &preallocated{
		named: named, replication: replication, maxSize: maxSize,
		badClaim: c.AccessTokens.CheckClaim(claim, c.Claimant(), pool, named.ID),
		retried:  c.Header.Get(protocol.HeaderRequestAge) != "",
		stored:   fsm.StoredChunk{ID: named.ID, Size: named.Size, Checksum: named.CRC32C},
	}
}

// verified tells whether DataNodes have confirmed the chunk. The receiver may be nil.
func (p *preallocated) verified() bool { return p != nil && len(p.stored.Nodes) > 0 }

// rejection returns the error to show the caller for an error of Apply. If the chunk is not the caller's, it returns
// badClaim, so as to reveal nothing about the chunk of another key. The receiver may be nil.
func (p *preallocated) rejection(err error) error {
	if p == nil || p.badClaim == nil {
		return err
	}
	if code := dfs.CodeOf(err); code == dfs.Invalid || code == dfs.Conflict {
		return p.badClaim
	}
	return err
}

// verifyPreallocated asks each DataNode once about all the chunks, sets stored or err of each chunk, and returns the
// nodes that the chunks name. A batch passes a shorter askCtx to bound the wait for the DataNodes. When that expires,
// the chunks of DataNodes that have not responded get frame.ErrAlone, so that the client sends them outside the batch.
// A plain request passes ctx twice.
func (n *Namespace) verifyPreallocated(ctx, askCtx context.Context, ask asker, chunks []*preallocated) map[dfs.NodeID]fsm.Node {
	nodes := make(map[dfs.NodeID]fsm.Node)
	var plausible []*preallocated       // the chunks about which the DataNodes are asked
	var named []protocol.CommittedChunk // of each plausible chunk
	var needed []int                    // replicas of each plausible chunk
	for _, p := range chunks {
		if p.badClaim != nil {
			// An earlier try may have passed this check, before the secret that signed the claim was dropped.
			continue // for Apply to refuse, unless it remembers the success of that try
		}
		err := checkChunk(p.named, p.maxSize) // Apply checks that the chunk belongs to the pool
		if err == nil {
			err = n.State.Confirmed(ctx, func() error { return n.lookUp(nodes, p.named.Nodes) })
		}
		if err != nil {
			n.notVerified(p, err)
			continue
		}
		plausible = append(plausible, p)
		named = append(named, *p.named)
		needed = append(needed, dfs.MinReplicas(n.durable(p.replication, nil)))
	}
	responses := ask(askCtx, nodes, named, func(i int) int { return needed[i] })
	inBatch := askCtx != ctx
	late := func(id dfs.NodeID) bool {
		return inBatch && errors.Is(responses.unreachable[id], context.DeadlineExceeded)
	}
	for _, p := range plausible {
		if slices.ContainsFunc(p.named.Nodes, late) {
			p.err = frame.ErrAlone
			continue
		}
		stored, err := responses.confirm(p.named, n.durable(p.replication, nil))
		switch {
		case err == nil:
			p.stored = stored
		case p.retried: // propose it without DataNodes, for a final rejection
			n.Logger.Debug("the preallocated chunk of a retry cannot be verified", "chunk", p.named.ID, "error", err)
		default:
			n.notVerified(p, err)
		}
	}
	return nodes
}

// notVerified handles the error of a failed verification. An invalid chunk gets no p.err, so it is proposed without
// DataNodes, and Apply rejects it for good. Any other error goes to the caller, and nothing is proposed.
func (n *Namespace) notVerified(p *preallocated, err error) {
	if dfs.CodeOf(err) == dfs.Invalid {
		n.Logger.Debug("a preallocated chunk is not where it is said to be", "chunk", p.named.ID, "error", err)
		return
	}
	p.err = err
}

// repairIfShort is called after a chunk, which may be nil, has been proposed. If the chunk has too few replicas, it
// triggers a repair scan, and looks for slow DataNodes.
func (n *Namespace) repairIfShort(p *preallocated) {
	if p.verified() && len(p.stored.Nodes) < p.replication {
		n.requestRepairScan()
		n.lookForSlow(*p.named)
	}
}

// commitParts cuts a commit into commands of bounded size; last makes the file appear. The file consists of the
// upload's own chunks in stored, with the adoptions in between. An adoption is a run of chunks of an existing file,
// which is inserted before the own chunk with the index Before.
func commitParts(c *api.Request, id dfs.UploadID, request *protocol.CommitRequest, stored []fsm.StoredChunk) (parts []fsm.Command, last *fsm.Commit, err error) {
	p := parser{request: c}
	position := 0 // how many chunks the parts have so far, own and adopted
	nextOwn := 0  // the index in stored of the first chunk that is in no part yet
	addOwnUpTo := func(end int) {
		for chunks := range slices.Chunk(stored[nextOwn:end], commitPart) {
			parts = append(parts, &fsm.Commit{Upload: id, Position: position, Chunks: chunks})
			position += len(chunks)
		}
		nextOwn = end
	}
	for i, a := range request.Adopt {
		inOrder := nextOwn <= a.Before && a.Before <= len(stored)
		namesChunks := a.From >= 0 && a.Count >= 1
		// The limit holds both for the source file, where a.From chunks precede the run, and for the new file.
		otherChunks := position + len(stored) - nextOwn
		withinLimit := a.Count <= dfs.MaxChunksPerFile-max(a.From, otherChunks)
		if !inOrder || !namesChunks || !withinLimit {
			return nil, nil, dfs.Errorf(dfs.Invalid, "adoption %d is out of order, names no chunk, or leads beyond the %d chunks that a file may have", i, dfs.MaxChunksPerFile)
		}
		addOwnUpTo(a.Before)
		source := fsm.Target{Path: p.path(a.Path), Inode: a.Inode}
		for from, end := a.From, a.From+a.Count; from < end; from += fsm.MaxAdopt {
			count := min(fsm.MaxAdopt, end-from)
			parts = append(parts, &fsm.Adopt{
				Upload: id, Position: position, Source: source, Version: a.Version, From: from, Count: count,
			})
			position += count
		}
	}
	addOwnUpTo(max(nextOwn, len(stored)-commitPart)) // leaves at most commitPart chunks for the last command
	conditions := p.conditions(request.Conditions)
	last = &fsm.Commit{Upload: id, Position: position, Chunks: stored[nextOwn:], Final: true, Conditions: conditions}
	return parts, last, p.err
}

// commitLocks lets one commit of an upload go on at a time. The zero value is
// ready.
type commitLocks struct {
	mu   sync.Mutex
	held map[dfs.UploadID]chan struct{} // each channel is closed when its lock is released
}

// lock waits until no other commit of the upload is under way.
func (l *commitLocks) lock(ctx context.Context, id dfs.UploadID) (unlock func(), err error) {
	for {
		released, acquired := l.tryLock(id)
		if acquired {
			return func() { l.unlock(id, released) }, nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return nil, dfs.Errorf(dfs.Timeout, "another commit of upload %s is still under way: %w", id, ctx.Err())
		}
	}
}

// tryLock takes the lock of an upload if it is free. Either way, it returns the channel that the holder will close.
func (l *commitLocks) tryLock(id dfs.UploadID) (released chan struct{}, acquired bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if released, taken := l.held[id]; taken {
		return released, false
	}
	if l.held == nil {
		l.held = make(map[dfs.UploadID]chan struct{})
	}
	l.held[id] = make(chan struct{})
	return l.held[id], true
}

func (l *commitLocks) unlock(id dfs.UploadID, released chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.held, id)
	close(released)
}
