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

// commit makes the file appear. A commit that stays refused is tried again with
// other chunks in place of those that have lost replicas since they were sent.
func (u *Upload) commit(ctx context.Context, chunks []protocol.CommittedChunk) (protocol.CommitReply, error) {
	until := time.Now().Add(u.by.Timeout)
	for {
		began := time.Now()
		reply, err := u.tryCommit(ctx, chunks)
		lasting := dfs.CodeOf(err) == dfs.Unavailable && time.Since(began) >= rescueAfter
		if !lasting || ctx.Err() != nil || time.Now().After(until) {
			return reply, err
		}
		rescued, failed := u.rescue(ctx, until, chunks)
		if failed != nil {
			u.by.Log.Warn("a refused commit could not be recovered", "upload", u.id, "refusal", err, "error", failed)
		}
		if rescued > 0 { // that is progress: the time begins anew
			until = time.Now().Add(u.by.Timeout)
		}
		if ctx.Err() != nil {
			return reply, err
		}
	}
}

func (u *Upload) tryCommit(ctx context.Context, chunks []protocol.CommittedChunk) (protocol.CommitReply, error) {
	if u.write != nil {
		return u.sendWrite(ctx, chunks, nil, false)
	}
	var reply protocol.CommitReply
	err := u.by.Names.Call(ctx, protocol.CommitUpload, leader.Request{
		Args: []string{u.id.String()}, Body: protocol.CommitRequest{Chunks: chunks, Adopt: u.adopted, Conditions: u.conditions}, Out: &reply,
		UnavailableTimeout: rescueAfter, Revise: u.reviser(chunks),
	})
	return reply, err
}

// reviser returns the leader.Request.Revise of a commit, which runs a rescue. That is safe: the commit ends its
// upload, so only one list of chunks is ever applied, and a rescue fails afterwards. A chunk from the pool has no
// upload, so reviser returns nil; for such a chunk the leader makes its rejection final.
func (u *Upload) reviser(chunks []protocol.CommittedChunk) func(context.Context) error {
	if u.id == 0 {
		return nil
	}
	return func(ctx context.Context) error {
		_, err := u.rescue(ctx, time.Now().Add(u.by.Timeout), chunks)
		return err
	}
}

// rescue finds out which of the chunks the DataNodes still hold, and puts new
// chunks in the place of those that too few of them do. It returns how many. As
// long as one chunk is held by nobody, no commit can succeed, and nothing is sent.
func (u *Upload) rescue(ctx context.Context, until time.Time, chunks []protocol.CommittedChunk) (rescued int, err error) {
	holders, err := u.askHolders(ctx, until, chunks)
	if err != nil {
		return 0, err
	}
	var short []int
	for i := range chunks {
		switch count := len(holders[i]); {
		case chunks[i].Form == protocol.FormClaimed: // other files keep it
		case count == 0:
			return 0, dfs.Errorf(dfs.Unavailable, "chunk %s is held by none of %s at the moment", chunks[i].ID, chunks[i].Nodes)
		case count < u.minReplicas:
			short = append(short, i)
		default:
			chunks[i].Nodes = idsOf(holders[i]) // the result is to count what is there
		}
	}
	err = u.whileAlive(ctx, func(ctx context.Context) error {
		for _, i := range short {
			if err := u.resend(ctx, &chunks[i], holders[i]); err != nil {
				return err
			}
			rescued++
		}
		return nil
	})
	if rescued > 0 {
		u.by.Log.Warn("chunks had lost replicas before the commit and were sent again", "upload", u.id, "chunks", rescued)
	}
	return rescued, err
}

// askHolders has the leader ask the DataNodes which of the chunks they hold as they were
// sent. A DataNode that does not confirm one gets nothing new for a while.
func (u *Upload) askHolders(ctx context.Context, until time.Time, chunks []protocol.CommittedChunk) ([][]protocol.Target, error) {
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	var reply protocol.Holders
	request := leader.Request{Args: []string{u.id.String()}, Body: protocol.CommitRequest{Chunks: chunks}, Out: &reply}
	if err := u.by.Names.Call(ctx, protocol.FindHolders, request); err != nil {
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
	buffers := u.by.Buffers.Limit(1, chunk.Size)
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

func (u *Upload) fetchBack(ctx context.Context, chunk *protocol.CommittedChunk, holders []protocol.Target, data []byte) error {
	whole := byterange.New(protocol.LocatedChunk{ID: chunk.ID, Size: chunk.Size, CRC32C: chunk.CRC32C}, 0, chunk.Size)
	failures := make(datanodes.Failures)
	for _, holder := range holders {
		err := u.by.Data.Get(ctx, holder, whole, data)
		if err == nil {
			return nil
		}
		failures[holder.ID] = err
	}
	return dfs.Errorf(dfs.Unavailable, "chunk %s could not be fetched back (%s)", chunk.ID, failures)
}
