package upload

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

const maxExpiry = 1 << 30 // seconds; a longer lifetime is cut to this, so that it fits a time.Duration

// run does all of an upload that has begun.
func (u *Upload) run(ctx context.Context, r io.Reader) (Result, error) {
	return u.RunWith(ctx, func(ctx context.Context) ([]protocol.CommittedChunk, error) { return u.Cut(ctx, r) })
}

// RunWith has send store the chunks while the upload is kept alive, and commits them. It ends
// the upload in any case.
func (u *Upload) RunWith(ctx context.Context, send func(context.Context) ([]protocol.CommittedChunk, error)) (Result, error) {
	var chunks []protocol.CommittedChunk
	err := u.whileAlive(ctx, func(ctx context.Context) (err error) {
		chunks, err = send(ctx)
		return err
	})
	if err != nil {
		u.giveUp(ctx, err)
		return Result{}, NotStored(ctx, u.path, err)
	}
	if err := u.check(); err != nil {
		u.giveUp(ctx, err)
		return Result{}, NotStored(ctx, u.path, err)
	}
	var reply protocol.CommitReply
	err = u.retry(ctx, func() (err error) {
		reply, err = u.commit(ctx, chunks)
		return err
	})
	if dfs.CodeOf(err) == dfs.UnknownOutcome {
		u.journal.keep()
	} else if err != nil {
		u.giveUp(ctx, err)
		err = NotStored(ctx, u.path, err)
	}
	return u.result(reply, chunks), err
}

func (u *Upload) result(reply protocol.CommitReply, chunks []protocol.CommittedChunk) Result {
	result := Result{Path: reply.Path, Size: reply.Size, Version: reply.Version, VersionID: reply.VersionID.String(), Resumed: u.resumed, Sent: u.sent.Load(), Chunks: len(chunks), Replication: u.replication}
	for _, chunk := range chunks {
		replicas := len(chunk.Nodes)
		if replicas >= u.replication || chunk.Form == protocol.FormClaimed {
			continue
		}
		if result.UnderReplicated == 0 || replicas < result.LeastReplicas {
			result.LeastReplicas = replicas
		}
		result.UnderReplicated++
	}
	return result
}

// NotStored returns the error for an upload that ended before its commit. It turns dfs.UnknownOutcome into
// dfs.Unavailable: the lost response was not that of the commit, so the file is certainly not stored.
func NotStored(ctx context.Context, path dfs.Path, err error) error {
	switch {
	case ctx.Err() != nil:
		return waiting.Interrupted(ctx, "the upload of "+path.String()+" was interrupted; nothing is stored")
	case dfs.CodeOf(err) == dfs.UnknownOutcome:
		return &dfs.Error{
			Code:    dfs.Unavailable,
			Reason:  dfs.ReasonOf(err),
			Message: "nothing is stored as " + path.String() + ": no response came before the file was complete; try again (" + deepest(err).Error() + ")",
			Cause:   err,
		}
	}
	return err
}

func deepest(err error) error {
	for cause := errors.Unwrap(err); cause != nil; cause = errors.Unwrap(cause) {
		err = cause
	}
	return err
}

// Upload is the state of one upload that is under way. doc.go explains the steps and the terms.
type Upload struct {
	by          *Uploader
	id          dfs.UploadID // 0 if there is only a chunk from the leader's pool, and no upload
	pool        dfs.UploadID // the pool of that chunk
	claim       string       // proves that the chunk was handed out to this client's key
	base        uint64       // the version that was at the path then; 0 for none
	path        dfs.Path
	chunkSize   int64
	replication int           // replicas wanted
	minReplicas int           // replicas needed
	lifetime    time.Duration // how long the upload lasts without a keepalive; 0 when unlimited
	progress    func(int64)
	throttle    Throttle
	check       func() error // runs before the commit; an error prevents it
	allocator   *allocator
	nodes       *datanodes.Record
	buffer      int64            // the initial size of each buffer, in bytes
	buffers     int              // how many buffers there may be at once
	lender      datanodes.Lender // grants the memory of all buffers but the first; may be nil
	conditions  *dfs.Conditions
	adopted     []protocol.Adoption
	write       *Write           // may be nil
	journal     *journal         // may be nil
	keeps       func(error) bool // whether it stays open after an error; may be nil
	resumed     int64            // bytes
	size        int64            // the announced size; negative when unknown
	reduction   protocol.Reduction
	repeats     repeats
	admitting   iolock.Mutex
	sent        atomic.Int64 // bytes, counting one replica

	stoppedStreaming    atomic.Bool // the source is slow, or a DataNode has not taken a stream
	accessTokensExpired atomic.Bool // a DataNode has rejected an expired token, so the allocator drops its queue
}

func (up *Uploader) newUpload(path dfs.Path, options Options) *Upload {
	u := &Upload{by: up, path: path, size: options.Size, progress: options.Progress, throttle: options.Throttle, nodes: datanodes.NewRecord(), conditions: options.conditions(), write: options.Write, lender: options.Borrow}
	if u.buffers = up.Parallelism + 1; options.Buffers > 0 { // one is being filled
		u.buffers = min(u.buffers, options.Buffers)
	}
	check, describer := options.Check, options.Describer
	u.check = func() (err error) {
		if check != nil {
			err = check()
		}
		if err != nil || describer == nil {
			return err
		}
		attributes, err := describer.Describe()
		u.conditions = new(*u.conditions) // a batch may still read the earlier ones
		u.conditions.Attributes = attributes
		return err
	}
	return u
}

