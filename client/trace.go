package client

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// WithTrace returns a new trace ID, 16 hexadecimal digits, and a context whose calls all carry
// it. NameNodes and DataNodes log it with each call that fails, and at the level debug with
// every call, so one search through their logs follows all that was done with the context.
func WithTrace(ctx context.Context) (context.Context, string) { return dfs.WithTrace(ctx) }
