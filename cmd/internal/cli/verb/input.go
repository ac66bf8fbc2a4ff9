package verb

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ReadInput returns a local file, or for "-" standard input, of at most limit bytes and without a BOM.
func (r *Run) ReadInput(ctx context.Context, name string, limit int) ([]byte, error) {
	type result struct {
		data []byte
		err  error
	}
	done := make(chan result, 1)
	go func() { // ends with the process, if nobody types
		input := r.Stdin
		if name != "-" {
			file, err := os.Open(name)
			if err != nil {
				done <- result{nil, err}
				return
			}
			defer file.Close()
			input = file
		}
		data, err := io.ReadAll(io.LimitReader(input, int64(limit)+1))
		done <- result{data, err}
	}()
	shown := name
	if name == "-" {
		shown = "standard input"
	}
	select {
	case <-ctx.Done():
		return nil, fmt.Errorf("%s was not read to its end: %w", shown, ctx.Err())
	case read := <-done:
		if read.err != nil {
			return nil, dfs.Errorf(dfs.Invalid, "%s cannot be read: %s", shown, display.SystemReason(read.err))
		}
		if len(read.data) > limit {
			return nil, dfs.Errorf(dfs.TooLarge, "%s has more than %d bytes", shown, limit)
		}
		return bytes.TrimPrefix(read.data, []byte("\ufeff")), nil
	}
}

// ReadText reads a file, or standard input for "-", in any encoding that editors save, without the
// white space around its text. UTF-16 takes twice the limit.
func (r *Run) ReadText(ctx context.Context, name string, limit int) (string, error) {
	raw, err := r.ReadInput(ctx, name, 2*limit)
	if err != nil {
		return "", err
	}
	text, err := dfs.DecodeText(raw)
	if text = strings.TrimSpace(text); text != "" || err != nil {
		return text, err
	}
	if name == "-" {
		name = "standard input"
	}
	return "", arguments.Errorf("%s is empty", name)
}
