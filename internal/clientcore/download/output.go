package download

import (
	"context"
	"errors"
	"io"

	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Write writes the bytes of the file from one offset to another. Progress, when
// set, is called with the length of each write.
func (v *Version) Write(ctx context.Context, w io.Writer, from, to int64, progress func(int64)) error {
	return v.drain(ctx, v.Stream(ctx, from, to), w, progress)
}

// WriteWithin writes the bytes of the file from one offset to another, and holds at most maxPieces pieces in memory.
// Unlike Write, it first takes what it can from the page cache of the DataNode in this process.
func (v *Version) WriteWithin(ctx context.Context, w io.Writer, from, to int64, maxPieces int) error {
	written, err := v.writeDirect(ctx, w, from, to)
	if err != nil {
		return err
	}
	if written > 0 && from+written == to {
		return nil
	}
	rest := v.streamWithin(ctx, from+written, to, maxPieces)
	return v.drain(ctx, rest, w, nil)
}

// drain writes all that a stream gives, and closes it. The callback progress may be nil.
func (v *Version) drain(ctx context.Context, s *Stream, w io.Writer, progress func(int64)) error {
	defer s.Close()
	for {
		f, err := s.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = writeOut(s.ctx, w, f.Data)
		}
		if err != nil { // f is not given back, because an abandoned w.Write may still be using its buffer
			if err == s.ctx.Err() { // a failed fetch cancels s.ctx: report that failure, and not the cancellation
				err = s.failure()
			}
			return v.Interrupted(ctx, err)
		}
		if progress != nil {
			progress(int64(len(f.Data)))
		}
		s.Done(f)
	}
}

// Interrupted returns an error that says the download was interrupted if ctx has ended, and otherwise err.
func (v *Version) Interrupted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return waiting.Interrupted(ctx, "the download of "+v.Path.String()+" was interrupted")
	}
	return err
}

// writeOut writes all of data to w. If ctx ends first, it returns ctx.Err() and may leave w.Write running.
func writeOut(ctx context.Context, w io.Writer, data []byte) error {
	n, err := waiting.Interruptibly(ctx, w, func() (int, error) { return w.Write(data) })
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err == nil && n < len(data) {
		err = io.ErrShortWrite
	}
	return Unwritable(err)
}

// Unwritable wraps an error of the download's output in a dfs.Error, unless it has a code already. It returns nil
// for nil.
func Unwritable(err error) error {
	if _, hasCode := errors.AsType[*dfs.Error](err); hasCode {
		return err // the output says itself what is wrong
	}
	if err != nil {
		return dfs.Errorf(dfs.Internal, "the output cannot be written: %w", err)
	}
	return nil
}
