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

// encode returns the bytes to store for data, and their form. It compresses data if the policy asks for that and
// data shrinks. The form is empty if the policy does not compress.
func (u *Upload) encode(data []byte) ([]byte, protocol.Form) {
	if !u.reduction.Compress {
		return data, ""
	}
	if packed := compressed.Compress(data); packed != nil {
		return packed, protocol.FormCompressed
	}
	return data, protocol.FormPlain
}

// decode undoes encode for a chunk whose content has length bytes. A chunk of that very length is not compressed.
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
		err = u.uploader.Names.Call(ctx, protocol.ExamineChunk, request)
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
	examined := content.Length > 0
	if err != nil || !examined {
		return chunk, content, err
	}
	if int(content.Length) != len(data) || content.Checksum != dfs.ChecksumOf(data) {
		err = dfs.Errorf(dfs.Corrupt, "the DataNodes read other bytes from chunk %s than it was made of", chunk.ID)
	}
	return chunk, content, err
}

// repeats lets the chunks of an upload that have the same content wait for the first of them.
type repeats struct {
	mu    sync.Mutex
	first map[dfs.SHA256]*firstChunk
}

// firstChunk is the first chunk of an upload with a certain digest.
type firstChunk struct {
	done  chan struct{}            // closed when chunk is final
	chunk *protocol.CommittedChunk // nil if it cannot be shared
}

// enter returns the entry for a digest. If the entry is new, the caller must set its chunk and close its done.
func (r *repeats) enter(digest dfs.SHA256) (first *firstChunk, isNew bool) {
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
	first, isNew := u.repeats.enter(digest)
	if !isNew {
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
	if err := u.uploader.Names.Call(ctx, protocol.ClaimChunk, request); err != nil {
		return protocol.CommittedChunk{}, err
	}
	if reply.Chunk != nil {
		first.chunk = reply.Chunk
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

// cutSize returns the largest length of a chunk that is cut by content. Data is deduplicated only against data that
// was cut with the same size. So an upload that follows the cluster's setting chunk-size, which may change, cuts at
// dfs.DefaultChunkSize instead, or at what a very large file needs. A size that the caller has chosen is used as is.
func (u *Upload) cutSize() int {
	if u.chunkSize != u.uploader.ChunkSize() {
		return int(u.chunkSize)
	}
	return int(min(u.chunkSize, max(dfs.DefaultChunkSize, neededChunkSize(u.size))))
}

// contentCutter reads chunks that end where their content says.
type contentCutter struct {
	source  io.Reader
	limit   int    // the largest length of any chunk
	cutSize int    // the largest length of a chunk that is cut by content; at most limit
	left    int64  // bytes that will come; negative when unknown
	chunks  int64  // read so far
	carried []byte // bytes that were read beyond the last boundary
	ended   error  // the error with which the source has ended, or nil
}

// read fills the buffer with the next chunk, like Upload.readChunk. It keeps the bytes behind the boundary
// in carried for the next call.
func (c *contentCutter) read(ctx context.Context, buffer *[]byte) (int, error) {
	if len(c.carried) > len(*buffer) { // it was read into a buffer that had grown
		*buffer = make([]byte, c.limit)
	}
	search := newBoundarySearch(c.cutSize)
	n := copy(*buffer, c.carried) // bytes in the buffer
	end := 0                      // of the chunk; 0 until a boundary is found
	for {
		if !c.needsFullChunks() {
			end = search.End((*buffer)[:n])
		}
		if end > 0 || n == c.limit || c.ended != nil {
			break
		}
		if n == len(*buffer) { // more comes than was announced
			*buffer = slices.Grow((*buffer)[:n:n], c.limit-n)[:c.limit:c.limit]
		}
		more, err := readFull(ctx, c.source, (*buffer)[n:min(len(*buffer), n+readStep)])
		n += more
		c.ended = err
		if err != nil && err != io.EOF {
			return 0, err
		}
	}
	if end == 0 {
		end = n
	}
	c.carried = append(c.carried[:0], (*buffer)[end:n]...)
	c.chunks++
	c.left -= int64(end)
	if len(c.carried) > 0 {
		return end, nil
	}
	return end, c.ended
}

// maxContentCuts is how many chunks of an upload of unknown size are cut by content.
const maxContentCuts = dfs.MaxChunksPerFile / 2

// needsFullChunks tells whether cutting by content must stop, because one more short chunk could give the file more
// than dfs.MaxChunksPerFile.
func (c *contentCutter) needsFullChunks() bool {
	if c.left < 0 {
		return c.chunks >= maxContentCuts
	}
	return c.chunks+1+chunksOf(c.left, int64(c.limit)) > dfs.MaxChunksPerFile
}

// maxPolicies bounds the directories whose policy is remembered.
const maxPolicies = 1024

// policies caches the storage policies of directories. A small file needs the cache because it is sent before the
// NameNode is asked. The NameNode refuses a file that was sent under an outdated policy.
type policies struct {
	mu    sync.Mutex
	byDir map[string]protocol.Reduction
}

// at returns the cached policy that is nearest at or above path, or the zero value.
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
	for ; len(p.byDir) > 0; path = path.Parent() {
		if r != nil && r.Dir == path.String() {
			break
		}
		delete(p.byDir, path.String())
		if path.IsRoot() {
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
