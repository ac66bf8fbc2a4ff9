package fsm

import (
	"maps"
	"testing"
)

// A file under a plain name displaces the alias that has its key. That object is not what the sync
// has deleted, so no later sync may purge it.
func TestOnlyWhatASyncReplacesIsExpendable(t *testing.T) {
	r := objectRig(t)
	r.raiseTo(MaxLevel)
	r.mkdir("/b/report")
	r.must(r.putKey("/b", "report", "x")) // an alias, since the directory has the name
	r.must(r.putKey("/b", "staged", "y"))
	r.must(&TrashExpendable{Path: r.path("/b/report"), Replacement: r.path("/b/staged")})

	got := make(map[string]bool)
	r.m.Freeze().TrashAfter("", func(item *Trashed) bool {
		got[item.Path.String()] = item.Expendable
		return true
	})
	want := map[string]bool{"/b/report": true, "/b/~s3~report": false}
	if !maps.Equal(got, want) {
		t.Errorf("expendable in the trash: %v, want %v", got, want)
	}
}
