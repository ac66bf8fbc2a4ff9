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

// Around makes each request of a Write, by calling send with the operations that come before it, or nil.
type Around func(ctx context.Context, send func(before *protocol.Operations) (*protocol.WriteReply, error)) error

// SendWrite sends a write that has no payload.
func (up *Uploader) SendWrite(ctx context.Context, w *Write) error {
	return up.callWrite(ctx, w, w.Request, leader.Request{})
}

// callWrite sends request, through w.Around if that is set. It fills in the Body, Out and UnavailableTimeout of req.
func (up *Uploader) callWrite(ctx context.Context, w *Write, request protocol.WriteRequest, req leader.Request) error {
	send := func(before *protocol.Operations) (*protocol.WriteReply, error) {
		request.Before = before
		req.Body, req.Out, req.UnavailableTimeout = request, &w.Reply, rescueAfter
		return &w.Reply, up.Names.Call(ctx, protocol.WriteFile, req)
	}
	if w.Around != nil {
		return w.Around(ctx, send)
	}
	_, err := send(nil)
	return err
}

// sendWrite ends the upload, or uses its chunk in stock, with the write.
func (u *Upload) sendWrite(ctx context.Context, chunks []protocol.CommittedChunk, replication *int, early bool) (protocol.CommitReply, error) {
	request, reply := u.write.Request, &u.write.Reply
	if request.Upload, request.Chunks = u.id, chunks; u.id == 0 {
		request.Pool, request.Claim, request.Replication = u.pool, u.claim, replication
	}
	err := u.by.callWrite(ctx, u.write, request, leader.Request{Early: early, Revise: u.reviser(chunks)})
	return protocol.CommitReply{Path: request.Path, Size: reply.Size, Version: reply.Version}, err
}