// open goes on with the upload of the journal, or begins one.
func (u *Upload) open(ctx context.Context, options Options) error {
	if resumed, err := u.resume(ctx, options); resumed || err != nil {
		return err
	}
	err := u.by.Names.At(ctx, u.path.String(), options.edits(), func(path dfs.Path) error {
		u.path = path
		return u.begin(ctx, options, false)
	})
	u.journal.begin(u)
	return err
}

// begin asks the leader for an upload and its first chunks. With single, the leader may instead hand out one chunk
// from its pool; u then has a pool and no id.
func (u *Upload) begin(ctx context.Context, options Options, single bool) error {
	request := protocol.CreateRequest{
		Path:        u.path.String(),
		NumChunks:   min(maxBatch, chunksOf(options.Size, orDefaultSize(options.ChunkSize))),
		Single:      single,
		Replication: options.Replication,
		Overwrite:   options.Overwrite,
		Conditions:  u.conditions,
		Editing:     options.Editing,
	}
	switch {
	case options.Size < 0:
		request.NumChunks = firstBatch
	case len(u.nodes.Failed()) > 0:
		request.NumChunks = 0 // the allocator knows how to ask for others
	}
	if options.ChunkSize != 0 {
		request.ChunkSize = &options.ChunkSize
	}
	var allocation protocol.Allocation
	req := leader.Request{Body: request, Out: &allocation}
	if options.ExactSize && chunksOf(options.Size, orDefaultSize(options.ChunkSize)) > maxBatch { // else all its chunks are placed now
		req.FileSize = options.Size
	}
	err := u.retry(ctx, func() error { return u.by.Names.Call(ctx, protocol.CreateFile, req) })
	if err != nil {
		return err
	}
	return u.take(&allocation, options, single)
}

// take validates the leader's allocation, and sets up u and its allocator from it.
func (u *Upload) take(allocation *protocol.Allocation, options Options, single bool) error {
	stock := single && allocation.Pool != 0 && len(allocation.Chunks) == 1
	if err := dfs.CheckChunkSize(allocation.ChunkSize); err != nil || (allocation.UploadID == 0) != stock {
		return dfs.Errorf(dfs.Internal, "the NameNode returned an invalid upload: ID %s, chunk size %d", allocation.UploadID, allocation.ChunkSize)
	}
	u.id, u.pool, u.base, u.claim = allocation.UploadID, allocation.Pool, allocation.Base, allocation.Claim
	if u.reduction = (protocol.Reduction{}); allocation.Reduction != nil {
		u.reduction = *allocation.Reduction
	}
	u.by.policies.learn(u.conditions.Target(u.path), allocation.Reduction)
	u.chunkSize, u.buffer = allocation.ChunkSize, allocation.ChunkSize
	u.replication, u.minReplicas = allocation.Replication, max(1, allocation.MinReplicas)
	u.lifetime = time.Duration(min(max(0, allocation.ExpiresIn), maxExpiry)) * time.Second
	if options.Size >= 0 {
		u.buffer = min(u.buffer, options.Size+1) // one more, to see the end
	}
	u.accessTokensExpired.Store(false)
	u.allocator = &allocator{
		u:         u,
		queue:     allocation.Chunks,
		remaining: chunksOf(options.Size, allocation.ChunkSize) - int64(len(allocation.Chunks)),
		batch:     firstBatch,
		filled:    time.Now(),
	}
	return nil
}

// whileAlive does work while the upload is kept alive.
func (u *Upload) whileAlive(ctx context.Context, work func(context.Context) error) error {
	done := make(chan struct{})
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return u.keepAlive(ctx, done) })
	group.Go(func() error {
		defer close(done)
		return work(ctx)
	})
	return group.Wait()
}

// keepAlive tells the NameNode from time to time that the upload goes on.
func (u *Upload) keepAlive(ctx context.Context, done <-chan struct{}) error {
	if u.lifetime <= 0 {
		return nil
	}
	ticker := time.NewTicker(u.lifetime / 3)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
		_, err := u.addChunks(ctx, 0)
		switch dfs.CodeOf(err) {
		case "":
		case dfs.NotFound, dfs.Conflict:
			return err // there is nothing to keep alive any more
		default:
			u.by.Log.Warn("the upload could not be kept alive", "upload", u.id, "error", err)
		}
	}
}

func (u *Upload) addChunks(ctx context.Context, count int64, exclude ...dfs.NodeID) ([]protocol.AllocatedChunk, error) {
	var allocation protocol.Allocation
	err := u.by.Names.Call(ctx, protocol.AddChunks, leader.Request{
		Args: []string{u.id.String()},
		Body: protocol.AddChunksRequest{NumChunks: count, Exclude: exclude},
		Out:  &allocation,
	})
	return allocation.Chunks, err
}

// giveUp aborts the upload, unless its owner keeps it, or the journal lets another try go on with it.
func (u *Upload) giveUp(ctx context.Context, why error) {
	if u.keeps != nil && u.keeps(NotStored(ctx, u.path, why)) {
		return
	}
	if passing := ctx.Err() != nil || waiting.Passes(why); !passing || !u.journal.keep() {
		u.by.Names.Tidy(ctx, protocol.AbortUpload, leader.Request{Args: []string{u.id.String()}})
	}
}

// retry repeats a step through an outage, if ctx is persistent.
func (u *Upload) retry(ctx context.Context, step func() error) error {
	return waiting.Retry(ctx, u.by.Timeout, step)
}
