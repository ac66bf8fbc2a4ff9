package client

import (
	"context"
	"errors"
	"io"

	"github.com/dfs-go/dfs-go/client/internal/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// DownloadOptions say how a file is read. The zero value is fine.
type DownloadOptions struct {
	// Start is told the size of the file before the first byte is written.
	Start func(size int64)
	// Progress is told of each bytes that were written.
	Progress func(bytes int64)

	// The rest is for DownloadFile.
	Preserve    bool              // give the local file the time and, if any are stored, the permissions
	KeepPartial bool              // leave what has arrived when the download is interrupted
	Resumed     func(bytes int64) // is told, in place of Progress, of what an earlier download had left
}

// Download writes the content of the file path to w. Chunks are fetched ahead,
// several at once, and written in order; nothing is written that was not
// verified. Memory is bounded by the chunk size times the parallelism; from the
// fifth download at once on, they share four times that, down to two chunks each.
//
// The content is that of the moment when Download began, also when the file is
// replaced meanwhile. When ctx ends, Download returns without waiting for a
// Write to w that blocks. Errors: ErrNotFound when the file, or what a replaced
// file consisted of, is gone; ErrCorrupt or ErrUnavailable when no replica of a
// chunk could be read for Config.Patience.
func (c *Client) Download(ctx context.Context, name string, w io.Writer, options DownloadOptions) (Layout, error) {
	v, err := c.open(ctx, name)
	if err != nil {
		return Layout{}, outcome(err)
	}
	defer v.close()
	if options.Start != nil {
		options.Start(v.file.Size)
	}
	return layoutOf(v.file), outcome(v.writeTo(ctx, w, 0, v.file.Size, options.Progress))
}

// writeTo writes the bytes of the file from one offset to another. Progress, when
// set, is told of each bytes that were written.
func (v *version) writeTo(ctx context.Context, w io.Writer, from, to int64, progress func(int64)) error {
	return v.drain(ctx, v.stream(ctx, from, to), w, progress)
}

// drain writes all that a stream gives, and closes it.
func (v *version) drain(ctx context.Context, s *stream, w io.Writer, progress func(int64)) error {
	defer s.close()
	for {
		f, err := s.next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = writeOut(s.ctx, w, f.data)
		}
		if err == s.ctx.Err() && err != nil { // the buffer is lost: a Write may still be using it
			err = s.failure()
		}
		if err != nil {
			return v.interrupted(ctx, err)
		}
		if progress != nil {
			progress(int64(len(f.data)))
		}
		s.done(f)
	}
}

// interrupted is err, unless that is only what came of the end of ctx.
func (v *version) interrupted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return waiting.Interrupted(ctx, "the download of "+v.path.String()+" was interrupted")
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
	return unwritable(err)
}

// unwritable is the error of an output, nil for nil.
func unwritable(err error) error {
	if coded := (*dfs.Error)(nil); errors.As(err, &coded) {
		return err // the output says itself what is wrong
	}
	if err != nil {
		return dfs.Errorf(dfs.Internal, "the output cannot be written: %w", err)
	}
	return nil
}
