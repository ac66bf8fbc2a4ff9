package upload

import (
	"cmp"
	"context"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// An upload with Options.AwaitBuffer owns only pieceSize bytes of memory. It borrows the buffer of each chunk,
// and never holds one while it waits long for its source. The source is in one of two states:
//
//   - Fast, as at first: it is read into the borrowed buffer. It becomes slow when the first piece of a
//     chunk takes probeTimeout, or the rest takes fillTimeout. The bytes in the buffer then go to the scratch upload.
//   - Slow: its pieces go to the scratch upload until they make a chunk, and are then fetched back
//     into a borrowed buffer. It becomes fast when it has given a chunk within fillTimeout.
//
// The scratch upload (scratch.go) parks bytes on DataNodes, and is never committed.
const (
	pieceSize    = 256 << 10 // bytes
	probeTimeout = 500 * time.Millisecond
	fillTimeout  = 5 * time.Second
)

// spooler cuts the chunks of such an upload.
type spooler struct {
	u       *Upload
	source  pieceReader
	scratch scratch // holds the bytes that were taken from the source, but are in no chunk yet
	slow    bool    // the state of the source
	sending *errgroup.Group
	sent    []*protocol.CommittedChunk // each is filled in when it is stored
	offset  int64                      // of the next chunk
}

// cutSpooled is Cut for an upload that borrows all its buffers.
func (u *Upload) cutSpooled(ctx context.Context, r io.Reader, options Options) ([]protocol.CommittedChunk, error) {
	s := &spooler{
		u:       u,
		source:  pieceReader{source: r, buffer: make([]byte, pieceSize)},
		scratch: scratch{owner: u, options: options},
	}
	defer s.scratch.drop(ctx)
	s.sending, ctx = errgroup.WithContext(ctx)
	s.sending.SetLimit(max(1, u.maxBuffers-1))
	var err error
	for err == nil {
		err = s.next(ctx, options.AwaitBuffer)
	}
	if err := cmp.Or(s.sending.Wait(), err); err != io.EOF {
		return nil, err
	}
	return valuesOf(s.sent), nil
}

// next borrows one buffer, fills it, and sends its chunks in the background. If the source turns slow meanwhile,
// nothing is sent. It returns io.EOF when nothing is left.
func (s *spooler) next(ctx context.Context, awaitBuffer BufferWaiter) error {
	if !s.slow {
		inTime := s.source.await(ctx, time.After(probeTimeout))
		s.slow = !inTime
	}
	if s.slow {
		if err := s.spool(ctx); err != nil {
			return err
		}
	}
	if err := s.source.failure(ctx); err != nil {
		return err
	}
	if s.source.exhausted() && s.scratch.size == 0 {
		return io.EOF
	}
	giveBack, err := awaitBuffer(ctx, s.u.chunkSize)
	if err != nil {
		return err
	}
	pool := s.u.uploader.Buffers.Limit(1, s.u.chunkSize)
	buffer, err := pool.Get(ctx)
	if err != nil {
		giveBack()
		return err
	}
	chunks, err := s.fill(ctx, *buffer)
	if err != nil || len(chunks) == 0 {
		pool.Put(buffer)
		giveBack()
		return err
	}
	s.sending.Go(func() error {
		defer giveBack()
		defer pool.Put(buffer)
		return s.send(ctx, chunks)
	})
	return nil
}

// spool moves bytes from the source to the scratch upload until that has a whole chunk, or the source ends. It then
// decides, by how long it has waited for the source, whether the source is still slow.
func (s *spooler) spool(ctx context.Context) error {
	var waited time.Duration
	for s.scratch.size < s.u.chunkSize && !s.source.exhausted() {
		began := time.Now()
		s.source.await(ctx, nil)
		waited += time.Since(began)
		if err := s.source.failure(ctx); err != nil {
			return err
		}
		if err := s.scratch.add(ctx, s.source.take(s.u.chunkSize-s.scratch.size)); err != nil {
			return err
		}
	}
	s.slow = waited >= fillTimeout
	return nil
}

// unsent is the content of a chunk, and where to note it when it is stored.
type unsent struct {
	data   []byte
	stored *protocol.CommittedChunk
}

// fill fills the buffer, first from the scratch upload and then from the source, and returns the chunks that it cuts
// from it. Bytes that make no chunk yet go to the scratch upload: all of them if the source turns slow.
func (s *spooler) fill(ctx context.Context, buffer []byte) ([]unsent, error) {
	n, err := s.scratch.drain(ctx, buffer)
	if err != nil {
		return nil, err
	}
	timeout := time.After(fillTimeout)
	for n < len(buffer) && !s.source.exhausted() {
		inTime := s.source.await(ctx, timeout)
		if err := s.source.failure(ctx); err != nil {
			return nil, err
		}
		if !inTime {
			s.slow = true
			return nil, s.scratch.add(ctx, buffer[:n])
		}
		piece := s.source.take(int64(len(buffer) - n))
		n += copy(buffer[n:], piece)
	}
	var chunks []unsent
	rest := buffer[:n]
	for end := s.boundary(rest); end > 0; end = s.boundary(rest) {
		if len(s.sent) == dfs.MaxChunksPerFile {
			return nil, s.u.tooManyChunks()
		}
		chunk := unsent{rest[:end], new(protocol.CommittedChunk)}
		chunks = append(chunks, chunk)
		s.sent = append(s.sent, chunk.stored)
		s.offset += int64(end)
		rest = rest[end:]
	}
	if err := s.scratch.add(ctx, rest); err != nil {
		return nil, err
	}
	return chunks, nil
}

// boundary returns the length of the chunk that data begins with, or 0 if that needs more data.
func (s *spooler) boundary(data []byte) int {
	// This cutter reads nothing. It only judges whether the file has room for short chunks.
	cutter := contentCutter{limit: int(s.u.chunkSize), left: s.u.size - s.offset, chunks: int64(len(s.sent))}
	if s.u.reduction.Dedup && !cutter.needsFullChunks() {
		search := newBoundarySearch(s.u.cutSize())
		if end := search.End(data); end > 0 {
			return end
		}
	}
	if len(data) == int(s.u.chunkSize) || s.source.exhausted() {
		return len(data)
	}
	return 0
}

func (s *spooler) send(ctx context.Context, chunks []unsent) error {
	for _, chunk := range chunks {
		next, err := s.u.prepare(ctx, len(chunk.data))
		if err != nil {
			return err
		}
		if *chunk.stored, err = s.u.send(ctx, next, chunk.data); err != nil {
			return err
		}
	}
	return nil
}

// pieceReader reads a source into one small buffer, so that nobody has to wait for it with a large one. A Read cannot
// be interrupted, so it runs in a goroutine, which goes on when await times out.
type pieceReader struct {
	source  io.Reader
	buffer  []byte
	reading chan pieceRead // gets the result of the read that is under way; nil if there is none
	unread  []byte         // the part of the buffer that take has not returned yet
	end     error          // the error with which the source has ended, or nil
}

type pieceRead struct {
	n   int
	err error
}

// await waits until there are bytes to take, or the source has ended. It returns false if the timeout, which may be
// nil, or the end of ctx comes first.
func (p *pieceReader) await(ctx context.Context, timeout <-chan time.Time) bool {
	if len(p.unread) > 0 || p.end != nil {
		return true
	}
	if p.reading == nil {
		done := make(chan pieceRead, 1)
		p.reading = done
		go func() {
			n, err := fillFrom(p.source, p.buffer)
			done <- pieceRead{n, err}
		}()
	}
	select {
	case read := <-p.reading:
		p.reading = nil
		p.unread = p.buffer[:read.n]
		p.end = read.err
		return true
	case <-timeout:
	case <-ctx.Done():
	}
	return false
}

// take consumes and returns up to limit bytes. They are valid until the next await.
func (p *pieceReader) take(limit int64) []byte {
	taken := p.unread[:min(limit, int64(len(p.unread)))]
	p.unread = p.unread[len(taken):]
	return taken
}

func (p *pieceReader) exhausted() bool { return p.end != nil && len(p.unread) == 0 }

func (p *pieceReader) failure(ctx context.Context) error {
	if p.end != nil && p.end != io.EOF {
		return Unreadable(p.end)
	}
	return ctx.Err()
}
