package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client/internal/datanodes"
	"github.com/dfs-go/dfs-go/client/internal/memory"
	"github.com/dfs-go/dfs-go/client/internal/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/leader"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const maxExpiry = 1 << 30 // seconds; what is longer comes to the same

// UploadOptions say how a file is stored. The zero value is fine.
type UploadOptions struct {
	Size        int64 // bytes that will come, -1 when unknown; saves requests, need not be exact
	Replication *int  // nil: the default of the cluster
	ChunkSize   int64 // bytes; 0: the default of the cluster, or what a larger file needs
	Overwrite   bool  // replace a file that exists; it stays readable until the upload is complete
	Buffers     int   // chunks in memory at most; 0: one more than Config.Parallelism
	// Check, when set, is asked when all has been read, before the file appears:
	// its error gives the upload up. See Source.
	Check func() error
	// Progress is told of each bytes that are durable, in the order in which
	// they become so, from several goroutines at once. It must not block.
	Progress func(bytes int64)

	// Journal names a local file in which the upload notes what is safe. When it is interrupted,
	// another Upload of the same bytes with the same Journal goes on from there, until the
	// cluster gives the upload up (after an hour). The file is removed in the end.
	Journal string

	// Late has the path resolved by the commit, so that the last writer wins. Otherwise an
	// upload fails when somebody changes the file meanwhile. All that follows implies Late.
	Late       bool
	If         Condition
	Attributes Attributes
	Inode      uint64 // the file, at the path or pinned, that gets the content and keeps identity and attributes
	Implicit   bool   // the parents that are made may be pruned, see DeleteOptions
	Consume    string // a directory that is deleted for good in the same step
	Anchor     uint8  // the directory so many steps above the file must exist, or it is ErrNotFound: 1 is the parent
	// Describe, when set, is asked after Check for what takes the place of Attributes: a hash of
	// the content, for example. It may be asked again.
	Describe func() (Attributes, error)

	appends bool
}

// prepare checks the options, and chooses a chunk size if it has to.
func (o *UploadOptions) prepare() error {
	if _, err := dfs.ParsePath(cmp.Or(o.Consume, "/")); err != nil {
		return err
	}
	if len(o.If.Tokens) > dfs.MaxTokens { // that would spoil a batch that others share
		return dfs.Errorf(dfs.TooLarge, "a condition may name %d locks, not %d", dfs.MaxTokens, len(o.If.Tokens))
	}
	return fitChunkSize(o)
}

// edits tells whether a file that exists gets the content. Then a link to it is followed.
func (o *UploadOptions) edits() bool { return o.appends || o.Inode != 0 }

// terms returns nil for an upload that is not late.
func (o *UploadOptions) terms() *dfs.Terms {
	if !o.Late && !o.edits() && !o.Implicit && o.Anchor == 0 && o.Describe == nil && o.Consume == "" && o.Attributes.packed == "" && dfs.Condition(o.If).IsZero() {
		return nil
	}
	terms := &dfs.Terms{If: dfs.Condition(o.If), Inode: o.Inode, Append: o.appends, Implicit: o.Implicit, Anchor: o.Anchor, Attributes: o.Attributes.packed}
	terms.If.Tokens = slices.Clone(o.If.Tokens) // a batch may read them after Upload has returned
	if o.Consume != "" {
		terms.Consume, _ = dfs.ParsePath(o.Consume) // prepare has seen it
	}
	return terms
}

// UploadResult says what became of an upload that is complete.
type UploadResult struct {
	Path        string `json:"path"`
	Size        int64  `json:"size"`
	Chunks      int    `json:"chunks"`
	Replication int    `json:"replication"` // replicas wanted of each chunk
	// UnderReplicated counts the chunks that have fewer replicas than wanted
	// for the moment: LeastReplicas, or a few more. The cluster makes the rest
	// as soon as it can.
	UnderReplicated int `json:"under_replicated"`
	LeastReplicas   int `json:"least_replicas,omitempty"` // of those

	Version uint64 `json:"version,omitempty"`
	Resumed int64  `json:"resumed,omitempty"` // bytes that the Journal has spared
}

