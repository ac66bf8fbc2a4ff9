package leak

import (
	"bytes"
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
)

const (
	markerDigits = 24       // of base32, which are 15 whole bytes
	maxFile      = 64 << 20 // bytes that are searched of one file: tests plant sparse terabytes
)

// Any secret, join string or key as it is written down, and any access token. Each begins with a
// literal, which is what makes Go's regular expressions fast.
var (
	anySecret      = regexp.MustCompile(`dfs-(secret|join|key)-1-[a-z2-7]{8}`)
	anyAccessToken = regexp.MustCompile(`\.\d+\.\d+\.[\w-]{22}`)
)

// Watch searches for what looks like a secret, and for those that it was told of in all usual
// spellings. It is safe for concurrent use.
type Watch struct {
	t       testing.TB
	mu      sync.Mutex
	markers [][]byte
	found   []string
}

// NewWatch makes a Watch that fails the test, at its end, for all that was found. Make it
// before the cluster, so that it sees the cluster's last words.
func NewWatch(t testing.TB) *Watch {
	w := &Watch{t: t}
	t.Cleanup(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, found := range w.found {
			t.Error(found)
		}
	})
	return w
}

// Mark tells of secrets, join strings and keys, as they are written down. An empty one, as of
// an open cluster, is passed over.
func (w *Watch) Mark(texts ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for text := range strings.FieldsSeq(strings.Join(texts, " ")) {
		digits := text[strings.LastIndexByte(text, '-')+1:]
		digits = digits[:min(len(digits), markerDigits)]
		raw, err := base32.StdEncoding.DecodeString(strings.ToUpper(digits))
		if err != nil || len(digits) < markerDigits {
			w.found = append(w.found, "the test has marked something that is no secret")
			continue
		}
		for _, marker := range []string{digits, string(raw), hex.EncodeToString(raw), base64.StdEncoding.EncodeToString(raw), strings.Trim(fmt.Sprint(raw), "[]")} {
			w.markers = append(w.markers, []byte(marker))
		}
	}
}

// Search looks through data. Where names it in the test's failure.
func (w *Watch) Search(where string, data []byte) {
	w.mu.Lock()
	markers := w.markers
	w.mu.Unlock()
	if anySecret.Match(data) || hasAccessToken(data) || slices.ContainsFunc(markers, func(marker []byte) bool { return bytes.Contains(data, marker) }) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.found = append(w.found, "a secret is in "+where)
	}
}

func hasAccessToken(data []byte) bool {
	return slices.ContainsFunc(anyAccessToken.FindAllIndex(data, -1), func(at []int) bool {
		return at[0] > 0 && 'a' <= data[at[0]-1] && data[at[0]-1] <= 'z' // its operation
	})
}

// Files looks through the regular files that the patterns match, and through those below the
// directories that they match. What cannot be read is passed over: files come and go.
func (w *Watch) Files(patterns ...string) {
	for _, pattern := range patterns {
		roots, err := filepath.Glob(pattern)
		if err != nil {
			w.t.Error(err)
		}
		for _, root := range roots {
			_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error { // fails only as this does
				if err == nil && entry.Type().IsRegular() {
					w.Search(path, head(path))
				}
				return nil
			})
		}
	}
}

func head(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil
	}
	data := make([]byte, min(info.Size(), maxFile))
	n, _ := io.ReadFull(f, data) // what came before an error is searched
	return data[:n]
}

// Write searches one line of a log, and drops it.
func (w *Watch) Write(line []byte) (int, error) {
	w.Search("this line of a log: "+string(line), line)
	return len(line), nil
}

// Logger returns one whose lines of all levels are searched.
func (w *Watch) Logger() hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Trace, Output: w})
}
