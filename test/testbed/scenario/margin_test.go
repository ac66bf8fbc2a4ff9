package scenario

import (
	"fmt"
	"strings"
	"testing"
)

func TestFatalLoss(t *testing.T) {
	for _, test := range []struct {
		name   string
		data   int    // chunks of the stripe; 0 for replicas
		shards string // each has its disks, with commas between; disk a1 is in server a
		claim  margin
		want   string
	}{
		{"three replicas", 0, "a1,b1,c1", margin{2, 2}, "none"},
		{"two replicas on one server", 0, "a1,a2,b1", margin{2, 2}, "[a b]"},
		{"no replica", 0, "-", margin{}, "[]"},
		{"one shard on each server", 2, "a1 b1 c1", margin{1, 1}, "none"},
		{"a shard is missing", 2, "a1 b1 -", margin{1, 1}, "[a]"},
		{"pairs", 4, "a1 a2 b1 b2 c1 c2", margin{1, 2}, "none"},
		{"pairs without two servers", 4, "a1 a2 b1 b2 c1 c2", margin{2, 2}, "[a b]"},
		{"another pair is on one disk", 4, "a1 a2 b1 b1 c1 c2", margin{1, 2}, "[a1 b1]"},
		{"a replica stands in for a pair on one disk", 4, "a1 a2 b1 b1,c3 c1 c2", margin{1, 2}, "none"},
	} {
		held := make(holdings)
		var ids []string
		for number, disks := range strings.Fields(test.shards) {
			id := fmt.Sprint(number)
			ids = append(ids, id)
			for disk := range strings.SplitSeq(disks, ",") {
				if disk != "-" {
					held[id] = append(held[id], location{disk[:1], disk})
				}
			}
		}
		chunk := usedChunk{id: ids[0]}
		if test.data > 0 {
			chunk.stripe = &stripe{data: test.data, shards: ids}
		}
		got := "none"
		if lost := chunk.fatalLoss(held, test.claim); lost != nil {
			got = fmt.Sprint(lost)
		}
		if got != test.want {
			t.Errorf("%s: the fatal loss is %s, want %s", test.name, got, test.want)
		}
	}
}
