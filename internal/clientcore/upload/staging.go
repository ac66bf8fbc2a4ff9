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

	unsent *[]byte // its bytes, if it could not be stored
}

// Staging is an upload that stays open while a write buffer fills. Its chunks hold one sequence of bytes.
// They are sent in the background, and can be read back before they are committed.
//
// After its first failure it takes no more chunks, but all can still be read until Abort: it keeps the
// buffers of those that were not stored, and keeps the upload alive for the others.
type Staging struct {
	Chunks []Staged // the caller may cut them off

	u              *Upload
	begin          func() error    // opens the upload, and keeps it alive
	life           context.Context // ends with the upload
	ctx            context.Context // for sending; ends with the first failure, which is its cause
	end, fail      context.CancelCauseFunc
	alive, sending sync.WaitGroup
	buffers        *datanodes.Buffers

	last     *protocol.CommittedChunk // that was read back
	lastData []byte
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
	if err := s.u.begin(ctx, options, false); err != nil {
		return NotStored(ctx, s.u.path, err)
	}
	s.u.buffer = s.u.chunkSize
	s.life, s.end = context.WithCancelCause(ctx)
	s.ctx, s.fail = context.WithCancelCause(s.life)
	s.alive.Go(func() {
		if err := s.u.keepAlive(s.life, nil); err != nil {
			s.end(err)
		}
	})
	return nil
}

// prepare returns the next chunk. An upload without chunks expires after a minute of silence; it is then replaced.
func (s *Staging) prepare(bytes int) (allocated, error) {
	next, err := s.u.prepare(s.ctx, bytes)
	err = cmp.Or(context.Cause(s.ctx), err)
	if len(s.Chunks) > 0 || dfs.CodeOf(err) != dfs.NotFound {
		return next, err
	}
	s.end(err)
	s.sending.Wait()
	s.alive.Wait()
	if err := s.begin(); err != nil {
		return allocated{}, err
	}
	return s.u.prepare(s.ctx, bytes)
}

// Buffer waits for memory that takes a whole chunk.
func (s *Staging) Buffer() (*[]byte, error) {
	buffer, err := s.buffers.Get(s.ctx)
	if err != nil {
		return nil, context.Cause(s.ctx)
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

// Behind returns the chunks that end behind an offset.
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

// Boundary returns where Cut would end the chunk that data begins with.
func (s *Staging) Boundary(data []byte) int {
	if !s.cutsByContent() {
		return len(data)
	}
	search := newBoundarySearch(s.Enough())
	return cmp.Or(search.End(data), len(data))
}

// Send takes over one of the buffers, and makes a chunk of its first n bytes, also if it fails.
func (s *Staging) Send(buffer *[]byte, n int) error {
	next, err := s.prepare(n)
	data := (*buffer)[:n]
	chunk := new(protocol.CommittedChunk)
	s.Chunks = append(s.Chunks, Staged{chunk, s.Size(), s.Size() + int64(n), &data})
	if err != nil {
		s.fail(err)
		return err
	}
	s.sending.Go(func() {
		if *chunk, err = s.u.send(s.ctx, next, data); err != nil {
			s.fail(err)
			return
		}
		data = nil
		s.buffers.Put(buffer)
	})
	return nil
}

// Wait returns nil when all chunks are stored.
func (s *Staging) Wait() error {
	s.sending.Wait()
	return context.Cause(s.ctx)
}

// Read returns the bytes from an offset to the end of their chunk, in memory that the next call uses again.
func (s *Staging) Read(offset int64) ([]byte, error) {
	s.sending.Wait()
	staged := s.Behind(offset)[0]
	if data := *staged.unsent; data != nil {
		return data[offset-staged.From:], nil
	}
	if err := context.Cause(s.life); err != nil {
		return nil, err
	}
	if chunk := staged.CommittedChunk; s.last != chunk {
		holders, err := s.u.askHolders(s.life, time.Now().Add(s.u.by.Timeout), []protocol.CommittedChunk{*chunk})
		if err != nil {
			return nil, err
		}
		s.last, s.lastData = nil, slices.Grow(s.lastData[:0], int(chunk.Size))[:chunk.Size]
		if err := s.u.fetchBack(s.life, chunk, holders[0], s.lastData); err != nil {
			return nil, err
		}
		if s.lastData, err = decode(s.lastData, staged.To-staged.From); err != nil {
			return nil, err
		}
		s.last = chunk
	}
	return s.lastData[offset-staged.From:], nil
}

// Commit ends the staging on the terms of the options. The file consists of the chunks that
// compose returns, and those that it adopts. If keeps accepts its error, the staging stays open until Abort.
func (s *Staging) Commit(ctx context.Context, options Options, keeps func(error) bool, compose func(context.Context, *Upload) ([]protocol.CommittedChunk, error)) (Result, error) {
	s.u.conditions, s.u.write, s.u.keeps = options.conditions(), options.Write, keeps
	result, err := s.u.RunWith(ctx, func(ctx context.Context) ([]protocol.CommittedChunk, error) { return compose(ctx, s.u) })
	if keeps(err) {
		s.fail(err)
	} else {
		s.stop()
	}
	return result, err
}

// Abort ends the staging, and gives its chunks up.
func (s *Staging) Abort(ctx context.Context) {
	s.stop()
	s.u.keeps = nil
	s.u.giveUp(ctx, nil)
}

// stop ends all that goes on in the background. The upload stays open.
func (s *Staging) stop() {
	s.end(context.Canceled)
	s.sending.Wait()
	s.alive.Wait()
	s.buffers.Release()
}
