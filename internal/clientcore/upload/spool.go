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

// An upload with Options.AwaitBuffer owns only a piece of memory. It borrows the buffer of each chunk,
// and never holds one while it waits long for its source. The source is in one of two states:
//
//   - Fast, as at first: it is read into the borrowed buffer. It becomes slow when the first piece of a
//     chunk takes probeTimeout, or the rest fillTimeout. What the buffer has then goes to the scratch upload.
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
	source  pieces
	scratch scratch // has the bytes that come before those of the source
	slow    bool
	sending *errgroup.Group
	sent    []*protocol.CommittedChunk
	offset  int64 // of the next chunk
}

// cutSpooled is Cut for an upload that borrows all its buffers.
func (u *Upload) cutSpooled(ctx context.Context, r io.Reader, options Options) ([]protocol.CommittedChunk, error) {
	s := &spooler{u: u, source: pieces{source: r, buffer: make([]byte, pieceSize)}, scratch: scratch{of: u, options: options}}
	defer s.scratch.drop(ctx)
	s.sending, ctx = errgroup.WithContext(ctx)
	s.sending.SetLimit(max(1, u.buffers-1))
	var err error
	for err == nil {
		err = s.next(ctx, options.AwaitBuffer)
	}
	if err := cmp.Or(s.sending.Wait(), err); err != io.EOF {
		return nil, err
	}
	return valuesOf(s.sent), nil
}

// next fills one buffer and has it sent, or finds the source slow. It returns io.EOF when nothing is left.
func (s *spooler) next(ctx context.Context, await BufferWaiter) error {
	if !s.slow {
		s.slow = !s.source.await(ctx, time.After(probeTimeout))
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
	giveBack, err := await(ctx, s.u.chunkSize)
	if err != nil {
		return err
	}
	pool := s.u.by.Buffers.Limit(1, s.u.chunkSize)
	buffer, err := pool.Get(ctx)
	if err != nil {
		giveBack()
		return err
	}
	chunks, err := s.fill(ctx, *buffer)
	send := func() error {
		defer giveBack()
		defer pool.Put(buffer)
		return s.send(ctx, chunks)
	}
	if err != nil || len(chunks) == 0 {
		return cmp.Or(err, send()) // which only gives the buffer back
	}
	s.sending.Go(send)
	return nil
}

// spool moves the source to the scratch upload until that has a whole chunk.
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

// fill returns the chunks that it has read into the buffer. What makes no chunk yet goes to the scratch upload.
func (s *spooler) fill(ctx context.Context, buffer []byte) ([]unsent, error) {
	n, err := s.scratch.drain(ctx, buffer)
	if err != nil {
		return nil, err
	}
	late := time.After(fillTimeout)
	for n < len(buffer) && !s.source.exhausted() {
		inTime := s.source.await(ctx, late)
		if err := s.source.failure(ctx); err != nil {
			return nil, err
		}
		if !inTime {
			s.slow = true
			return nil, s.scratch.add(ctx, buffer[:n])
		}
		n += copy(buffer[n:], s.source.take(int64(len(buffer)-n)))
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
	progress := contentCutter{limit: int(s.u.chunkSize), left: s.u.size - s.offset, chunks: int64(len(s.sent))}
	if s.u.reduction.Dedup && !progress.crowded() {
		search := newBoundarySearch(s.u.cutSize())
		if end := search.End(data); end > 0 {
			return end
		}
	}
	if len(data) == progress.limit || s.source.exhausted() {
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

// pieces reads a source into one small buffer, so that nobody has to wait for it with a large one.
type pieces struct {
	source  io.Reader
	buffer  []byte
	reading chan pieceRead // nil unless a read is under way, which ends by itself like that of readFull
	unread  []byte         // of the buffer
	end     error          // of the source
}

type pieceRead struct {
	n   int
	err error
}

// await tells whether there are bytes to take, or the source has ended, before late or the end of ctx.
func (p *pieces) await(ctx context.Context, late <-chan time.Time) bool {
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
	case <-late:
	case <-ctx.Done():
	}
	return false
}

// take returns at most so many bytes. They are good until the next await.
func (p *pieces) take(most int64) []byte {
	taken := p.unread[:min(most, int64(len(p.unread)))]
	p.unread = p.unread[len(taken):]
	return taken
}

func (p *pieces) exhausted() bool { return p.end != nil && len(p.unread) == 0 }

func (p *pieces) failure(ctx context.Context) error {
	if p.end != nil && p.end != io.EOF {
		return Unreadable(p.end)
	}
	return ctx.Err()
}
