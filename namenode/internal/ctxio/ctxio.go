package ctxio

import (
	"context"
	"io"
)

// Reader returns a reader that fails once ctx has ended. It does not interrupt a Read of r.
func Reader(ctx context.Context, r io.Reader) io.Reader { return guarded{ctx, r.Read} }

// Writer is Reader for writing.
func Writer(ctx context.Context, w io.Writer) io.Writer { return guarded{ctx, w.Write} }

type guarded struct {
	ctx      context.Context
	transfer func([]byte) (int, error)
}

func (g guarded) Write(p []byte) (int, error) { return g.Read(p) }

func (g guarded) Read(p []byte) (int, error) {
	if err := g.ctx.Err(); err != nil {
		return 0, err
	}
	return g.transfer(p)
}
