package subcommand

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/textfile"
)

// ReadInput returns the content of a local file, or of standard input if name is "-". It fails if there are more
// than limit bytes, or when ctx ends.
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
		return read.data, nil
	}
}

// ReadDecoded is ReadInput followed by textfile.Decode. It accepts twice limit bytes, since the file may be UTF-16.
func (r *Run) ReadDecoded(ctx context.Context, name string, limit int) (string, error) {
	content, err := r.ReadInput(ctx, name, 2*limit)
	if err != nil {
		return "", err
	}
	return textfile.Decode(content)
}

// ReadText is ReadDecoded without the white space around the text. It rejects an empty text.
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

// readUntrimmed is ReadDecoded, but rejects a text that is empty or only white space.
func (r *Run) readUntrimmed(ctx context.Context, name string, limit int) (string, error) {
	text, err := r.ReadDecoded(ctx, name, limit)
	if err == nil && strings.TrimSpace(text) == "" {
		return "", arguments.Errorf("%s is empty", inputName(name))
	}
	return text, err
}

func inputName(name string) string {
	if name == "-" {
		return "standard input"
	}
	return name
}
