package ordered_test

import (
	"cmp"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
)

func TestCopiesOfAMapGoTheirOwnWays(t *testing.T) {
	original := ordered.NewMap[int, string]()
	original.Set(2, "two")
	original.Set(1, "one")
	copied := original.Copy()
	original.Delete(1)
	copied.Set(3, "three")
	if got := original.Values(); !slices.Equal(got, []string{"two"}) {
		t.Errorf("the original has %q", got)
	}
	if got := copied.Values(); !slices.Equal(got, []string{"one", "two", "three"}) {
		t.Errorf("the copy has %q", got)
	}
}

func TestCursorOfACopy(t *testing.T) {
	original := ordered.NewSet(cmp.Less[int])
	for i := range 500 { // several nodes of the tree
		original.Load(2 * i)
	}
	copied := original.Copy()
	original.Delete(998)
	for from, count := range map[int]int{-1: 500, 0: 500, 501: 249, 998: 1, 999: 0} {
		var got []int
		next := copied.Cursor(from)
		for item, found := next(); found; item, found = next() {
			got = append(got, item)
		}
		if _, again := next(); again || len(got) != count || !slices.IsSorted(got) || count > 0 && got[count-1] != 998 {
			t.Errorf("from %d: %v", from, got)
		}
	}
}
