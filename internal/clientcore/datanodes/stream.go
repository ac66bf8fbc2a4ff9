package datanodes

import (
	"context"
	"errors"
	"io"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// Stream sends a chunk through a pipeline while its buffer fills. No DataNode keeps it before
// PutPipeline has added the checksum.
type Stream struct {
	Targets []protocol.Target

	data    []byte
	filled  atomic.Int64  // bytes of data that may be sent
	grown   chan struct{} // holds a token after filled has grown
	sum     dfs.Checksum  // set before summed is closed
	summed  chan struct{}
	sending *progress
	cancel  context.CancelFunc

	reply protocol.ChunkReply // set, like err, before done is closed
	err   error
	done  chan struct{}
}

// BeginStream begins a chunk that will be all of buffer. The caller must call Close.
func (d *Caller) BeginStream(ctx context.Context, id dfs.ChunkID, buffer []byte, targets []protocol.Target) *Stream {
	ctx, cancel := context.WithCancel(ctx)
	s := &Stream{
		Targets: targets, data: buffer, cancel: cancel, sending: newProgress(targets[0].ID, d.Local.Has(targets[0]), len(buffer)),
		grown: make(chan struct{}, 1), summed: make(chan struct{}), done: make(chan struct{}),
	}
	go func() { // ended and waited for by Close
		defer close(s.done)
		s.reply, s.err = d.put(ctx, Chunk{ID: id, Data: buffer}, targets, putOptions{progress: s.sending, stream: s})
	}()
	return s
}

// Filled says how many bytes at the beginning of the buffer are final.
func (s *Stream) Filled(bytes int) {
	s.filled.Store(int64(bytes))
	select {
	case s.grown <- struct{}{}:
	default:
	}
}

// Abort ends the request, if it still runs. It may be called at any time.
func (s *Stream) Abort() { s.cancel() }

// Close is Abort, after which the buffer is not touched any more. A nil Stream does nothing.
func (s *Stream) Close() {
	if s != nil {
		s.cancel()
		<-s.done
	}
}

// Unfinished tells whether there is a stream that PutPipeline has not been given yet.
func (s *Stream) Unfinished() bool {
	if s == nil {
		return false
	}
	select {
	case <-s.summed:
		return false
	default:
		return true
	}
}

// finish sends the checksum of the full buffer, and returns what put does.
func (s *Stream) finish(ctx context.Context, c Chunk) (protocol.ChunkReply, error) {
	defer context.AfterFunc(ctx, s.cancel)()
	s.sum = c.Sum
	close(s.summed)
	<-s.done
	if s.err != nil {
		return s.reply, s.err
	}
	return s.reply, checkReply(s.reply, c.ID, s.Targets, s.data, c.Sum)
}

// streamBody is the body of a Stream's request.
type streamBody struct {
	ctx     context.Context
	stream  *Stream
	guard   *peer.StallGuard
	sent    int64  // bytes of data
	trailer []byte // what is left of it; nil before its time
}

// next waits for bytes to send, and returns at most limit of them.
func (b *streamBody) next(limit int) ([]byte, error) {
	s := b.stream
	b.guard.Moved()
	for b.sent < int64(len(s.data)) {
		if ready := s.data[b.sent:s.filled.Load()]; len(ready) > 0 {
			ready = ready[:min(limit, len(ready))]
			b.sent += int64(len(ready))
			s.sending.record(len(ready))
			return ready, nil
		}
		select {
		case <-s.grown:
		case <-b.ctx.Done():
			return nil, b.ctx.Err()
		}
	}
	if b.trailer == nil {
		select {
		case <-s.summed:
		case <-b.ctx.Done():
			return nil, b.ctx.Err()
		}
		trailer := accesstoken.NewTrailer(s.sum, s.Targets)
		b.trailer = trailer[:]
	}
	if len(b.trailer) == 0 {
		return nil, io.EOF
	}
	ready := b.trailer[:min(limit, len(b.trailer))]
	b.trailer = b.trailer[len(ready):]
	return ready, nil
}

// Read implements io.Reader.
func (b *streamBody) Read(p []byte) (int, error) {
	ready, err := b.next(len(p))
	return copy(p, ready), err
}

// WriteTo implements io.WriterTo, so that the data need not be copied.
func (b *streamBody) WriteTo(w io.Writer) (all int64, err error) {
	for {
		ready, err := b.next(sendPiece)
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return all, err
		}
		n, err := w.Write(ready)
		if all += int64(n); err != nil {
			return all, err
		}
	}
}

// Close implements io.Closer.
func (b *streamBody) Close() error { return nil }