// Upload stores what r gives, to its end, as the file path. The file appears
// whole when Upload returns nil, and not at all when it fails; the one
// exception is ErrUnknownOutcome, when the answer to the last request was
// lost. Memory is bounded by the chunk size times (parallelism + 1), and 64 KiB:
// unless more than that is announced, so much is read before anybody is asked
// for anything, because a file that is no longer takes less work.
//
// When ctx ends, Upload returns without waiting for a Read of r that blocks.
func (c *Client) Upload(ctx context.Context, name string, r io.Reader, options UploadOptions) (UploadResult, error) {
	path, err := dfs.ParsePath(name)
	if err != nil {
		return UploadResult{}, outcome(err)
	}
	result, err := c.upload(ctx, path, r, options, nil)
	return result, outcome(err)
}

// upload takes one of the turns for a file that is not small.
func (c *Client) upload(ctx context.Context, path dfs.Path, r io.Reader, options UploadOptions, large waiting.Turns) (UploadResult, error) {
	if err := options.prepare(); err != nil {
		return UploadResult{}, notStored(ctx, path, err)
	}
	if limit := min(maxSmall, orDefaultSize(options.ChunkSize)); options.Size <= limit {
		head, err := c.readHead(ctx, r, limit)
		if err != nil {
			return UploadResult{}, notStored(ctx, path, err)
		}
		if head.whole {
			var result UploadResult
			var again bool
			err := c.names.At(ctx, path.String(), options.edits(), func(path dfs.Path) (err error) {
				result, again, err = c.uploadSmall(ctx, path, head.data, options)
				return err
			})
			if !again { // else a Read of it may have been left behind
				c.buffers.Put(head.buffer)
			}
			return result, err
		}
		r = io.MultiReader(bytes.NewReader(head.data), r)
		if options.Size == 0 {
			options.Size = -1 // nothing was said of it
		}
	}
	if err := large.Take(ctx); err != nil {
		return UploadResult{}, notStored(ctx, path, err)
	}
	defer large.Give()
	u := c.newUpload(path, options)
	u.journal = c.openJournal(path, options)
	defer u.journal.close()
	if err := u.open(ctx, options); err != nil {
		return UploadResult{}, notStored(ctx, path, err)
	}
	return u.run(ctx, r)
}

// run does all of an upload that has begun.
func (u *upload) run(ctx context.Context, r io.Reader) (UploadResult, error) {
	return u.runWith(ctx, func(ctx context.Context) ([]protocol.CommittedChunk, error) { return u.cut(ctx, r) })
}

// runWith is run for chunks that send stores, while the upload is kept alive.
func (u *upload) runWith(ctx context.Context, send func(context.Context) ([]protocol.CommittedChunk, error)) (UploadResult, error) {
	var chunks []protocol.CommittedChunk
	err := u.whileAlive(ctx, func(ctx context.Context) (err error) {
		chunks, err = send(ctx)
		return err
	})
	if err != nil {
		u.giveUp(ctx, err)
		return UploadResult{}, notStored(ctx, u.path, err)
	}
	if err := u.check(); err != nil {
		u.giveUp(ctx, err)
		return UploadResult{}, notStored(ctx, u.path, err)
	}
	reply, err := u.commit(ctx, chunks)
	if dfs.CodeOf(err) == dfs.UnknownOutcome {
		u.journal.keep()
	} else if err != nil {
		u.giveUp(ctx, err)
		err = notStored(ctx, u.path, err)
	}
	return u.result(reply, chunks), err
}

