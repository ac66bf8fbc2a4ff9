package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

func TestUploadsWaitBrieflyForCoding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, nil)
		l.start("dn1", "dn2")
		time.Sleep(5 * time.Second)
		tooLarge := l.Leader.nodes()[0].Free + 1
		for _, step := range []struct {
			what   string
			after  time.Duration
			coding bool
			size   int64
			want   dfs.Code // "" for success
		}{
			{"without coding", 0, false, tooLarge, dfs.NoSpace},
			{"during coding", 0, true, tooLarge, dfs.OverLimit},
			{"between two batches of stripes", codingWait / 2, false, tooLarge, dfs.OverLimit},
			{"if coding frees too little", codingWait / 2, true, tooLarge, dfs.NoSpace},
			{"a chunk that fits", 0, true, 1, ""},
			{"the next shortage", 0, true, tooLarge, dfs.OverLimit},
			{"a chunk that fits again", 0, false, 1, ""},
			{"after coding", codingWait, false, tooLarge, dfs.NoSpace},
		} {
			time.Sleep(step.after)
			l.Flights.setShards(nil, step.coding)
			_, err := l.Flights.Place(plan.PlaceRequest{Chunks: 1, ChunkSize: step.size, Replication: 2}, false)
			if (err == nil) != (step.want == "") || err != nil && dfs.CodeOf(err) != step.want {
				t.Errorf("%s: %v; want %q", step.what, err, step.want)
			}
		}
	})
}
