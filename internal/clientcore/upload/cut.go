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

// Cut reads r to its end, stores the bytes as chunks, several at once, and returns the chunks in order.
func (u *Upload) Cut(ctx context.Context, r io.Reader) ([]protocol.CommittedChunk, error) {
	var sent []*protocol.CommittedChunk // each is filled in by the goroutine that sends it
	buffers := u.uploader.Buffers.Limit(u.maxBuffers, u.bufferSize).Hoard(u.maxBuffers).BorrowFrom(u.lender)
	defer buffers.Release()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(u.uploader.Parallelism)
	read := func(ctx context.Context, buffer *[]byte, next *allocated) (n int, err error) {
		length := u.streamLength(len(sent), *buffer)
		if length == 0 { // this chunk is read whole before it is sent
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

// chunkReader fills a buffer with the bytes of one chunk, and returns their count. If it sends the bytes while it
// reads them, it sets *next to the chunk that it has allocated for them. Otherwise it leaves *next zero.
type chunkReader func(ctx context.Context, buffer *[]byte, next *allocated) (int, error)

// cutOne reads the next chunk, starts a goroutine in group that sends it, and returns sent with the chunk appended.
// The error is io.EOF once the source has ended.
func (u *Upload) cutOne(
	ctx context.Context, read chunkReader, buffers *datanodes.Buffers, group *errgroup.Group,
	sent []*protocol.CommittedChunk,
) ([]*protocol.CommittedChunk, error) {
	buffer, err := buffers.Get(ctx)
	if err != nil {
		return sent, err
	}
	var next allocated
	n, readErr := read(ctx, buffer, &next)
	// Close the stream, which may be nil, on every early return. Otherwise the goroutine below takes it over.
	streamToClose := next.stream
	defer func() { streamToClose.Close() }()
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
	if stored := u.journal.lookup(position, (*buffer)[:n]); stored != nil {
		buffers.Put(buffer)
		u.resumed += int64(n)
		if u.progress != nil {
			u.progress(int64(n))
		}
		return append(sent, stored), readErr
	}
	if next.ID == 0 { // read has allocated no chunk
		if next, err = u.prepare(ctx, n); err != nil {
			return sent, err
		}
	}
	chunk := new(protocol.CommittedChunk)
	streamToClose = nil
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
	if _, coded := errors.AsType[*dfs.Error](err); coded {
		return err // the source says itself what is wrong
	}
	return dfs.Errorf(dfs.Internal, "the source cannot be read: %w", err)
}

// readChunk reads one chunk into the buffer. A buffer that was sized for a short file is replaced by one of the full
// chunk size if the source turns out longer than announced.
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
	for n < len(buffer) && err == nil {
		var more int
		more, err = r.Read(buffer[n:])
		n += more
	}
	return n, err
}
