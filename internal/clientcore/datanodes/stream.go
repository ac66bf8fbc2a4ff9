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
	summed  chan struct{} // closed by finish, when the checksum may be sent
	sending *progress
	cancel  context.CancelFunc

	reply protocol.ChunkReply // set, like err, before done is closed
	err   error
	done  chan struct{}
}

// BeginStream starts the request for a chunk whose content will be all of buffer. The caller reports with Filled how
// far the buffer is filled, passes the Stream to PutPipeline when it is full, and must call Close.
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

// Close ends the request like Abort, and waits until the buffer is not touched any more. The Stream may be nil.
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

// finish sends the checksum of the full buffer, waits for the pipeline's reply, and checks it. If ctx ends first,
// the request is aborted.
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

// streamBody is the body of a Stream's request: the data, and then a trailer with its checksum.
type streamBody struct {
	ctx     context.Context
	stream  *Stream
	guard   *peer.StallGuard
	sent    int64  // bytes of the stream's data
	trailer []byte // the unsent part of the trailer; nil until the checksum is known, and empty once all is sent
}

// next waits for bytes to send, and returns at most limit of them.
func (b *streamBody) next(limit int) ([]byte, error) {
	s := b.stream
	b.guard.Moved() // the connection asks for more, so it has taken the previous bytes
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
func (b *streamBody) WriteTo(w io.Writer) (written int64, err error) {
	for {
		ready, err := b.next(sendPiece)
		if errors.Is(err, io.EOF) {
			return written, nil
		}
		if err != nil {
			return written, err
		}
		n, err := w.Write(ready)
		written += int64(n)
		if err != nil {
			return written, err
		}
	}
}

// Close implements io.Closer.
func (b *streamBody) Close() error { return nil }
