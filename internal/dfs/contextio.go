package dfs

import (
	"context"
	"io"
)

// ContextReader returns a reader that fails once ctx has ended. It does not interrupt a Read of r.
func ContextReader(ctx context.Context, r io.Reader) io.Reader { return contextTransfer{ctx, r.Read} }

// ContextWriter is ContextReader for writing.
func ContextWriter(ctx context.Context, w io.Writer) io.Writer { return contextTransfer{ctx, w.Write} }

// contextTransfer checks ctx before each call of transfer, which is the Read or the Write of the wrapped value.
type contextTransfer struct {
	ctx      context.Context
	transfer func([]byte) (int, error)
}

func (g contextTransfer) Read(p []byte) (int, error)  { return g.call(p) }
func (g contextTransfer) Write(p []byte) (int, error) { return g.call(p) }

func (g contextTransfer) call(p []byte) (int, error) {
	if err := g.ctx.Err(); err != nil {
		return 0, err
	}
	return g.transfer(p)
}
