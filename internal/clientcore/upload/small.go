package upload

import (
	"bytes"
	"context"
	"io"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// This file has the two short paths of doc.go. They store a file of one chunk with a put: a single request that
// commits a chunk from the leader's pool, without an upload. An Upload with the id 0 is on such a path. If the put
// fails, the file may start over as a regular upload.

// MaxSmall is the size of the largest file that is read whole before the leader is asked. The memory for such a
// file is not taken from a Budget.
const MaxSmall = dfs.BlockSize

func reduces(r protocol.Reduction) bool { return r.Compress || r.Dedup }

// head is the beginning of a stream.
type head struct {
	buffer *[]byte
	data   []byte
	whole  bool // nothing comes after data
}

// readHead reads a stream as far as is needed to know whether it is a small
// file.
func (up *Uploader) readHead(ctx context.Context, r io.Reader, limit int64) (head, error) {
	buffer, err := up.Buffers.Limit(1, limit+1).Get(ctx) // one more, to see the end
	if err != nil {
		return head{}, err
	}
	n, err := readFull(ctx, r, *buffer)
	switch {
	case ctx.Err() != nil:
		return head{}, ctx.Err() // the buffer is lost: a Read may still be using it
	case err != nil && err != io.EOF:
		return head{}, Unreadable(err)
	}
	return head{buffer, (*buffer)[:n], err == io.EOF && int64(n) <= limit}, nil
}

// storeOneChunk stores a file that is announced as one chunk, with a single entry of the namespace's
// log if it can. It gets its chunk before it reads, so that it fails as early as a larger file does.
func (up *Uploader) storeOneChunk(ctx context.Context, path dfs.Path, r io.Reader, options Options) (Result, error) {
	u := up.newUpload(path, options)
	err := up.Names.At(ctx, path.String(), options.edits(), func(path dfs.Path) error {
		u.path = path
		return u.beginSmall(ctx, options, up.stockFor(options))
	})
	if err != nil {
		return Result{}, NotStored(ctx, path, err)
	}
	if u.id != 0 {
		return u.run(ctx, r)
	}
	head, err := up.readHead(ctx, r, options.Size)
	if err != nil {
		return Result{}, NotStored(ctx, path, err)
	}
	if head.whole {
		return up.storeWhole(ctx, u.path, head, options, u)
	}
	if err := u.open(ctx, options); err != nil { // it is longer than was announced
		return Result{}, NotStored(ctx, path, err)
	}
	return u.run(ctx, io.MultiReader(bytes.NewReader(head.data), r))
}

// storeWhole stores a file that has been read to its end. Begun, unless nil, is an Upload that already has a chunk
// for the file.
func (up *Uploader) storeWhole(ctx context.Context, path dfs.Path, file head, options Options, begun *Upload) (result Result, err error) {
	if len(file.data) == 0 {
		begun = nil
	}
	var again bool
	err = up.Names.At(ctx, path.String(), options.edits(), func(path dfs.Path) (err error) {
		result, again, err = up.uploadSmall(ctx, path, file.data, options, begun)
		begun = nil
		return err
	})
	if !again { // after a regular upload, an abandoned Read may still use the buffer
		up.Buffers.Put(file.buffer)
	}
	return result, err
}

// uploadSmall stores a file of one chunk, or an empty one, with a put. If a put cannot do it, the file starts over
// as a regular upload, and so is rejected in the same way as a large file. Again says that it took that way. U is
// an Upload that has its chunk already, or nil.
func (up *Uploader) uploadSmall(ctx context.Context, path dfs.Path, data []byte, options Options, u *Upload) (result Result, again bool, err error) {
	if err := options.Throttle.wait(ctx, len(data)); err != nil {
		return Result{}, false, NotStored(ctx, path, err)
	}
	options.Size, options.Throttle = int64(len(data)), nil
	stock := up.stockFor(options)
	if u != nil {
		u.size, u.throttle = options.Size, nil
	} else if u = up.newUpload(path, options); len(data) > 0 {
		if err := u.beginSmall(ctx, options, stock); err != nil {
			return Result{}, false, NotStored(ctx, path, err)
		}
	}
	if u.id == 0 {
		result, again, err = u.put(ctx, data, options)
		if stock != nil && len(data) > 0 {
			// Chunks in stock are placed for the default replication. If a policy has chosen another, making up the
			// difference is cheap only for a small file. So a larger file drops the stock.
			misplaced := len(data) > MaxSmall && options.Replication == nil && result.Replication != dfs.DefaultReplication
			stock.record(time.Now(), err == nil && len(u.nodes.Failed()) == 0 && !u.accessTokensExpired.Load() && !misplaced)
		}
		if !again {
			return result, false, err
		}
		up.Log.Info("the fast upload of a small file failed; retrying as a regular upload", "path", path, "error", err)
		if err := u.begin(ctx, options, false); err != nil {
			return Result{}, true, NotStored(ctx, path, err)
		}
	}
	result, err = u.run(ctx, bytes.NewReader(data))
	return result, true, err
}

// beginSmall gets a chunk of a pool, or an upload where the storage policy needs one.
func (u *Upload) beginSmall(ctx context.Context, options Options, stock *stock) error {
	u.reduction = u.by.policies.at(u.conditions.Target(u.path))
	if !u.needsUpload() {
		if u.fromStock(stock) {
			return nil
		}
		if err := u.begin(ctx, options, true); err != nil || u.id != 0 || !u.needsUpload() {
			return err
		}
	}
	return u.begin(ctx, options, false)
}

// needsUpload tells whether a file cannot be reduced as a chunk of a pool. A write of up to MaxSmall
// is reduced only if it begins its file: the others are stored as they are, and fast.
func (u *Upload) needsUpload() bool {
	if u.size > MaxSmall {
		return reduces(u.reduction)
	}
	if u.write == nil {
		return u.reduction.Dedup
	}
	begins := slices.ContainsFunc(u.write.Request.Edits, func(e dfs.Edit) bool { return e.Op == dfs.OpPut && e.Offset == 0 })
	return begins && reduces(u.reduction)
}

// put sends the chunk, if there is one, and makes the file. Again says that the put has failed, can never take
// effect later, and that a regular upload may succeed.
func (u *Upload) put(ctx context.Context, data []byte, options Options) (result Result, again bool, err error) {
	if len(data) > 0 && options.Size > u.chunkSize {
		return Result{}, true, dfs.Errorf(dfs.TooLarge, "the chunks of this cluster have only %d bytes", u.chunkSize)
	}
	request := protocol.PutRequest{
		Path: u.path.String(), Overwrite: options.Overwrite, Pool: u.pool, Base: u.base, Claim: u.claim,
	}
	if options.Replication != nil {
		request.Replication = new(*options.Replication) // a batch may read it after Store has returned
	}
	if options.ChunkSize != 0 {
		request.ChunkSize = &options.ChunkSize
	}
	var commit smallCommit
	switch {
	case len(data) == 0:
		commit = u.commitSmall(ctx, request, nil, false)
	case u.write != nil:
		commit = u.storeAndCommit(ctx, request, data, "")
	default:
		encoded, form := u.encode(data)
		commit = u.storeAndCommit(ctx, request, encoded, form)
	}
	if commit.unsent != nil {
		return Result{}, commit.again, NotStored(ctx, u.path, commit.unsent)
	}
	reply, chunks, err := commit.reply, commit.chunks, commit.err
	until := commit.began.Add(u.by.Timeout)
	switch code := dfs.CodeOf(err); {
	case err == nil:
		u.replication = reply.Replication
		if u.progress != nil && len(data) > 0 {
			u.progress(options.Size)
		}
		return u.result(reply.CommitReply, chunks), false, nil
	case code == dfs.UnknownOutcome:
		return u.result(reply.CommitReply, chunks), false, err
	case ctx.Err() == nil && (time.Now().Before(until) || waiting.Persistent(ctx)):
		stale := code == dfs.Forbidden && u.claim != "" // the secret that made the claim may have been dropped
		again = stale || slices.Contains(codesToStartOver(), code)
	}
	return Result{}, again, NotStored(ctx, u.path, err)
}

// smallCommit is what came of a small file or write.
type smallCommit struct {
	unsent error // why there was no commit
	again  bool  // with unsent: a regular upload may succeed

	chunks []protocol.CommittedChunk
	began  time.Time
	reply  protocol.PutReply
	err    error
}

// commitSmall makes a small file, or sends a small write. The chunk is nil for an empty file.
func (u *Upload) commitSmall(ctx context.Context, request protocol.PutRequest, chunk *protocol.CommittedChunk, early bool) smallCommit {
	if err := u.check(); err != nil {
		return smallCommit{unsent: err}
	}
	request.Conditions = u.conditions
	c := smallCommit{began: time.Now()}
	if chunk != nil {
		request.Chunk, c.chunks = chunk, []protocol.CommittedChunk{*chunk}
	}
	switch {
	case u.write != nil:
		c.reply.Replication = u.replication
		c.reply.CommitReply, c.err = u.sendWrite(ctx, c.chunks, request.Replication, early)
	case early:
		c.reply, c.err = u.by.Names.PutEarly(ctx, request, rescueAfter)
	default:
		c.reply, c.err = u.by.Names.Put(ctx, request, rescueAfter)
	}
	return c
}

// codesToStartOver lists the rejections of a put after which a regular upload may succeed: the chunk in stock has
// expired, the path has changed, a DataNode has lost the chunk, or too few DataNodes confirm it. Each code
// guarantees that the put has not taken effect and never will.
func codesToStartOver() []dfs.Code {
	return []dfs.Code{dfs.Conflict, dfs.Invalid, dfs.Unavailable}
}
