package client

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

// staging is an upload that stays open. Its chunks have one size and follow each other. They are
// sent in the background, and can be read back before they are committed.
type staging struct {
	u              *upload
	ctx            context.Context // ends with the first failure, which is its cause
	fail           context.CancelCauseFunc
	alive, sending sync.WaitGroup
	buffers        *memory.Buffers
	chunks         []*protocol.CommittedChunk // each is filled in when it is sent

	last     *protocol.CommittedChunk // that was read back
	lastData []byte
}

// stage begins without a condition. The commit brings those: the file may move until then.
func (c *Client) stage(ctx context.Context, path dfs.Path, file Entry) (*staging, error) {
	options := UploadOptions{Late: true, Buffers: stagingBuffers}
	options.editing(file)
	options.Inode = 0
	u := c.newUpload(path, options)
	if err := u.begin(ctx, options, false); err != nil {
		return nil, notStored(ctx, path, err)
	}
	u.buffer = u.chunkSize
	s := &staging{u: u, buffers: c.buffers.Limit(stagingBuffers, u.chunkSize).Hoard(stagingBuffers)}
	s.ctx, s.fail = context.WithCancelCause(ctx)
	s.alive.Go(func() {
		if err := u.keepAlive(s.ctx, nil); err != nil {
			s.fail(err)
		}
	})
	return s, nil
}

// send takes over one of the buffers, which is full.
func (s *staging) send(buffer *[]byte) error {
	next, err := s.u.allocator.next(s.ctx)
	if err != nil {
		return cmp.Or(context.Cause(s.ctx), err)
	}
	chunk := new(protocol.CommittedChunk)
	s.chunks = append(s.chunks, chunk)
	s.sending.Go(func() {
		defer s.buffers.Put(buffer)
		if *chunk, err = s.u.send(s.ctx, next, *buffer); err != nil {
			s.fail(err)
		}
	})
	return nil
}

// wait returns nil when all chunks are stored.
func (s *staging) wait() error {
	s.sending.Wait()
	return context.Cause(s.ctx)
}

// read returns a chunk, in memory that the next call uses again.
func (s *staging) read(i int64) ([]byte, error) {
	if err := s.wait(); err != nil {
		return nil, err
	}
	if chunk := s.chunks[i]; s.last != chunk {
		holders, err := s.u.askHolders(s.ctx, time.Now().Add(s.u.c.timeout), []protocol.CommittedChunk{*chunk})
		if err != nil {
			return nil, err
		}
		s.last, s.lastData = nil, slices.Grow(s.lastData[:0], int(chunk.Size))[:chunk.Size]
		if err := s.u.fetchBack(s.ctx, chunk, holders[0], s.lastData); err != nil {
			return nil, err
		}
		s.last = chunk
	}
	return s.lastData, nil
}

// stop ends all that goes on in the background. The upload stays open.
func (s *staging) stop() {
	s.fail(context.Canceled)
	s.sending.Wait()
	s.alive.Wait()
	s.buffers.Release()
}
