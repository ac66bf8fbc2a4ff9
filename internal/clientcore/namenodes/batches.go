package namenodes

import (
	"context"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// ask makes a metadata request whose first try is in a batch. Alone builds the same request for sending by itself.
func ask[Q, A any](ctx context.Context, c *Caller, calls leader.Batched[Q, A], request Q, alone func() leader.Request) (A, error) {
	ctx, done := waiting.WithTimeout(ctx, c.session.Timeout)
	defer done()
	return calls.Do(ctx, request, alone)
}

// askAbout is ask for what lies at a path.
func askAbout[A any](ctx context.Context, c *Caller, calls leader.Batched[string, A], path dfs.Path) (A, error) {
	return ask(ctx, c, calls, path.String(), func() leader.Request { return leader.Request{Query: PathQuery(path)} })
}

// Stat returns what lies at a path.
func (c *Caller) Stat(ctx context.Context, path dfs.Path) (protocol.Entry, error) {
	return askAbout(ctx, c, c.stats, path)
}

// File returns the file at a path if inode is 0, and otherwise the file with that inode, which was pinned there.
func (c *Caller) File(ctx context.Context, path dfs.Path, inode uint64) (file protocol.File, err error) {
	if inode == 0 {
		return askAbout(ctx, c, c.gets, path)
	}
	err = c.Call(ctx, protocol.GetFile, leader.Request{Query: withQuery(PathQuery(path), protocol.QueryInode, strconv.FormatUint(inode, 10)), Out: &file})
	return file, err
}

// FileStart is FilePart from the offset 0, for the file at a path. Its first try is in a batch.
func (c *Caller) FileStart(ctx context.Context, path dfs.Path, limit int) (protocol.File, error) {
	return ask(ctx, c, c.gets, path.String(), func() leader.Request {
		return leader.Request{Query: withQuery(PathQuery(path), protocol.QueryLimit, strconv.Itoa(limit))}
	})
}

// FilePart is File for a window of at most limit extents from an offset on. A file that has no more than limit
// extents is described whole.
func (c *Caller) FilePart(ctx context.Context, path dfs.Path, inode uint64, offset int64, limit int) (file protocol.File, err error) {
	query := PathQuery(path)
	query.Set(protocol.QueryInode, strconv.FormatUint(inode, 10))
	query.Set(protocol.QueryOffset, strconv.FormatInt(offset, 10))
	query.Set(protocol.QueryLimit, strconv.Itoa(limit))
	err = c.Call(ctx, protocol.GetFile, leader.Request{Query: query, Out: &file})
	return file, err
}

// Relocate returns those chunks of a download that can still be read, although its file has left the path.
func (c *Caller) Relocate(ctx context.Context, path string, chunks []dfs.ChunkID) ([]protocol.LocatedChunk, error) {
	var reply protocol.RelocateReply
	err := c.Call(ctx, protocol.Relocate, leader.Request{Body: protocol.RelocateRequest{Path: path, Chunks: chunks}, Out: &reply})
	return reply.Chunks, err
}

// List returns the page of a directory that follows a cursor.
func (c *Caller) List(ctx context.Context, path dfs.Path, cursor string) (protocol.Listing, error) {
	return ask(ctx, c, c.lists, frame.Page{Path: path.String(), Cursor: cursor}, func() leader.Request {
		return leader.Request{Query: withQuery(PathQuery(path), protocol.QueryCursor, cursor)}
	})
}

// Keys returns a page of what lies below a directory.
func (c *Caller) Keys(ctx context.Context, path dfs.Path, keys frame.Keys) (page protocol.Listing, err error) {
	alone := func() leader.Request {
		query := withQuery(withQuery(PathQuery(path), protocol.QueryCursor, keys.Cursor), protocol.QueryPrefix, keys.Prefix)
		if query.Set(protocol.QueryLimit, strconv.Itoa(keys.Limit)); keys.Shallow {
			query.Set(protocol.QueryDelimiter, "/")
		}
		return leader.Request{Query: query, Out: &page}
	}
	// Text that is too long or not UTF-8 would make the whole batch invalid, so such a request goes alone.
	if text := keys.Prefix + "/" + keys.Cursor; len(text) > dfs.MaxPathLength || !utf8.ValidString(text) {
		err = c.Call(ctx, protocol.ListTree, alone())
		return page, err
	}
	return ask(ctx, c, c.trees, keys, alone)
}

// Put makes a small file in one call. Timeout is the UnavailableTimeout of a leader.Request.
func (c *Caller) Put(ctx context.Context, request protocol.PutRequest, timeout time.Duration) (protocol.PutReply, error) {
	id, puts := dfs.RequestIDIn(ctx), c.puts
	if request.Conditions != nil && request.Conditions.Object != nil {
		puts = c.objectPuts
	}
	return ask(ctx, c, puts, frame.File{RequestID: id, PutRequest: request}, func() leader.Request {
		return leader.Request{RequestID: id, Body: request, UnavailableTimeout: timeout}
	})
}

// PutEarly is Put for a chunk that is still on its way to the DataNodes.
func (c *Caller) PutEarly(ctx context.Context, request protocol.PutRequest, timeout time.Duration) (reply protocol.PutReply, err error) {
	err = c.Call(ctx, protocol.PutFile, leader.Request{Body: request, Out: &reply, UnavailableTimeout: timeout, Early: true})
	return reply, err
}

// Reserve asks the leader, without retries, for count preallocated chunks for small files. A replication of 0 is
// the default.
func (c *Caller) Reserve(replication, count int) []frame.Result[frame.Reserved] {
	return c.ids.Carry(c.crew.Context(), slices.Repeat([]int{replication}, count))
}
