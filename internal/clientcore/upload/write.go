package upload

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Write makes what is uploaded the payload of edits of a file, and not a file of its own.
type Write struct {
	Request protocol.WriteRequest // without its chunks
	Reply   protocol.WriteReply   // is set when the upload has succeeded
	Around  Around                // may be nil
}

// Around wraps each request of a Write. It calls send to make the request, and passes the operations that are to be
// applied before the write, or nil.
type Around func(ctx context.Context, send func(before *protocol.Operations) (*protocol.WriteReply, error)) error

// SendWrite sends a write that has no payload.
func (up *Uploader) SendWrite(ctx context.Context, w *Write) error {
	return up.callWrite(ctx, w, w.Request, leader.Request{})
}

// callWrite sends body as the Body of request, through w.Around if that is set. The reply goes to w.Reply.
func (up *Uploader) callWrite(ctx context.Context, w *Write, body protocol.WriteRequest, request leader.Request) error {
	send := func(before *protocol.Operations) (*protocol.WriteReply, error) {
		body.Before = before
		request.Body = body
		request.Out = &w.Reply
		request.UnavailableTimeout = rescueAfter
		return &w.Reply, up.Names.Call(ctx, protocol.WriteFile, request)
	}
	if w.Around != nil {
		return w.Around(ctx, send)
	}
	_, err := send(nil)
	return err
}

// sendWrite commits the chunks as the payload of u.write. The replication is sent only with a chunk from the pool,
// and may be nil.
func (u *Upload) sendWrite(ctx context.Context, chunks []protocol.CommittedChunk, replication *int, early bool) (protocol.CommitReply, error) {
	request, reply := u.write.Request, &u.write.Reply
	request.Upload, request.Chunks = u.id, chunks
	if u.id == 0 { // the chunk is from the pool
		request.Pool, request.Claim, request.Replication = u.pool, u.claim, replication
	}
	err := u.uploader.callWrite(ctx, u.write, request, leader.Request{Early: early, Revise: u.reviser(chunks)})
	return protocol.CommitReply{Path: request.Path, Size: reply.Size, Version: reply.Version}, err
}
