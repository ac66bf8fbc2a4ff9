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

// WriteWithin is Write that holds so many pieces at most.
func (v *Version) WriteWithin(ctx context.Context, w io.Writer, from, to int64, most int) error {
	written, err := v.writeDirect(ctx, w, from, to)
	if err != nil || written > 0 && from+written == to {
		return err
	}
	return v.drain(ctx, v.streamWithin(ctx, from+written, to, most), w, nil)
}

// drain writes all that a stream gives, and closes it.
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
		if err == s.ctx.Err() && err != nil { // the buffer is lost: a Write may still be using it
			err = s.failure()
		}
		if err != nil {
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
	if coded := (*dfs.Error)(nil); errors.As(err, &coded) {
		return err // the output says itself what is wrong
	}
	if err != nil {
		return dfs.Errorf(dfs.Internal, "the output cannot be written: %w", err)
	}
	return nil
}
