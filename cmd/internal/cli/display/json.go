package display

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// JSON writes a value on lines that begin with prefix, but for the first one.
// What must not reach a terminal as it is, is escaped.
func JSON(v any, prefix string) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetIndent(prefix, "  ")
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return nil, dfs.Errorf(dfs.Internal, "the result cannot be written as JSON: %w", err)
	}
	return escapeJSON(text.Bytes()), nil
}

// JSONLine is JSON on one line, for what comes as a stream.
func JSONLine(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return append(escapeJSON(text), '\n'), nil
}

// escapeJSON escapes in valid JSON what is not to be shown as it is: that lies only
// in strings.
func escapeJSON(text []byte) []byte {
	if !slices.ContainsFunc(text, func(c byte) bool { return c >= 0x7f }) {
		return text
	}
	escaped := make([]byte, 0, len(text)+len(text)/4)
	for len(text) > 0 {
		r, width := utf8.DecodeRune(text)
		shown := text[:width]
		text = text[width:]
		if r < 0x7f || dfs.Printable(string(r)) == string(r) {
			escaped = append(escaped, shown...)
			continue
		}
		for _, unit := range utf16.Encode([]rune{r}) {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return escaped
}
