package upload

import (
	"context"
	"errors"
	"io"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Cut stores what r gives as chunks, several at once, and returns them in order.
func (u *Upload) Cut(ctx context.Context, r io.Reader) ([]protocol.CommittedChunk, error) {
	var sent []*protocol.CommittedChunk
	buffers := u.by.Buffers.Limit(u.buffers, u.buffer).Hoard(u.buffers).BorrowFrom(u.lender)
	defer buffers.Release()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(u.by.Parallelism)
	read := func(ctx context.Context, buffer *[]byte, next *allocated) (n int, err error) {
		length := u.streamLength(len(sent), *buffer)
		if length == 0 {
			return u.readChunk(ctx, r, buffer)
		}
		if *next, err = u.admit(ctx, length); err != nil {
			return 0, err
		}
		return u.readStreaming(ctx, r, *buffer, length, next)
	}
	if u.reduction.Dedup {
		cutter := &contentCutter{source: r, limit: int(u.chunkSize), cutSize: u.cutSize(), left: u.size}
		read = func(ctx context.Context, buffer *[]byte, _ *allocated) (int, error) { return cutter.read(ctx, buffer) }
	}
	var err error
	for err == nil {
		sent, err = u.cutOne(ctx, read, buffers, group, sent)
	}
	if failed := group.Wait(); failed != nil {
		return nil, failed // the first failure; err is only what followed from it
	}
	if err != io.EOF {
		return nil, err
	}
	return valuesOf(sent), nil
}

func valuesOf(sent []*protocol.CommittedChunk) []protocol.CommittedChunk {
	chunks := make([]protocol.CommittedChunk, len(sent))
	for i := range sent {
		chunks[i] = *sent[i]
	}
	return chunks
}

func (u *Upload) tooManyChunks() error {
	return dfs.Errorf(dfs.TooLarge, "the file has more than %d chunks of %d bytes: choose a larger chunk size", dfs.MaxChunksPerFile, u.chunkSize)
}

// chunkReader fills a buffer with a chunk. It may already allocate next for it, and begin its stream.
type chunkReader func(ctx context.Context, buffer *[]byte, next *allocated) (int, error)

// cutOne reads the next chunk and has it sent. It returns io.EOF when there is
// no more.
func (u *Upload) cutOne(ctx context.Context, read chunkReader, buffers *datanodes.Buffers, group *errgroup.Group, sent []*protocol.CommittedChunk) ([]*protocol.CommittedChunk, error) {
	buffer, err := buffers.Get(ctx)
	if err != nil {
		return sent, err
	}
	var next allocated
	n, readErr := read(ctx, buffer, &next)
	// Close the stream on every early return. The goroutine below takes it over.
	unsent := next.stream
	defer func() { unsent.Close() }()
	if ctx.Err() != nil {
		return sent, ctx.Err() // the buffer is lost: a Read may still be using it
	}
	if readErr != nil && readErr != io.EOF {
		return sent, Unreadable(readErr)
	}
	if n == 0 {
		buffers.Put(buffer)
		return sent, io.EOF
	}
	if len(sent) == dfs.MaxChunksPerFile {
		return sent, u.tooManyChunks()
	}
	position := len(sent)
	if safe := u.journal.safe(position, (*buffer)[:n]); safe != nil {
		buffers.Put(buffer)
		if u.resumed += int64(n); u.progress != nil {
			u.progress(int64(n))
		}
		return append(sent, safe), readErr
	}
	if next.ID == 0 {
		if next, err = u.prepare(ctx, n); err != nil {
			return sent, err
		}
	}
	chunk := new(protocol.CommittedChunk)
	unsent = nil
	group.Go(func() (err error) {
		defer buffers.Put(buffer)
		defer next.stream.Close()
		if *chunk, err = u.send(ctx, next, (*buffer)[:n]); err == nil {
			u.journal.record(position, chunk, (*buffer)[:n])
		}
		return err
	})
	return append(sent, chunk), readErr
}

// Unreadable wraps an error of the upload's source in a dfs.Error, unless it has a code already.
func Unreadable(err error) error {
	if coded := (*dfs.Error)(nil); errors.As(err, &coded) {
		return err // the source says itself what is wrong
	}
	return dfs.Errorf(dfs.Internal, "the source cannot be read: %w", err)
}

// readChunk fills the buffer with a chunk, and lets it grow first when more
// comes than was announced.
func (u *Upload) readChunk(ctx context.Context, r io.Reader, buffer *[]byte) (int, error) {
	n, err := readFull(ctx, r, *buffer)
	if err != nil || int64(n) == u.chunkSize {
		return n, err
	}
	whole := make([]byte, u.chunkSize)
	copy(whole, *buffer)
	*buffer = whole
	more, err := readFull(ctx, r, whole[n:])
	return n + more, err
}

// readFull fills the buffer, or ends with the error of r. Unlike io.ReadFull it keeps the end of
// the data apart from an io.ErrUnexpectedEOF of r itself, as of a body that was cut off. It
// returns when ctx ends, and leaves a Read that blocks (a terminal, a pipe) to
// end by itself: there is no way to interrupt one.
func readFull(ctx context.Context, r io.Reader, buffer []byte) (int, error) {
	return waiting.Interruptibly(ctx, r, func() (int, error) { return fillFrom(r, buffer) })
}

// fillFrom is readFull without a context.
func fillFrom(r io.Reader, buffer []byte) (n int, err error) {
	for more := 0; n < len(buffer) && err == nil; n += more {
		more, err = r.Read(buffer[n:])
	}
	return n, err
}
