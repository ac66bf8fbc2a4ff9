package client

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestStepsOfARestoreAreGroupedWithinTheirRank(t *testing.T) {
	var steps []RestoreStep
	add := func(count int, step RestoreStep) {
		for range count {
			steps = append(steps, step)
			steps[len(steps)-1].Path += fmt.Sprint(len(steps))
		}
	}
	copied := RestoreStep{Path: "/d/f", source: "/s/f", Copy: true}
	add(40, RestoreStep{Path: "/d/f", source: "/s/f", Trash: true, Copy: true})
	add(3, copied)
	add(2, RestoreStep{Path: "/d/attributes"})
	add(2, copied)
	add(2, RestoreStep{Path: "/d/" + dfs.AliasPrefix, source: "/s/alias", Copy: true})
	add(4, copied)
	add(5, RestoreStep{Path: "/d/f", source: "/s/f", Trash: true})
	groups := groupSteps(steps)
	var sizes []int
	for _, group := range groups {
		sizes = append(sizes, len(group))
	}
	if want := []int{1, 32, 7, 3, 1, 1, 2, 1, 1, 4, 5}; !slices.Equal(sizes, want) || !slices.Equal(slices.Concat(groups...), steps) {
		t.Errorf("the groups have %v steps, want %v in their order", sizes, want)
	}
}
