package capacity

import (
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestHolds(t *testing.T) {
	code := dfs.Redundancy{Data: 2, Parity: 1}
	for _, test := range []struct {
		racks   Racks
		perRack int
		want    int64
	}{
		{Racks{"": {100, 100}}, 9, 0},
		{Racks{"": {100, 100, 10}}, 9, 20},
		{Racks{"": {900, 100, 50, 50}}, 9, 200},
		{Racks{"a": {100, 100}, "b": {100, 100}}, 1, 0},
		{Racks{"a": {100, 100}, "b": {100, 100}, "c": {30, 20}}, 1, 100},
	} {
		if got := test.racks.Holds(code, test.perRack); got != test.want {
			t.Errorf("%+v: %d", test, got)
		}
	}
}

func TestSpansRacks(t *testing.T) {
	for racks, want := range map[string]bool{"aaabbb": true, "aaaabb": true, "aaaaaabbbbbb": true, "aaaaaab": false, "aaaaaabb": false, "aaaaaabbcc": true} {
		var nodes []fsm.Node
		for _, rack := range racks {
			nodes = append(nodes, fsm.Node{Rack: string(rack), Capacity: 1 << 44})
		}
		if got := SpansRacks(nodes, 2); got != want {
			t.Errorf("%s: %v", racks, got)
		}
	}
}
