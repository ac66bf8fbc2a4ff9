package wal

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

var goldenFlag = flag.Bool("golden", false, "write testdata/level-1/raft.journal if it is missing")

// TestGoldenJournal: a journal as the first release writes it is read for ever, and
// written byte for byte as it was. No later level has changed it.
func TestGoldenJournal(t *testing.T) {
	h := head{id: testID, generation: 3, size: recordsFrom + 1024, limit: 6, written: 8 << 10}
	first, second := entries(7, 9, 2, 40), entries(10, 10, 3, 5)
	image := append(h.encode(), make([]byte, recordsFrom-headLength)...)
	image = h.appendRecord(image, recordsFrom, first)
	image = h.appendRecord(image, int64(len(image)), second)
	image = h.appendRecord(image, int64(len(image)), nil) // a mark
	image = append(image, make([]byte, h.size-int64(len(image)))...)

	path := filepath.Join("testdata", "level-1", "raft.journal")
	if _, err := os.Stat(path); os.IsNotExist(err) && *goldenFlag {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, image, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	known, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(image, known) {
		t.Errorf("it would be written as\n%q\nand is for ever\n%q", image, known)
	}
	got, read, err := scan(known)
	if err != nil || got != h {
		t.Fatalf("its head is read as %+v, %v; want %+v", got, err, h)
	}
	want := append(first, second...)
	if len(read) != len(want) {
		t.Fatalf("%d entries are read; want %d", len(read), len(want))
	}
	for i, e := range read {
		if len(e.Extensions) == 0 {
			e.Extensions = nil
		}
		if e.AppendedAt.Equal(want[i].AppendedAt) {
			e.AppendedAt = want[i].AppendedAt
		}
		if !reflect.DeepEqual(e, want[i]) {
			t.Errorf("entry %d is read as %+v; want %+v", e.Index, e, want[i])
		}
	}
}
