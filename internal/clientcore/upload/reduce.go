package upload

import (
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/compressed"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// This file applies the storage policy of a directory, its "reduction": it compresses chunks, and deduplicates them
// by SHA-256. For deduplication the source is cut where its content says (see boundaries.go).

// encode returns what is stored for data.
func (u *Upload) encode(data []byte) ([]byte, protocol.Form) {
	if !u.reduction.Compress {
		return data, ""
	}
	if packed := compressed.Compress(data); packed != nil {
		return packed, protocol.FormCompressed
	}
	return data, protocol.FormPlain
}

// decode undoes encode for a chunk that holds length bytes.
func decode(stored []byte, length int64) ([]byte, error) {
	if int64(len(stored)) == length {
		return stored, nil
	}
	frames, err := compressed.NewReader(bytes.NewReader(stored), int64(len(stored)))
	if err != nil {
		return nil, err
	}
	data := make([]byte, length)
	return data, frames.Fill(data)
}

// examine has the cluster read a compressed or deduplicated chunk, to learn the length, checksum and digest of its
// content. For other chunks it returns the zero Content. A chunk without a digest cannot be shared.
func (u *Upload) examine(ctx context.Context, chunk protocol.CommittedChunk) (content dfs.Content, err error) {
	if chunk.Form == protocol.FormCompressed || u.reduction.Dedup {
		request := leader.Request{Args: []string{u.id.String()}, Body: protocol.ExamineRequest{Chunk: chunk}, Out: &content}
		err = u.by.Names.Call(ctx, protocol.ExamineChunk, request)
	}
	return content, err
}

// storeContent stores data as a new chunk, in the form that the policy asks for.
func (u *Upload) storeContent(ctx context.Context, next allocated, data []byte) (protocol.CommittedChunk, dfs.Content, error) {
	stored, form := u.encode(data)
	var chunk protocol.CommittedChunk
	var content dfs.Content
	err := u.retry(ctx, func() (err error) {
		if chunk, err = u.store(ctx, next, stored); err != nil {
			return err
		}
		chunk.Form = form
		content, err = u.examine(ctx, chunk)
		return err
	})
	if err == nil && content.Length > 0 && (int(content.Length) != len(data) || content.Checksum != dfs.ChecksumOf(data)) {
		err = dfs.Errorf(dfs.Corrupt, "the DataNodes read other bytes from chunk %s than it was made of", chunk.ID)
	}
	return chunk, content, err
}

// repeats lets the chunks of an upload that have the same content wait for the first of them.
type repeats struct {
	mu    sync.Mutex
	first map[dfs.SHA256]*firstChunk
}

type firstChunk struct {
	done  chan struct{}
	chunk *protocol.CommittedChunk // nil if it cannot be shared
}

func (r *repeats) enter(digest dfs.SHA256) (first *firstChunk, mine bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if first = r.first[digest]; first != nil {
		return first, false
	}
	if r.first == nil {
		r.first = make(map[dfs.SHA256]*firstChunk)
	}
	r.first[digest] = &firstChunk{done: make(chan struct{})}
	return r.first[digest], true
}

// deduplicate returns a chunk with data: one of this upload, one that the cluster has, or a new one.
func (u *Upload) deduplicate(ctx context.Context, data []byte) (protocol.CommittedChunk, error) {
	digest := dfs.SHA256(sha256.Sum256(data))
	first, mine := u.repeats.enter(digest)
	if !mine {
		select {
		case <-ctx.Done():
			return protocol.CommittedChunk{}, ctx.Err()
		case <-first.done:
		}
		if first.chunk != nil {
			return *first.chunk, nil
		}
		chunk, _, err := u.storeNew(ctx, data)
		return chunk, err
	}
	defer close(first.done)
	var reply protocol.ClaimReply
	request := leader.Request{Args: []string{u.id.String()}, Body: protocol.ClaimRequest{Digest: digest}, Out: &reply}
	if err := u.by.Names.Call(ctx, protocol.ClaimChunk, request); err != nil {
		return protocol.CommittedChunk{}, err
	}
	if first.chunk = reply.Chunk; reply.Chunk != nil {
		return *reply.Chunk, nil
	}
	chunk, content, err := u.storeNew(ctx, data)
	if err == nil && content.Digest == digest {
		first.chunk = new(chunk)
	}
	return chunk, err
}

func (u *Upload) storeNew(ctx context.Context, data []byte) (protocol.CommittedChunk, dfs.Content, error) {
	next, err := u.admit(ctx, len(data))
	if err != nil {
		return protocol.CommittedChunk{}, dfs.Content{}, err
	}
	return u.storeContent(ctx, next, data)
}

// readStep is how many bytes are read before a boundary is looked for; the rest is carried over.
const readStep = 256 << 10

// cutSize returns the size by which the content of an upload is cut for dedup. Data only matches what
// was cut by the same size, so the cluster's setting chunk-size does not count. A chunk size that the
// caller has chosen does, and so does one that a very large file needs.
func (u *Upload) cutSize() int {
	if u.chunkSize != u.by.ChunkSize() {
		return int(u.chunkSize)
	}
	return int(min(u.chunkSize, max(dfs.DefaultChunkSize, neededChunkSize(u.size))))
}

// contentCutter reads chunks that end where their content says.
type contentCutter struct {
	source  io.Reader
	limit   int   // of a chunk
	cutSize int   // of a chunk that is cut by content; at most limit
	left    int64 // bytes that will come; negative when unknown
	chunks  int64 // read so far
	carried []byte
	ended   error // of the source
}

// read fills the buffer with the next chunk, like Upload.readChunk. It keeps the bytes behind the boundary
// in carried for the next call.
func (c *contentCutter) read(ctx context.Context, buffer *[]byte) (int, error) {
	if len(c.carried) > len(*buffer) { // it was read into a buffer that had grown
		*buffer = make([]byte, c.limit)
	}
	search, n, end := newBoundarySearch(c.cutSize), copy(*buffer, c.carried), 0
	for {
		if !c.crowded() {
			end = search.End((*buffer)[:n])
		}
		if end > 0 || n == c.limit || c.ended != nil {
			break
		}
		if n == len(*buffer) { // more comes than was announced
			*buffer = slices.Grow((*buffer)[:n:n], c.limit-n)[:c.limit:c.limit]
		}
		more, err := readFull(ctx, c.source, (*buffer)[n:min(len(*buffer), n+readStep)])
		if n, c.ended = n+more, err; err != nil && err != io.EOF {
			return 0, err
		}
	}
	if end == 0 {
		end = n
	}
	c.carried, c.chunks, c.left = append(c.carried[:0], (*buffer)[end:n]...), c.chunks+1, c.left-int64(end)
	if len(c.carried) > 0 {
		return end, nil
	}
	return end, c.ended
}

// maxContentCuts is how many chunks of an upload of unknown size are cut by content.
const maxContentCuts = dfs.MaxChunksPerFile / 2

// crowded tells whether chunks must be full from now on, lest the file have too many.
func (c *contentCutter) crowded() bool {
	if c.left < 0 {
		return c.chunks >= maxContentCuts
	}
	return c.chunks+1+chunksOf(c.left, int64(c.limit)) > dfs.MaxChunksPerFile
}

// maxPolicies bounds the directories whose policy is remembered.
const maxPolicies = 1024

// policies remembers what the NameNode has said of directories, for small files, which do not ask
// before they are sent. The NameNode refuses one that goes by an outdated policy.
type policies struct {
	mu    sync.Mutex
	byDir map[string]protocol.Reduction
}

func (p *policies) at(path dfs.Path) protocol.Reduction {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; len(p.byDir) > 0; path = path.Parent() {
		if r, ok := p.byDir[path.String()]; ok || path.IsRoot() {
			return r
		}
	}
	return protocol.Reduction{}
}

// learn records the policy r that applies at a path, or nil if none does. It forgets the policies of the
// directories between the path and r.Dir, which evidently have none any more.
func (p *policies) learn(path dfs.Path, r *protocol.Reduction) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; len(p.byDir) > 0 && (r == nil || r.Dir != path.String()); path = path.Parent() {
		if delete(p.byDir, path.String()); path.IsRoot() {
			break
		}
	}
	if r == nil {
		return
	}
	if p.byDir == nil || len(p.byDir) >= maxPolicies {
		p.byDir = make(map[string]protocol.Reduction)
	}
	p.byDir[r.Dir] = *r
}
