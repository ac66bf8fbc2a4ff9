package client

import (
	"context"
	"io"
	"io/fs"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Writer is a file that is being written. Nothing of it can be seen before Close has returned nil, and then all of
// it can. Only Abort may be called concurrently with other methods.
type Writer struct {
	pipe   *io.PipeWriter
	cancel context.CancelFunc
	ended  chan struct{} // closed when the upload is over, and result and err are set
	result UploadResult
	err    error

	closing sync.Once // only the first call of Close or Abort takes effect
}

// Create begins to write a file. What is written goes to the DataNodes while more comes; memory is bounded as in
// Upload. The caller must call Close, which makes the file appear, or Abort, or end ctx, which both leave nothing
// behind. If the file cannot be created, say because it exists, Write or Close returns the error.
//
//	w, err := c.Create(ctx, "/logs/today", client.UploadOptions{})
//	...
//	defer w.Abort() // does nothing after Close
//	...
//	err = w.Close()
func (c *Client) Create(ctx context.Context, name string, options UploadOptions) (*Writer, error) {
	path, err := dfs.ParsePath(name)
	if err != nil {
		return nil, resultOf(err)
	}
	source, pipe := io.Pipe()
	w := &Writer{pipe: pipe, ended: make(chan struct{})}
	ctx, w.cancel = context.WithCancel(ctx)
	go func() {
		defer close(w.ended)
		defer w.cancel()
		w.result, w.err = c.upload(ctx, path, source, options, nil)
		w.err = resultOf(w.err)
		if w.err != nil {
			_ = source.CloseWithError(w.err) // never fails
		}
	}()
	return w, nil
}

// Write implements io.Writer. After an error the file cannot be stored any more.
func (w *Writer) Write(p []byte) (int, error) { return w.pipe.Write(p) }

// Close makes the file appear, and returns when it is safe. When it fails nothing
// is stored, with the exception of ErrUnknownOutcome.
func (w *Writer) Close() error {
	// This error is returned unless the call is the first of Close or Abort.
	err := resultOf(dfs.Errorf(dfs.Invalid, "the file is closed already: %w", fs.ErrClosed))
	w.closing.Do(func() {
		_ = w.pipe.Close() // never fails
		<-w.ended
		err = w.err
	})
	return err
}

// Abort gives the file up. It does nothing after Close.
func (w *Writer) Abort() {
	w.closing.Do(func() {
		w.cancel()
		<-w.ended
	})
}

// Result says what became of the file. It is to be called after Close.
func (w *Writer) Result() UploadResult {
	<-w.ended
	return w.result
}
