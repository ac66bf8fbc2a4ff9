package upload

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// stagingBuffers is how many chunks of a staging are in memory.
const stagingBuffers = 4

// Staged is a chunk of a Staging, and which of the staged bytes it holds.
type Staged struct {
	*protocol.CommittedChunk // is filled in when it is sent
	From, To                 int64

	unsent *[]byte // points to the bytes of the chunk until they are stored, and to nil afterwards
}

// Staging is an upload that stays open while a write buffer fills. Its chunks hold one sequence of bytes.
// They are sent in the background, and can be read back before they are committed.
//
// After its first failure it stores no more chunks, but all chunks can still be read until Abort: it keeps the
// buffers of those that were not stored, and keeps the upload alive for the others.
type Staging struct {
	Chunks []Staged // in order; the caller may truncate the slice

	u       *Upload
	begin   func() error // opens the upload, and keeps it alive
	buffers *datanodes.Buffers

	uploadCtx context.Context         // lasts as long as the upload
	end       context.CancelCauseFunc // cancels uploadCtx
	alive     sync.WaitGroup          // waits for the keepalive

	sendCtx context.Context         // a child of uploadCtx that also ends with the first failure, which is its cause
	fail    context.CancelCauseFunc // cancels sendCtx
	sending sync.WaitGroup          // waits for the chunks that are being sent

	cached     *protocol.CommittedChunk // the chunk that Read has fetched last
	cachedData []byte                   // its content
}

// Stage opens a Staging without conditions. Commit supplies those, because the file may move until then. Of the
// options, only the chunk size and the replication count. The caller must call Commit or Abort.
func (up *Uploader) Stage(ctx context.Context, path dfs.Path, file Options) (*Staging, error) {
	buffers := stagingBuffers
	if file.ChunkSize >= 2*dfs.DefaultChunkSize {
		buffers = 2 // one is filled while the other is sent
	}
	options := Options{Late: true, Overwrite: true, Buffers: buffers, ChunkSize: file.ChunkSize, Replication: file.Replication, Editing: true}
	s := &Staging{u: up.newUpload(path, options)}
	s.begin = func() error { return s.open(ctx, options) }
	if err := s.begin(); err != nil {
		return nil, err
	}
	s.buffers = up.Buffers.Limit(buffers, s.u.chunkSize).Hoard(buffers)
	return s, nil
}

func (s *Staging) open(ctx context.Context, options Options) error {
	if err := s.u.begin(ctx, options, uploadOnly); err != nil {
		return NotStored(ctx, s.u.path, err)
	}
	s.u.bufferSize = s.u.chunkSize
	s.uploadCtx, s.end = context.WithCancelCause(ctx)
	s.sendCtx, s.fail = context.WithCancelCause(s.uploadCtx)
	s.alive.Go(func() {
		if err := s.u.keepAlive(s.uploadCtx, nil); err != nil {
			s.end(err)
		}
	})
	return nil
}

// prepare allocates the next chunk. If the upload has expired before its first chunk, which a minute of silence
// causes, nothing is lost, so prepare begins a new upload.
func (s *Staging) prepare(bytes int) (allocated, error) {
	next, err := s.u.prepare(s.sendCtx, bytes)
	err = cmp.Or(context.Cause(s.sendCtx), err)
	expiredEmpty := len(s.Chunks) == 0 && dfs.CodeOf(err) == dfs.NotFound
	if !expiredEmpty {
		return next, err
	}
	s.end(err)
	s.sending.Wait()
	s.alive.Wait()
	if err := s.begin(); err != nil {
		return allocated{}, err
	}
	return s.u.prepare(s.sendCtx, bytes)
}

// Buffer waits for memory that takes a whole chunk.
func (s *Staging) Buffer() (*[]byte, error) {
	buffer, err := s.buffers.Get(s.sendCtx)
	if err != nil {
		return nil, context.Cause(s.sendCtx)
	}
	return buffer, nil
}

// Size returns how many bytes the chunks hold.
func (s *Staging) Size() int64 {
	if len(s.Chunks) == 0 {
		return 0
	}
	return s.Chunks[len(s.Chunks)-1].To
}

// Behind returns the chunk that holds the byte at offset, and all later chunks.
func (s *Staging) Behind(offset int64) []Staged {
	i, _ := slices.BinarySearchFunc(s.Chunks, offset+1, func(c Staged, to int64) int { return cmp.Compare(c.To, to) })
	return s.Chunks[i:]
}

