package wal

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// TestPeekChangesNothing: what lies in the journal alone is seen, and stays there.
func TestPeekChangesNothing(t *testing.T) {
	path, id := filepath.Join(t.TempDir(), "raft.journal"), ID{1}
	if err := Create(path, id); err != nil {
		t.Fatal(err)
	}
	base := raft.NewInmemStore()
	s := defaults()
	s.interval = 1 << 40 // nothing is carried
	l, err := open(path, id, base, unguarded, s)
	if err != nil {
		t.Fatal(err)
	}
	for index := range uint64(3) {
		if err := l.StoreLogs([]*raft.Log{{Index: index + 1, Term: 1, Data: []byte{byte(index)}}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Stop(); err != nil {
		t.Fatal(err)
	}
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		entries, err := Peek(path, id, base)
		if err != nil || len(entries) != 3 || entries[2].Index != 3 || !bytes.Equal(entries[1].Data, []byte{1}) {
			t.Fatalf("%d entries, %v", len(entries), err)
		}
	}
	if _, err := Peek(path, ID{2}, base); dfs.CodeOf(err) != dfs.Corrupt {
		t.Fatalf("of another log: %v", err)
	}
	if last, err := base.LastIndex(); err != nil || last != 0 {
		t.Fatalf("the store behind has entries up to %d, %v", last, err)
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, before) {
		t.Fatalf("the journal was changed, or %v", err)
	}
}
