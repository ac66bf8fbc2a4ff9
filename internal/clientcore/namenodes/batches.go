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

// ask makes a metadata request within the session's timeout. The first try goes in a batch. If further tries are
// needed, the callback alone builds the same request in its unbatched form.
func ask[Q, A any](ctx context.Context, c *Caller, calls leader.Batched[Q, A], request Q, alone func() leader.Request) (A, error) {
	ctx, done := waiting.WithTimeout(ctx, c.session.Timeout)
	defer done()
	return calls.Do(ctx, request, alone)
}

// askAbout is ask for a request that consists of only a path.
func askAbout[A any](ctx context.Context, c *Caller, calls leader.Batched[string, A], path dfs.Path) (A, error) {
	return ask(ctx, c, calls, path.String(), func() leader.Request { return leader.Request{Query: PathQuery(path)} })
}

// Stat returns what lies at a path.
func (c *Caller) Stat(ctx context.Context, path dfs.Path) (protocol.Entry, error) {
	return askAbout(ctx, c, c.stats, path)
}

// File returns the description of a file, with its chunks. If inode is 0, that is whichever file is at the path.
// Otherwise it is the file with that inode, which was pinned at the path.
func (c *Caller) File(ctx context.Context, path dfs.Path, inode uint64) (file protocol.File, err error) {
	if inode == 0 {
		return askAbout(ctx, c, c.gets, path)
	}
	query := withQuery(PathQuery(path), protocol.QueryInode, strconv.FormatUint(inode, 10))
	err = c.Call(ctx, protocol.GetFile, leader.Request{Query: query, Out: &file})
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
		query := PathQuery(path)
		query = withQuery(query, protocol.QueryCursor, keys.Cursor)
		query = withQuery(query, protocol.QueryPrefix, keys.Prefix)
		query.Set(protocol.QueryLimit, strconv.Itoa(keys.Limit))
		if keys.Shallow {
			query.Set(protocol.QueryDelimiter, "/")
		}
		return leader.Request{Query: query}
	}
	// Text that is too long or not UTF-8 would make the whole batch invalid, so such a request goes alone.
	if text := keys.Prefix + "/" + keys.Cursor; len(text) > dfs.MaxPathLength || !utf8.ValidString(text) {
		request := alone()
		request.Out = &page
		err = c.Call(ctx, protocol.ListTree, request)
		return page, err
	}
	return ask(ctx, c, c.trees, keys, alone)
}

// Put makes a small file in one call. It gives up when the NameNodes have refused it with dfs.Unavailable for
// unavailableTimeout; 0 sets no such limit.
func (c *Caller) Put(ctx context.Context, request protocol.PutRequest, unavailableTimeout time.Duration) (protocol.PutReply, error) {
	id := dfs.RequestIDIn(ctx) // all tries share the ID, so that the file is made once
	puts := c.puts
	if request.Conditions != nil && request.Conditions.Object != nil {
		puts = c.objectPuts
	}
	return ask(ctx, c, puts, frame.File{RequestID: id, PutRequest: request}, func() leader.Request {
		return leader.Request{RequestID: id, Body: request, UnavailableTimeout: unavailableTimeout}
	})
}

// PutEarly is Put for a chunk that is still on its way to the DataNodes.
func (c *Caller) PutEarly(ctx context.Context, request protocol.PutRequest, unavailableTimeout time.Duration) (reply protocol.PutReply, err error) {
	err = c.Call(ctx, protocol.PutFile, leader.Request{
		Body: request, Out: &reply, UnavailableTimeout: unavailableTimeout, Early: true,
	})
	return reply, err
}

// Reserve asks the leader, without retries, for count preallocated chunks for small files. A replication of 0 is
// the default.
func (c *Caller) Reserve(replication, count int) []frame.Result[frame.Reserved] {
	return c.ids.Carry(c.crew.Context(), slices.Repeat([]int{replication}, count))
}
