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

// ReadInput returns the bytes of a local file, or for "-" of standard input, if they are at most limit.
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

// ReadDecoded is ReadInput with textfile.Decode. It reads twice the limit, which UTF-16 takes.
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

func (r *Run) readUntrimmed(ctx context.Context, name string, limit int) (string, error) {
	text, err := r.ReadDecoded(ctx, name, limit)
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
