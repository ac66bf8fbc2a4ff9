package waiting

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Interruptibly runs move, which reads or writes stream, and returns early when ctx ends. A move that blocks (a
// terminal, a pipe) is then left to end by itself. That takes a goroutine, so move is called directly when ctx
// cannot end or the stream cannot block.
func Interruptibly(ctx context.Context, stream any, move func() (int, error)) (int, error) {
	switch s := stream.(type) {
	case *bytes.Reader, *bytes.Buffer, *strings.Reader, *strings.Builder, interface{ prompt() }:
		return move()
	case interface{ IsPartialFile() bool }:
		// The local file of a download: a write that is left behind would keep it locked against the next try.
		if s.IsPartialFile() {
			return move()
		}
	}
	if ctx.Done() == nil {
		return move()
	}
	type result struct {
		n   int
		err error
	}
	done := make(chan result, 1)
	go func() {
		n, err := move()
		done <- result{n, err}
	}()
	select {
	case got := <-done:
		return got.n, got.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// Prompt marks a stream that embeds it as one that Interruptibly calls directly. It is for a stream whose calls
// return by themselves when their context ends, and must not go on in an abandoned goroutine.
type Prompt struct{}

func (Prompt) prompt() {}

// Interrupted is the error of a transfer whose context ended.
func Interrupted(ctx context.Context, message string) error {
	return &dfs.Error{Code: dfs.Unavailable, Message: message, Cause: ctx.Err()}
}

// Passes tells whether an error is transient, so that the same transfer may succeed later.
func Passes(err error) bool {
	return slices.Contains([]dfs.Code{dfs.Unavailable, dfs.Timeout, dfs.UnknownOutcome}, dfs.CodeOf(err))
}
