package leader

import (
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestTheIndexIsBoundedAndGivesItsMemoryBack(t *testing.T) {
	ix := newDedupIndex(fsm.New(nil), 3) // no directory of this state has dedup on
	s := ix.current(1, nil)
	ix.build(t.Context(), <-ix.builds)
	for i := range byte(5) {
		ix.add(s, []keyedEntry{{keyOf(dfs.SHA256{i}), DedupEntry{Position: int64(i)}}})
	}
	if entries, full := ix.Size(); entries != 3 || !full {
		t.Fatalf("%d entries, full: %t", entries, full)
	}
	for i := range byte(5) {
		entry, found := ix.Find(t.Context(), 1, dfs.SHA256{i}, func(DedupEntry) error { return nil })
		if found != (i < 3) || found && entry.Position != int64(i) {
			t.Errorf("digest %d: %v, %t", i, entry, found)
		}
	}
	if _, found := ix.Find(t.Context(), 1, dfs.SHA256{1}, func(DedupEntry) error { return dfs.Errorf(dfs.Conflict, "no") }); found {
		t.Error("an entry that is refused is found")
	}
	ix.dropUnused()
	if entries, full := ix.Size(); entries != 0 || full {
		t.Errorf("with dedup off: %d entries, full: %t", entries, full)
	}
}
