package display

import (
	"bytes"
	"encoding/json"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// JSON encodes a value as indented JSON. Each line but the first begins with prefix. Characters that must not
// reach a terminal are escaped.
func JSON(v any, prefix string) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetIndent(prefix, "  ")
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return nil, dfs.Errorf(dfs.Internal, "the result cannot be written as JSON: %w", err)
	}
	return dfs.PrintableJSON(text.Bytes()), nil
}

// JSONLine encodes a value as a single line of JSON, with its newline, for a stream of objects.
func JSONLine(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return append(dfs.PrintableJSON(text), '\n'), nil
}
