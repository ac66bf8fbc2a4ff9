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
// commits a chunk from the leader's pool, without an upload. If the put fails, the file may start over as a regular
// upload. A small write takes the same paths: its bytes are an edit of an existing file, and Upload.write is set.
//
// Upload.id tells the two states apart. It is 0 while the file is headed for a put. Once begin or beginSmall has begun
// a regular upload, the id is set, and the file goes on in run.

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

// readHead reads as much of a stream as is needed to know whether it ends within limit bytes.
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
	return head{buffer: buffer, data: (*buffer)[:n], whole: err == io.EOF && int64(n) <= limit}, nil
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
	if u.id != 0 { // the leader has begun an upload, and handed out no chunk from its pool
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

// storeWhole stores a file that has been read to its end. If an Upload already has a chunk for the file, the caller
// passes it as u; otherwise u is nil.
func (up *Uploader) storeWhole(ctx context.Context, path dfs.Path, file head, options Options, u *Upload) (result Result, err error) {
	if len(file.data) == 0 {
		u = nil // an empty file has no chunk
	}
	var regular bool
	err = up.Names.At(ctx, path.String(), options.edits(), func(path dfs.Path) (err error) {
		result, regular, err = up.uploadSmall(ctx, path, file.data, options, u)
		u = nil // if At calls again, it has followed a link to another path
		return err
	})
	if !regular { // after a regular upload, an abandoned Read may still use the buffer
		up.Buffers.Put(file.buffer)
	}
	return result, err
}

// uploadSmall stores a file of one chunk, or an empty one, with a put. If a put cannot do it, the file starts over
// as a regular upload, and so is rejected in the same way as a large file. The result regular tells whether it came
// to a regular upload. The argument u is an Upload that has its chunk already, or nil.
func (up *Uploader) uploadSmall(ctx context.Context, path dfs.Path, data []byte, options Options, u *Upload) (result Result, regular bool, err error) {
	if err := options.Throttle.wait(ctx, len(data)); err != nil {
		return Result{}, false, NotStored(ctx, path, err)
	}
	options.Throttle = nil // the bytes are throttled only once
	options.Size = int64(len(data))
	stock := up.stockFor(options)
	if u != nil { // only now is the real size known
		u.size = options.Size
		u.throttle = nil
	} else {
		u = up.newUpload(path, options)
		if len(data) > 0 { // an empty file needs no chunk
			if err := u.beginSmall(ctx, options, stock); err != nil {
				return Result{}, false, NotStored(ctx, path, err)
			}
		}
	}
	if u.id == 0 { // no regular upload has begun, so try a put
		putResult, startOver, putErr := u.put(ctx, data, options)
		if stock != nil && len(data) > 0 {
			stock.record(time.Now(), putErr == nil && u.mayKeepStock(options, putResult))
		}
		if !startOver {
			return putResult, false, putErr
		}
		up.Log.Info("the fast upload of a small file failed; retrying as a regular upload",
			"path", path, "error", putErr)
		if err := u.begin(ctx, options, uploadOnly); err != nil {
			return Result{}, true, NotStored(ctx, path, err)
		}
	}
	// A regular upload has begun, either in beginSmall or after the failed put.
	result, err = u.run(ctx, bytes.NewReader(data))
	return result, true, err
}

// mayKeepStock tells, after a successful put, whether the chunks in stock are still good for the next files.
func (u *Upload) mayKeepStock(options Options, result Result) bool {
	if len(u.nodes.Failed()) > 0 || u.accessTokensExpired.Load() {
		return false
	}
	// Chunks in stock are placed for the default replication. If a policy has chosen another, replicas must be added
	// or dropped afterwards, which is cheap only up to MaxSmall.
	placedRight := options.Replication != nil || result.Replication == dfs.DefaultReplication
	return placedRight || options.Size <= MaxSmall
}

// beginSmall gets a chunk from the stock or from the leader's pool. It begins an upload instead if the pool is empty
// or the storage policy needs an upload.
func (u *Upload) beginSmall(ctx context.Context, options Options, stock *stock) error {
	u.reduction = u.uploader.policies.at(u.conditions.Target(u.path))
	if u.needsUpload() {
		return u.begin(ctx, options, uploadOnly)
	}
	if u.fromStock(stock) {
		return nil
	}
	if err := u.begin(ctx, options, uploadOrChunk); err != nil {
		return err
	}
	// The response has set u.reduction to the current policy, which may rule out a chunk from the pool after all.
	if u.id == 0 && u.needsUpload() {
		return u.begin(ctx, options, uploadOnly)
	}
	return nil
}

// needsUpload tells whether the storage policy can be applied to these bytes only in a regular upload.
func (u *Upload) needsUpload() bool {
	if u.size > MaxSmall {
		return reduces(u.reduction)
	}
	if u.write == nil { // a put can compress a small file, but not deduplicate it
		return u.reduction.Dedup
	}
	// A small write is reduced only if it begins its file. Other small writes are stored as they are, which is fast.
	beginsFile := slices.ContainsFunc(u.write.Request.Edits, func(e dfs.Edit) bool {
		return e.Op == dfs.OpPut && e.Offset == 0
	})
	return beginsFile && reduces(u.reduction)
}

// put sends the chunk, if there is one, and makes the file. If it returns true, the put has failed and can never
// take effect later, and the file should start over as a regular upload.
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
		commit = u.commitSmall(ctx, request, nil, afterChunk)
	case u.write != nil: // a write on this path is never compressed; see needsUpload
		commit = u.storeAndCommit(ctx, request, data, "")
	default:
		encoded, form := u.encode(data)
		commit = u.storeAndCommit(ctx, request, encoded, form)
	}
	if commit.notSent != nil {
		return Result{}, commit.startOver, NotStored(ctx, u.path, commit.notSent)
	}
	reply, chunks, err := commit.reply, commit.chunks, commit.err
	switch code := dfs.CodeOf(err); {
	case err == nil:
		u.replication = reply.Replication
		if u.progress != nil && len(data) > 0 {
			u.progress(options.Size)
		}
		return u.result(reply.CommitReply, chunks), false, nil
	case code == dfs.UnknownOutcome:
		return u.result(reply.CommitReply, chunks), false, err
	case ctx.Err() == nil && u.hasTimeLeft(ctx, commit.began):
		// The claim on the chunk is stale if the cluster has dropped the secret with which it was made.
		stale := code == dfs.Forbidden && u.claim != ""
		again = stale || slices.Contains(codesToStartOver(), code)
	}
	return Result{}, again, NotStored(ctx, u.path, err)
}

