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
	shown := inputName(name)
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
	text, err := r.readUntrimmed(ctx, name, limit)
	return strings.TrimSpace(text), err
}

// ReadJSON is ReadText for a JSON document. It names the line of a syntax error.
func (r *Run) ReadJSON(ctx context.Context, name string, limit int) (string, error) {
	text, err := r.readUntrimmed(ctx, name, limit)
	if err != nil {
		return "", err
	}
	if err := dfs.CheckJSON(text); err != nil {
		return "", dfs.Errorf(dfs.Invalid, "%s is not JSON: %w", inputName(name), err)
	}
	return strings.TrimSpace(text), nil
}

func (r *Run) readUntrimmed(ctx context.Context, name string, limit int) (string, error) {
	raw, err := r.ReadInput(ctx, name, 2*limit)
	if err != nil {
		return "", err
	}
	text, err := dfs.DecodeText(raw)
	if strings.TrimSpace(text) != "" || err != nil {
		return text, err
	}
	return "", arguments.Errorf("%s is empty", inputName(name))
}

func inputName(name string) string {
	if name == "-" {
		return "standard input"
	}
	return name
}