func (u *upload) result(reply protocol.CommitReply, chunks []protocol.CommittedChunk) UploadResult {
	result := UploadResult{Path: reply.Path, Size: reply.Size, Version: reply.Version, Resumed: u.resumed, Chunks: len(chunks), Replication: u.replication}
	for _, chunk := range chunks {
		replicas := len(chunk.Nodes)
		if replicas >= u.replication {
			continue
		}
		if result.UnderReplicated == 0 || replicas < result.LeastReplicas {
			result.LeastReplicas = replicas
		}
		result.UnderReplicated++
	}
	return result
}

// notStored is the error of an upload that ended before its commit. That some
// other answer was lost on the way is no reason to say that the file may exist.
func notStored(ctx context.Context, path dfs.Path, err error) error {
	switch {
	case ctx.Err() != nil:
		return waiting.Interrupted(ctx, "the upload of "+path.String()+" was interrupted; nothing is stored")
	case dfs.CodeOf(err) == dfs.UnknownOutcome:
		return &dfs.Error{
			Code:    dfs.Unavailable,
			Message: "nothing is stored as " + path.String() + ": no answer came before the file was complete; try again (" + deepest(err).Error() + ")",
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

// upload is one under way.
type upload struct {
	c           *Client
	id          dfs.UploadID // 0 as long as only a chunk in stock was asked for
	pool        dfs.UploadID // that this is from
	claim       string       // to that chunk
	base        uint64       // what stood at the path then
	path        dfs.Path
	chunkSize   int64
	replication int           // replicas wanted
	minReplicas int           // replicas needed
	lifetime    time.Duration // without a sign of life; 0 when unlimited
	progress    func(int64)
	check       func() error // whether what was read is to be stored
	allocator   *allocator
	nodes       *datanodes.Record
	buffer      int64 // bytes that are read at once, at first
	buffers     int   // of that size
	terms       *dfs.Terms
	adopted     []protocol.Adoption
	journal     *journal // may be nil
	resumed     int64    // bytes
}

func (c *Client) newUpload(path dfs.Path, options UploadOptions) *upload {
	u := &upload{c: c, path: path, progress: options.Progress, nodes: datanodes.NewRecord(c.penalty), terms: options.terms()}
	if u.buffers = c.parallelism + 1; options.Buffers > 0 { // one is being filled
		u.buffers = min(u.buffers, options.Buffers)
	}
	check, describe := options.Check, options.Describe
	u.check = func() (err error) {
		if check != nil {
			err = check()
		}
		if err != nil || describe == nil {
			return err
		}
		attributes, err := describe()
		u.terms = new(*u.terms) // a batch may still read the earlier ones
		u.terms.Attributes = attributes.packed
		return err
	}
	return u
}

// open goes on with the upload of the journal, or begins one.
func (u *upload) open(ctx context.Context, options UploadOptions) error {
	if resumed, err := u.resume(ctx, options); resumed || err != nil {
		return err
	}
	err := u.c.names.At(ctx, u.path.String(), options.edits(), func(path dfs.Path) error {
		u.path = path
		return u.begin(ctx, options, false)
	})
	u.journal.begin(u)
	return err
}

// begin asks for an upload and the first chunks. A single chunk may come from
// the stock of the NameNode instead; then the upload has a pool and no ID.
func (u *upload) begin(ctx context.Context, options UploadOptions, single bool) error {
	request := protocol.CreateRequest{
		Path:        u.path.String(),
		NumChunks:   min(maxBatch, chunksOf(options.Size, orDefaultSize(options.ChunkSize))),
		Single:      single,
		Replication: options.Replication,
		Overwrite:   options.Overwrite,
		Terms:       u.terms,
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
	if err := u.c.names.Call(ctx, protocol.CreateFile, leader.Call{Body: request, Out: &allocation}); err != nil {
		return err
	}
	return u.take(&allocation, options, single)
}

// take goes by what the NameNode says of the upload.
func (u *upload) take(allocation *protocol.Allocation, options UploadOptions, single bool) error {
	stock := single && allocation.Pool != 0 && len(allocation.Chunks) == 1
	if err := dfs.CheckChunkSize(allocation.ChunkSize); err != nil || (allocation.UploadID == 0) != stock {
		return dfs.Errorf(dfs.Internal, "the NameNode began an upload that makes no sense: ID %s, chunk size %d", allocation.UploadID, allocation.ChunkSize)
	}
	u.id, u.pool, u.base, u.claim = allocation.UploadID, allocation.Pool, allocation.Base, allocation.Claim
	u.chunkSize, u.buffer = allocation.ChunkSize, allocation.ChunkSize
	u.replication, u.minReplicas = allocation.Replication, max(1, allocation.MinReplicas)
	u.lifetime = time.Duration(min(max(0, allocation.ExpiresIn), maxExpiry)) * time.Second
	if options.Size >= 0 {
		u.buffer = min(u.buffer, options.Size+1) // one more, to see the end
	}
	u.allocator = &allocator{
		u:         u,
		queue:     allocation.Chunks,
		remaining: chunksOf(options.Size, allocation.ChunkSize) - int64(len(allocation.Chunks)),
		batch:     firstBatch,
		filled:    time.Now(),
	}
	return nil
}

// fitChunkSize makes sure that a file of a known size has no more chunks than a
// file may have. A chunk size that was asked for is not changed.
func fitChunkSize(options *UploadOptions) error {
	if chunksOf(options.Size, orDefaultSize(options.ChunkSize)) <= dfs.MaxChunksPerFile {
		return nil
	}
	const unit = 64 << 10
	needed := chunksOf(chunksOf(options.Size, dfs.MaxChunksPerFile), unit) * unit
	switch {
	case needed > dfs.MaxChunkSize:
		return dfs.Errorf(dfs.TooLarge, "a file may have %d GiB at most, and this one has %d bytes: split it", dfs.MaxChunksPerFile*dfs.MaxChunkSize>>30, options.Size)
	case options.ChunkSize > 0:
		return dfs.Errorf(dfs.TooLarge, "%d bytes would be more than %d chunks of %d bytes: choose a chunk size of at least %d KiB", options.Size, dfs.MaxChunksPerFile, options.ChunkSize, needed>>10)
	}
	options.ChunkSize = needed
	return nil
}

func orDefaultSize(size int64) int64 {
	if size <= 0 {
		return dfs.DefaultChunkSize
	}
	return size
}

func chunksOf(size, chunkSize int64) int64 {
	if size <= 0 {
		return 0
	}
	return (size-1)/chunkSize + 1
}

// whileAlive does work while the upload is kept alive.
func (u *upload) whileAlive(ctx context.Context, work func(context.Context) error) error {
	done := make(chan struct{})
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return u.keepAlive(ctx, done) })
	group.Go(func() error {
		defer close(done)
		return work(ctx)
	})
	return group.Wait()
}

func (u *upload) cut(ctx context.Context, r io.Reader) ([]protocol.CommittedChunk, error) {
	var sent []*protocol.CommittedChunk
	buffers := u.c.buffers.Limit(u.buffers, u.buffer).Hoard(u.buffers)
	defer buffers.Release()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(u.c.parallelism)
	var err error
	for err == nil {
		sent, err = u.cutOne(ctx, r, buffers, group, sent)
	}
	if failed := group.Wait(); failed != nil {
		return nil, failed // the first failure; err is only what followed from it
	}
	if err != io.EOF {
		return nil, err
	}
	chunks := make([]protocol.CommittedChunk, len(sent))
	for i := range sent {
		chunks[i] = *sent[i]
	}
	return chunks, nil
}

// cutOne reads the next chunk and has it sent. It returns io.EOF when there is
// no more.
func (u *upload) cutOne(ctx context.Context, r io.Reader, buffers *memory.Buffers, group *errgroup.Group, sent []*protocol.CommittedChunk) ([]*protocol.CommittedChunk, error) {
	buffer, err := buffers.Get(ctx)
	if err != nil {
		return sent, err
	}
	n, readErr := u.readChunk(ctx, r, buffer)
	if ctx.Err() != nil {
		return sent, ctx.Err() // the buffer is lost: a Read may still be using it
	}
	if readErr != nil && readErr != io.EOF {
		return sent, unreadable(readErr)
	}
	if n == 0 {
		buffers.Put(buffer)
		return sent, io.EOF
	}
	if len(sent) == dfs.MaxChunksPerFile {
		return sent, dfs.Errorf(dfs.TooLarge, "the file has more than %d chunks of %d bytes: choose a larger chunk size", dfs.MaxChunksPerFile, u.chunkSize)
	}
	position := len(sent)
	if safe := u.journal.safe(position, (*buffer)[:n]); safe != nil {
		buffers.Put(buffer)
		if u.resumed += safe.Size; u.progress != nil {
			u.progress(safe.Size)
		}
		return append(sent, safe), readErr
	}
	next, err := u.allocator.next(ctx)
	if err != nil {
		return sent, err
	}
	chunk := new(protocol.CommittedChunk)
	group.Go(func() (err error) {
		defer buffers.Put(buffer)
		if *chunk, err = u.send(ctx, next, (*buffer)[:n]); err == nil {
			u.journal.note(position, chunk)
		}
		return err
	})
	return append(sent, chunk), readErr
}

func unreadable(err error) error {
	if coded := (*dfs.Error)(nil); errors.As(err, &coded) {
		return err // the source says itself what is wrong
	}
	return dfs.Errorf(dfs.Internal, "the source cannot be read: %w", err)
}

// readChunk fills the buffer with a chunk, and lets it grow first when more
// comes than was announced.
func (u *upload) readChunk(ctx context.Context, r io.Reader, buffer *[]byte) (int, error) {
	n, err := readFull(ctx, r, *buffer)
	if err != nil || int64(n) == u.chunkSize {
		return n, err
	}
	whole := make([]byte, u.chunkSize)
	copy(whole, *buffer)
	*buffer = whole
	more, err := readFull(ctx, r, whole[n:])
	return n + more, err
}

// readFull fills the buffer, or ends with the error of r. Unlike io.ReadFull it keeps the end of
// the data apart from an io.ErrUnexpectedEOF of r itself, as of a body that was cut off. It
// returns when ctx ends, and leaves a Read that blocks (a terminal, a pipe) to
// end by itself: there is no way to interrupt one.
func readFull(ctx context.Context, r io.Reader, buffer []byte) (int, error) {
	return waiting.Interruptibly(ctx, r, func() (n int, err error) {
		for more := 0; n < len(buffer) && err == nil; n += more {
			more, err = r.Read(buffer[n:])
		}
		return n, err
	})
}

// keepAlive tells the NameNode from time to time that the upload goes on.
func (u *upload) keepAlive(ctx context.Context, done <-chan struct{}) error {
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
			u.c.log.Warn("the upload could not be kept alive", "upload", u.id, "error", err)
		}
	}
}

func (u *upload) addChunks(ctx context.Context, count int64, exclude ...dfs.NodeID) ([]protocol.AllocatedChunk, error) {
	var allocation protocol.Allocation
	err := u.c.names.Call(ctx, protocol.AddChunks, leader.Call{
		Args: []string{u.id.String()},
		Body: protocol.AddChunksRequest{NumChunks: count, Exclude: exclude},
		Out:  &allocation,
	})
	return allocation.Chunks, err
}

// giveUp aborts the upload, unless the journal lets another try go on with it.
func (u *upload) giveUp(ctx context.Context, why error) {
	if passing := ctx.Err() != nil || waiting.Passes(why); !passing || !u.journal.keep() {
		u.c.names.Tidy(ctx, protocol.AbortUpload, leader.Call{Args: []string{u.id.String()}})
	}
}