// hasTimeLeft tells whether the timeout allows another try of a commit that began at the given time.
func (u *Upload) hasTimeLeft(ctx context.Context, began time.Time) bool {
	return time.Since(began) < u.uploader.Timeout || waiting.Persistent(ctx)
}

// smallCommit is the outcome of the commit of a small file or write.
type smallCommit struct {
	notSent   error // why the commit was not sent; nil if it was
	startOver bool  // with notSent: a regular upload may succeed

	// These are set if the commit was sent.
	chunks []protocol.CommittedChunk
	began  time.Time
	reply  protocol.PutReply
	err    error
}

// commitSmall makes a small file, or sends a small write. The chunk is nil for an empty file.
func (u *Upload) commitSmall(ctx context.Context, request protocol.PutRequest, chunk *protocol.CommittedChunk, early bool) smallCommit {
	if err := u.check(); err != nil {
		return smallCommit{notSent: err}
	}
	request.Conditions = u.conditions
	c := smallCommit{began: time.Now()}
	if chunk != nil {
		request.Chunk = chunk
		c.chunks = []protocol.CommittedChunk{*chunk}
	}
	switch {
	case u.write != nil:
		c.reply.Replication = u.replication
		c.reply.CommitReply, c.err = u.sendWrite(ctx, c.chunks, request.Replication, early)
	case early:
		c.reply, c.err = u.uploader.Names.PutEarly(ctx, request, rescueAfter)
	default:
		c.reply, c.err = u.uploader.Names.Put(ctx, request, rescueAfter)
	}
	return c
}

// codesToStartOver lists the rejections of a put after which a regular upload may succeed: the chunk in stock has
// expired, the path has changed, a DataNode has lost the chunk, or too few DataNodes confirm it. Each code
// guarantees that the put has not taken effect and never will.
func codesToStartOver() []dfs.Code {
	return []dfs.Code{dfs.Conflict, dfs.Invalid, dfs.Unavailable}
}
