package upload

import (
	"context"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// commit makes the file appear. If the leader keeps refusing the commit for rescueAfter, commit replaces the chunks
// that have lost replicas since they were sent, and tries again.
func (u *Upload) commit(ctx context.Context, chunks []protocol.CommittedChunk) (protocol.CommitReply, error) {
	until := time.Now().Add(u.uploader.Timeout)
	for {
		began := time.Now()
		reply, err := u.tryCommit(ctx, chunks)
		staysRefused := dfs.CodeOf(err) == dfs.Unavailable && time.Since(began) >= rescueAfter
		if !staysRefused || ctx.Err() != nil || time.Now().After(until) {
			return reply, err
		}
		rescued, rescueErr := u.rescue(ctx, until, chunks)
		if rescueErr != nil {
			u.uploader.Log.Warn("a refused commit could not be recovered",
				"upload", u.id, "refusal", err, "error", rescueErr)
		}
		if rescued > 0 { // progress restarts the timeout
			until = time.Now().Add(u.uploader.Timeout)
		}
		if ctx.Err() != nil {
			return reply, err
		}
	}
}

func (u *Upload) tryCommit(ctx context.Context, chunks []protocol.CommittedChunk) (protocol.CommitReply, error) {
	if u.write != nil {
		return u.sendWrite(ctx, chunks, nil, afterChunk)
	}
	var reply protocol.CommitReply
	err := u.uploader.Names.Call(ctx, protocol.CommitUpload, leader.Request{
		Args: []string{u.id.String()},
		Body: protocol.CommitRequest{Chunks: chunks, Adopt: u.adopted, Conditions: u.conditions},
		Out:  &reply, UnavailableTimeout: rescueAfter, Revise: u.reviser(chunks),
	})
	return reply, err
}

// reviser returns the leader.Request.Revise of a commit: a function that rescues the chunks in place while an
// earlier try of the commit may still take effect. That is safe, because a commit ends its upload. So only one list
// of chunks is ever applied, and a rescue fails afterwards.
//
// A chunk from the pool has no upload to give that guarantee, so reviser returns nil for it. The leader makes the
// rejection of such a chunk final instead.
func (u *Upload) reviser(chunks []protocol.CommittedChunk) func(context.Context) error {
	if u.id == 0 {
		return nil
	}
	return func(ctx context.Context) error {
		_, err := u.rescue(ctx, time.Now().Add(u.uploader.Timeout), chunks)
		return err
	}
}

// rescue replaces, within chunks, each chunk that too few DataNodes still hold by a new copy, and returns how many
// it has replaced. If some chunk has no holder at all, no commit can succeed, so rescue fails and sends nothing.
func (u *Upload) rescue(ctx context.Context, until time.Time, chunks []protocol.CommittedChunk) (rescued int, err error) {
	holders, err := u.askHolders(ctx, until, chunks)
	if err != nil {
		return 0, err
	}
	var tooFewReplicas []int // indexes into chunks
	for i := range chunks {
		switch count := len(holders[i]); {
		case chunks[i].Form == protocol.FormClaimed: // deduplicated: other files keep it alive
		case count == 0:
			return 0, dfs.Errorf(dfs.Unavailable, "chunk %s is held by none of %s at the moment", chunks[i].ID, chunks[i].Nodes)
		case count < u.minReplicas:
			tooFewReplicas = append(tooFewReplicas, i)
		default:
			chunks[i].Nodes = idsOf(holders[i]) // so that the Result counts only replicas that exist
		}
	}
	err = u.whileAlive(ctx, func(ctx context.Context) error {
		for _, i := range tooFewReplicas {
			if err := u.resend(ctx, &chunks[i], holders[i]); err != nil {
				return err
			}
			rescued++
		}
		return nil
	})
	if rescued > 0 {
		u.uploader.Log.Warn("chunks had lost replicas before the commit and were sent again",
			"upload", u.id, "chunks", rescued)
	}
	return rescued, err
}

// askHolders returns, for each chunk, the DataNodes that confirm to the leader that they hold it as it was sent. It
// marks a DataNode that has lost a chunk as failed, so that new chunks avoid that node for a while.
func (u *Upload) askHolders(ctx context.Context, until time.Time, chunks []protocol.CommittedChunk) ([][]protocol.Target, error) {
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	var reply protocol.Holders
	request := leader.Request{Args: []string{u.id.String()}, Body: protocol.CommitRequest{Chunks: chunks}, Out: &reply}
	if err := u.uploader.Names.Call(ctx, protocol.FindHolders, request); err != nil {
		return nil, err
	}
	if len(reply.Chunks) != len(chunks) {
		return nil, dfs.Errorf(dfs.Internal, "the NameNode was asked for %d chunks and returned %d", len(chunks), len(reply.Chunks))
	}
	holders := make([][]protocol.Target, len(chunks))
	for i, chunk := range chunks {
		holders[i] = reply.Chunks[i].Locations
		for _, id := range chunk.Nodes {
			if !slices.Contains(idsOf(holders[i]), id) {
				u.nodes.Fail(id, time.Now())
			}
		}
	}
	return holders, nil
}

func idsOf(targets []protocol.Target) []dfs.NodeID {
	ids := make([]dfs.NodeID, len(targets))
	for i, target := range targets {
		ids[i] = target.ID
	}
	return ids
}

// resend fetches a chunk from one of its holders and stores it as a new one. The
// old one is garbage when the commit does not name it.
func (u *Upload) resend(ctx context.Context, chunk *protocol.CommittedChunk, holders []protocol.Target) error {
	buffers := u.uploader.Buffers.Limit(1, chunk.Size)
	buffer, err := buffers.Get(ctx)
	if err != nil {
		return err
	}
	defer buffers.Put(buffer)
	data := (*buffer)[:chunk.Size]
	if err := u.fetchBack(ctx, chunk, holders, data); err != nil {
		return err
	}
	fresh, err := u.allocate(ctx, 1)
	if err != nil {
		return err
	}
	stored, err := u.store(ctx, allocated{AllocatedChunk: fresh[0]}, data)
	if err != nil {
		return err
	}
	stored.Form = chunk.Form
	if _, err := u.examine(ctx, stored); err != nil {
		return err
	}
	*chunk = stored
	return nil
}

// fetchBack reads a whole chunk into data, from the first of its holders that delivers it.
func (u *Upload) fetchBack(ctx context.Context, chunk *protocol.CommittedChunk, holders []protocol.Target, data []byte) error {
	whole := byterange.New(protocol.LocatedChunk{ID: chunk.ID, Size: chunk.Size, CRC32C: chunk.CRC32C}, 0, chunk.Size)
	failures := make(datanodes.Failures)
	for _, holder := range holders {
		err := u.uploader.Data.Get(ctx, holder, whole, data)
		if err == nil {
			return nil
		}
		failures[holder.ID] = err
	}
	return dfs.Errorf(dfs.Unavailable, "chunk %s could not be fetched back (%s)", chunk.ID, failures)
}
