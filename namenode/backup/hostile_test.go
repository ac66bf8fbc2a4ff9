package backup_test

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// endless is zeros without end, of which it counts those that were read.
type endless struct{ read int64 }

// Read implements io.Reader.
func (e *endless) Read(p []byte) (int, error) {
	clear(p)
	e.read += int64(len(p))
	return len(p), nil
}

// TestEndlessBackup: what goes on for ever behind a backup, or in the place of one,
// is not read for ever.
func TestEndlessBackup(t *testing.T) {
	data, _ := written(t, stateWith(t, 3))
	for what, before := range map[string][]byte{"a backup": data, "half of one": data[:len(data)/2], "nothing": nil} {
		for name, read := range readers() {
			behind := new(endless)
			err := read(io.MultiReader(bytes.NewReader(before), behind))
			if dfs.CodeOf(err) != dfs.Corrupt || behind.read > 4<<20 {
				t.Errorf("%s behind %s: %d bytes were read: %v", name, what, behind.read, err)
			}
		}
	}
}

// TestEntriesWithHoles: an entry of another kind may say to be long, while next
// to nothing of it is there.
func TestEntriesWithHoles(t *testing.T) {
	const block, typeAt, sumAt = 512, 156, 148
	for _, kind := range []byte{'S', '7', '2', 'x'} {
		data, _ := written(t, stateWith(t, 1))
		at := bytes.Index(data, []byte("files.json\x00"))
		if at < 0 || at%block != 0 {
			t.Fatalf("files.json is at %d", at)
		}
		head := data[at : at+block]
		head[typeAt] = kind
		copy(head[sumAt:], "        ")
		sum := 0
		for _, b := range head {
			sum += int(b)
		}
		copy(head[sumAt:], fmt.Sprintf("%06o\x00 ", sum))
		for name, read := range readers() {
			if err := read(bytes.NewReader(data)); dfs.CodeOf(err) != dfs.Corrupt || kind == '7' && !strings.Contains(err.Error(), "is a sparse file") {
				t.Errorf("%s with kind %q: %v", name, kind, err)
			}
		}
	}
}
