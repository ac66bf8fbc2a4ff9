package upload

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client/internal/memory"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// stagingBuffers is how many chunks of a staging are in memory.
const stagingBuffers = 4

// Staging is an upload that stays open. Its chunks have one size and follow each other. They are
// sent in the background, and can be read back before they are committed.
type Staging struct {
	Chunks []*protocol.CommittedChunk // each is filled in when it is sent; the caller may cut them off

	u              *Upload
	ctx            context.Context // ends with the first failure, which is its cause
	fail           context.CancelCauseFunc
	alive, sending sync.WaitGroup
	buffers        *memory.Buffers

	last     *protocol.CommittedChunk // that was read back
	lastData []byte
}

// Stage begins without a condition. The commit brings those: the file may move until then.
// Of the options, only the chunk size and the replication count. The caller must call Commit or Abort.
func (up *Uploader) Stage(ctx context.Context, path dfs.Path, file Options) (*Staging, error) {
	options := Options{Late: true, Overwrite: true, Buffers: stagingBuffers, ChunkSize: file.ChunkSize, Replication: file.Replication, Editing: true}
	u := up.newUpload(path, options)
	if err := u.begin(ctx, options, false); err != nil {
		return nil, NotStored(ctx, path, err)
	}
	u.buffer = u.chunkSize
	s := &Staging{u: u, buffers: up.Buffers.Limit(stagingBuffers, u.chunkSize).Hoard(stagingBuffers)}
	s.ctx, s.fail = context.WithCancelCause(ctx)
	s.alive.Go(func() {
		if err := u.keepAlive(s.ctx, nil); err != nil {
			s.fail(err)
		}
	})
	return s, nil
}

// Buffer waits for memory that takes a whole chunk.
func (s *Staging) Buffer() (*[]byte, error) {
	buffer, err := s.buffers.Get(s.ctx)
	if err != nil {
		return nil, context.Cause(s.ctx)
	}
	return buffer, nil
}

// Send takes over one of the buffers, which is full.
func (s *Staging) Send(buffer *[]byte) error {
	next, err := s.u.prepare(s.ctx, len(*buffer))
	if err != nil {
		return cmp.Or(context.Cause(s.ctx), err)
	}
	chunk := new(protocol.CommittedChunk)
	s.Chunks = append(s.Chunks, chunk)
	s.sending.Go(func() {
		defer s.buffers.Put(buffer)
		if *chunk, err = s.u.send(s.ctx, next, *buffer); err != nil {
			s.fail(err)
		}
	})
	return nil
}

// Wait returns nil when all chunks are stored.
func (s *Staging) Wait() error {
	s.sending.Wait()
	return context.Cause(s.ctx)
}

// Read returns a chunk, in memory that the next call uses again.
func (s *Staging) Read(i int64) ([]byte, error) {
	if err := s.Wait(); err != nil {
		return nil, err
	}
	if chunk := s.Chunks[i]; s.last != chunk {
		holders, err := s.u.askHolders(s.ctx, time.Now().Add(s.u.by.Timeout), []protocol.CommittedChunk{*chunk})
		if err != nil {
			return nil, err
		}
		s.last, s.lastData = nil, slices.Grow(s.lastData[:0], int(chunk.Size))[:chunk.Size]
		if err := s.u.fetchBack(s.ctx, chunk, holders[0], s.lastData); err != nil {
			return nil, err
		}
		if s.lastData, err = s.u.decode(s.lastData); err != nil {
			return nil, err
		}
		s.last = chunk
	}
	return s.lastData, nil
}

// Commit ends the staging on the terms of the options. The file consists of the chunks that
// compose returns, and those that it adopts.
func (s *Staging) Commit(ctx context.Context, options Options, compose func(context.Context, *Upload) ([]protocol.CommittedChunk, error)) (Result, error) {
	defer s.stop()
	s.u.terms, s.u.write = options.terms(), options.Write
	return s.u.RunWith(ctx, func(ctx context.Context) ([]protocol.CommittedChunk, error) { return compose(ctx, s.u) })
}

// Abort ends the staging, and gives its chunks up.
func (s *Staging) Abort(ctx context.Context) {
	s.stop()
	s.u.giveUp(ctx, nil)
}

// stop ends all that goes on in the background. The upload stays open.
func (s *Staging) stop() {
	s.fail(context.Canceled)
	s.sending.Wait()
	s.alive.Wait()
	s.buffers.Release()
}
