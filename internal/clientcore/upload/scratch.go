package upload

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

// scratch keeps bytes of an upload on DataNodes in place of memory. They are the small chunks of a
// second upload to the same path, which is never committed.
type scratch struct {
	owner   *Upload // the upload whose bytes are kept
	options Options // of the owner

	u      *Upload            // the second upload; nil while scratch is empty
	stop   context.CancelFunc // ends the keepalive of u
	alive  sync.WaitGroup     // waits for that keepalive
	chunks []protocol.CommittedChunk
	size   int64 // bytes
}

// add appends data to the kept bytes, and returns once it is stored.
func (s *scratch) add(ctx context.Context, data []byte) error {
	for piece := range slices.Chunk(data, pieceSize) {
		if s.u == nil {
			if err := s.open(ctx); err != nil {
				return err
			}
		}
		next, err := s.u.admit(ctx, len(piece))
		if err != nil {
			return err
		}
		var chunk protocol.CommittedChunk
		err = s.u.retry(ctx, func() (err error) {
			chunk, err = s.u.store(ctx, next, piece)
			return err
		})
		if err != nil {
			return err
		}
		s.chunks = append(s.chunks, chunk)
		s.size += chunk.Size
	}
	return nil
}

func (s *scratch) open(ctx context.Context) error {
	options := s.options
	options.Size = s.owner.chunkSize
	options.ChunkSize = pieceSize
	u := s.owner.uploader.newUpload(s.owner.path, options)
	u.nodes = s.owner.nodes
	if err := u.begin(ctx, options, uploadOnly); err != nil {
		return err
	}
	s.u = u
	ctx, s.stop = context.WithCancel(ctx)
	s.alive.Go(func() { _ = u.keepAlive(ctx, nil) }) // if the upload is gone, its next use says so
	return nil
}

// drain moves all bytes into a buffer, and returns their count.
func (s *scratch) drain(ctx context.Context, buffer []byte) (n int, _ error) {
	if s.u == nil {
		return 0, nil
	}
	err := s.u.retry(ctx, func() error {
		holders, err := s.u.askHolders(ctx, time.Now().Add(s.u.uploader.Timeout), s.chunks)
		n = 0 // a retry starts from the beginning
		for i := 0; i < len(s.chunks) && err == nil; i++ {
			end := n + int(s.chunks[i].Size)
			err = s.u.fetchBack(ctx, &s.chunks[i], holders[i], buffer[n:end])
			n = end
		}
		return err
	})
	s.drop(ctx)
	return n, err
}

// drop discards the kept bytes, by aborting the second upload.
func (s *scratch) drop(ctx context.Context) {
	if s.u == nil {
		return
	}
	s.stop()
	s.alive.Wait()
	s.u.giveUp(ctx, nil)
	s.u = nil
	s.chunks = nil
	s.size = 0
}
