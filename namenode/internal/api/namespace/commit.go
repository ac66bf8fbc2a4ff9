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

// commitOnce returns the remembered result of a request, or else the result of propose. With an upload, it holds that
// upload's lock, so that a retry waits for the first try, whose parts it would undo. An upload of 0 means none.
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
	// The first try may have been under way with an earlier leader.
	if first, rejection, known := n.State.Remembered(c.RequestInfo(), command); known && rejection == nil {
		return first, nil
	}
	return fsm.Result{}, err
}

// sealUpload verifies the chunks of an upload, and proposes all parts of its commit but the last,
// which it returns. Short says that some chunks lack replicas.
func (n *Namespace) sealUpload(c *api.Request, id dfs.UploadID, request *protocol.CommitRequest) (last *fsm.Commit, short bool, err error) {
	upload, nodes, err := n.committing(c, id, request.Chunks)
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
// A rejection must hold for all tries of a request: the client then stores the bytes in another way, and a try that
// is still in flight must not succeed. Only Apply remembers its results, so only Apply may reject the chunk. A chunk
// that is not what the request says is therefore proposed without DataNodes, which Apply rejects. So is a chunk whose
// DataNodes do not respond to a retry, because its client can give up only after such a final rejection.
type preallocated struct {
	named       *protocol.CommittedChunk
	replication int
	maxSize     int64
	badClaim    error // why the chunk is not the caller's; a claim is the proof that it was handed out to it
	retried     bool  // the caller does not know the result of an earlier try

	stored fsm.StoredChunk // names DataNodes once they have confirmed it
	err    error           // why nothing is to be proposed
}

func newPreallocated(c *api.Request, pool dfs.UploadID, claim string, named *protocol.CommittedChunk, replication int, maxSize int64) *preallocated {
	return &preallocated{
		named: named, replication: replication, maxSize: maxSize,
		badClaim: c.AccessTokens.CheckClaim(claim, c.Claimant(), pool, named.ID),
		retried:  c.Header.Get(protocol.HeaderRequestAge) != "",
		stored:   fsm.StoredChunk{ID: named.ID, Size: named.Size, Checksum: named.CRC32C},
	}
}

func (p *preallocated) verified() bool { return p != nil && len(p.stored.Nodes) > 0 }

// rejection returns the error to show the caller for an error of Apply. If the chunk is not the caller's, it returns
// badClaim, so as to reveal nothing about the chunk of another key. The receiver may be nil.
func (p *preallocated) rejection(err error) error {
	if code := dfs.CodeOf(err); p != nil && p.badClaim != nil && (code == dfs.Invalid || code == dfs.Conflict) {
		return p.badClaim
	}
	return err
}

// verifyPreallocated asks each DataNode once about all the chunks, sets stored or err of each chunk, and returns the
// nodes that the chunks name. The context asking bounds the wait for the DataNodes. If it is not ctx and expires, the
// chunks of DataNodes that have not responded get frame.ErrAlone, so that the client sends them outside the batch.
func (n *Namespace) verifyPreallocated(ctx, asking context.Context, ask asker, chunks []*preallocated) map[dfs.NodeID]fsm.Node {
	nodes := make(map[dfs.NodeID]fsm.Node)
	var plausible []*preallocated
	var named []protocol.CommittedChunk
	var needed []int // replicas of each
	for _, p := range chunks {
		if p.badClaim != nil {
			continue // for Apply to refuse: an earlier try may have come before the claim's secret was dropped
		}
		err := checkChunk(p.named, p.maxSize) // whether it is one of the pool's, Apply knows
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
	seen := ask(asking, nodes, named, func(i int) int { return needed[i] })
	late := func(id dfs.NodeID) bool {
		return asking != ctx && errors.Is(seen.unreachable[id], context.DeadlineExceeded)
	}
	for _, p := range plausible {
		if slices.ContainsFunc(p.named.Nodes, late) {
			p.err = frame.ErrAlone
			continue
		}
		stored, err := seen.confirm(p.named, n.durable(p.replication, nil))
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

// notVerified notes err, unless it says that the chunk is not where it should be: that is left for
// Apply to refuse.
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
		n.unsettle()
		n.lookForSlow(*p.named)
	}
}

// commitParts cuts a commit into commands of bounded size; last makes the file appear. The file consists of the
// upload's own chunks in stored, with the adoptions in between. An adoption is a run of chunks of an existing file,
// which goes before stored[a.Before].
func commitParts(c *api.Request, id dfs.UploadID, request *protocol.CommitRequest, stored []fsm.StoredChunk) (parts []fsm.Command, last *fsm.Commit, err error) {
	p, position, done := parser{request: c}, 0, 0 // chunks placed so far: in the file, and of stored
	own := func(end int) {                        // adds parts for stored[done:end]
		for some := range slices.Chunk(stored[done:end], commitPart) {
			parts, position = append(parts, &fsm.Commit{Upload: id, Position: position, Chunks: some}), position+len(some)
		}
		done = end
	}
	for i, a := range request.Adopt {
		if a.Before < done || a.Before > len(stored) || a.From < 0 || a.Count < 1 || a.Count > dfs.MaxChunksPerFile-max(a.From, position+len(stored)-done) {
			return nil, nil, dfs.Errorf(dfs.Invalid, "adoption %d is out of order, names no chunk, or leads beyond the %d chunks that a file may have", i, dfs.MaxChunksPerFile)
		}
		own(a.Before)
		source := fsm.Target{Path: p.path(a.Path), Inode: a.Inode}
		for from, end := a.From, a.From+a.Count; from < end; from += fsm.MaxAdopt {
			count := min(fsm.MaxAdopt, end-from)
			parts, position = append(parts, &fsm.Adopt{Upload: id, Position: position, Source: source, Version: a.Version, From: from, Count: count}), position+count
		}
	}
	own(max(done, len(stored)-commitPart)) // leaves at most commitPart chunks for the last command
	last = &fsm.Commit{Upload: id, Position: position, Chunks: stored[done:], Final: true, Conditions: p.conditions(request.Conditions)}
	return parts, last, p.err
}

// commitLocks lets one commit of an upload go on at a time. The zero value is
// ready.
type commitLocks struct {
	mu   sync.Mutex
	held map[dfs.UploadID]chan struct{} // closed when let go
}

// lock waits until no other commit of the upload is under way.
func (l *commitLocks) lock(ctx context.Context, id dfs.UploadID) (unlock func(), err error) {
	for {
		held, mine := l.take(id)
		if mine {
			return func() { l.letGo(id, held) }, nil
		}
		select {
		case <-held:
		case <-ctx.Done():
			return nil, dfs.Errorf(dfs.Timeout, "another commit of upload %s is still under way: %w", id, ctx.Err())
		}
	}
}

func (l *commitLocks) take(id dfs.UploadID) (held chan struct{}, mine bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if held, taken := l.held[id]; taken {
		return held, false
	}
	if l.held == nil {
		l.held = make(map[dfs.UploadID]chan struct{})
	}
	l.held[id] = make(chan struct{})
	return l.held[id], true
}

func (l *commitLocks) letGo(id dfs.UploadID, held chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.held, id)
	close(held)
}