// cutsByContent tells whether the next chunk ends where its content says.
func (s *Staging) cutsByContent() bool { return s.u.reduction.Dedup && len(s.Chunks) < maxContentCuts }

// Enough returns how many bytes the caller must collect before it calls Boundary. Cuts by content use at most the
// default chunk size, so that they do not depend on the chunk-size setting under which the file was made.
func (s *Staging) Enough() int {
	if s.cutsByContent() {
		return int(min(s.u.chunkSize, dfs.DefaultChunkSize))
	}
	return int(s.u.chunkSize)
}

// Boundary returns the length of the chunk at the start of data. Without deduplication, that is all of data.
func (s *Staging) Boundary(data []byte) int {
	if !s.cutsByContent() {
		return len(data)
	}
	search := newBoundarySearch(s.Enough())
	return cmp.Or(search.End(data), len(data))
}

// Send takes over a buffer from Buffer, and stores its first n bytes as a chunk, in the background. It appends the
// chunk to Chunks even if it fails, so that Read still finds the bytes.
func (s *Staging) Send(buffer *[]byte, n int) error {
	next, err := s.prepare(n)
	data := (*buffer)[:n]
	chunk := new(protocol.CommittedChunk)
	s.Chunks = append(s.Chunks, Staged{CommittedChunk: chunk, From: s.Size(), To: s.Size() + int64(n), unsent: &data})
	if err != nil {
		s.fail(err)
		return err
	}
	s.sending.Go(func() {
		if *chunk, err = s.u.send(s.sendCtx, next, data); err != nil {
			s.fail(err)
			return
		}
		data = nil // Read sees this through Staged.unsent, and fetches the chunk from now on
		s.buffers.Put(buffer)
	})
	return nil
}

// Wait waits for the chunks that are being sent. It returns the first failure, or nil if all are stored.
func (s *Staging) Wait() error {
	s.sending.Wait()
	return context.Cause(s.sendCtx)
}

// Read returns the bytes from an offset to the end of their chunk, in memory that the next call uses again.
func (s *Staging) Read(offset int64) ([]byte, error) {
	s.sending.Wait()
	staged := s.Behind(offset)[0]
	if data := *staged.unsent; data != nil {
		return data[offset-staged.From:], nil
	}
	if err := context.Cause(s.uploadCtx); err != nil {
		return nil, err
	}
	if chunk := staged.CommittedChunk; s.cached != chunk {
		until := time.Now().Add(s.u.uploader.Timeout)
		holders, err := s.u.askHolders(s.uploadCtx, until, []protocol.CommittedChunk{*chunk})
		if err != nil {
			return nil, err
		}
		s.cached = nil // until its buffer is valid again
		s.cachedData = slices.Grow(s.cachedData[:0], int(chunk.Size))[:chunk.Size]
		if err := s.u.fetchBack(s.uploadCtx, chunk, holders[0], s.cachedData); err != nil {
			return nil, err
		}
		if s.cachedData, err = decode(s.cachedData, staged.To-staged.From); err != nil {
			return nil, err
		}
		s.cached = chunk
	}
	return s.cachedData[offset-staged.From:], nil
}

// Commit commits the upload with the conditions and the Write of the options, and ends the staging. The file consists
// of the chunks that compose returns, and those that compose adopts. If staysOpen returns true for the error of the
// commit, the chunks stay readable until Abort.
func (s *Staging) Commit(
	ctx context.Context, options Options, staysOpen func(error) bool,
	compose func(context.Context, *Upload) ([]protocol.CommittedChunk, error),
) (Result, error) {
	s.u.conditions = options.conditions()
	s.u.write = options.Write
	s.u.staysOpen = staysOpen
	result, err := s.u.RunWith(ctx, func(ctx context.Context) ([]protocol.CommittedChunk, error) { return compose(ctx, s.u) })
	if staysOpen(err) {
		s.fail(err)
	} else {
		s.stop()
	}
	return result, err
}

// Abort ends the staging, and gives its chunks up.
func (s *Staging) Abort(ctx context.Context) {
	s.stop()
	s.u.staysOpen = nil
	s.u.giveUp(ctx, nil)
}

// stop ends all that goes on in the background. The upload stays open.
func (s *Staging) stop() {
	s.end(context.Canceled)
	s.sending.Wait()
	s.alive.Wait()
	s.buffers.Release()
}
