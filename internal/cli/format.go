package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// printJSON prints an object, as the servers would.
func (a *app) printJSON(v any) error {
	text, err := encodeJSON(v, "")
	if err != nil {
		return err
	}
	_, err = a.stdout.Write(text)
	return err
}

// encodeJSON writes a value on lines that begin with prefix, but for the first one.
// What must not reach a terminal as it is, is escaped.
func encodeJSON(v any, prefix string) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetIndent(prefix, "  ")
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return nil, dfs.Errorf(dfs.Internal, "the answer cannot be written as JSON: %w", err)
	}
	return escapeJSON(text.Bytes()), nil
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

// say prints a sentence on one line.
func (a *app) say(format string, args ...any) error {
	_, err := fmt.Fprintln(a.stdout, sentence(fmt.Sprintf(format, args...)))
	return err
}

// table prints rows in columns.
type table struct {
	w   *tabwriter.Writer
	err error
}

func newTable(w io.Writer) *table {
	return &table{w: tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)}
}

func (t *table) row(cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		if texts[i] = oneLine(fmt.Sprint(cell)); texts[i] == "" {
			texts[i] = "-"
		}
	}
	if _, err := fmt.Fprintln(t.w, strings.Join(texts, "\t")); err != nil && t.err == nil {
		t.err = err
	}
}

// Flush prints the rows.
func (t *table) Flush() error {
	if err := t.w.Flush(); err != nil {
		return err
	}
	return t.err
}

// humanSize writes a number of bytes for people: 4.0 MiB.
func humanSize(bytes int64) string {
	if bytes < 0 {
		return "-" + health.Size(-max(bytes, -math.MaxInt64))
	}
	return health.Size(bytes)
}

func humanTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("2006-01-02 15:04:05")
}

// humanAge writes how long ago t was.
func humanAge(t, now time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return max(0, now.Sub(t)).Truncate(100*time.Millisecond).String() + " ago"
}

// printLine prints an object on one line, for what comes as a stream.
func (a *app) printLine(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = a.stdout.Write(append(escapeJSON(text), '\n'))
	return err
}

// show prints one line of a stream: the object with --json, else the text.
func (a *app) show(v any, format string, args ...any) error {
	if a.json {
		return a.printLine(v)
	}
	_, err := fmt.Fprintf(a.stdout, format+"\n", args...)
	return err
}

// quoted puts a name in quotes when it has something that must not reach a terminal.
func quoted(name string) string {
	if oneLine(name) == name {
		return name
	}
	return `"` + oneLine(strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name)) + `"`
}

// colours tells whether the output may have some: only on a terminal, and not with NO_COLOR.
func (a *app) colours() bool {
	return isTerminal(a.stdout) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// painter returns what colours directories and links.
func (a *app) painter() func(kind, text string) string {
	colours := map[string]string{client.TypeDirectory: "1;34", client.TypeSymlink: "36"}
	plain := !a.colours()
	return func(kind, text string) string {
		if plain || colours[kind] == "" {
			return text
		}
		return "\x1b[" + colours[kind] + "m" + text + "\x1b[0m"
	}
}
