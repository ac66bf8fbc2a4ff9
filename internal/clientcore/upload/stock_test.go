package upload

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

func TestStockFollowsTheDemand(t *testing.T) {
	for name, test := range map[string]struct {
		pause                 time.Duration
		well, warm            bool
		leastUsed, mostWasted int // of 1000 files
	}{
		"fast":              {time.Millisecond, true, false, 990, maxStock},
		"slow":              {100 * time.Millisecond, true, false, 600, 400},
		"seldom":            {time.Second, true, false, 0, 0},
		"refused":           {time.Millisecond, false, false, 0, 0},
		"warm, seldom":      {5 * time.Second, true, true, 999, warmChunks + 1},
		"warm, hardly ever": {time.Minute, true, true, 0, 1000 * warmChunks},
		"warm, refused":     {time.Millisecond, false, true, 0, 0},
	} {
		var refill func()
		now, used, issued := time.Now(), 0, []time.Time{}
		s := &stock{warm: test.warm, start: func(f func()) bool { refill = f; return true }}
		s.fetch = func(count int) []frame.Result[frame.Reserved] {
			chunks := make([]frame.Result[frame.Reserved], count)
			for i := range chunks {
				chunks[i].Response.ID, issued = dfs.ChunkID(len(issued)), append(issued, now)
			}
			return chunks
		}
		for range 1000 {
			if chunk, ok := s.take(now); ok {
				if age := now.Sub(issued[chunk.ID]); age > warmLife || age > frame.ReservedLife && !test.warm {
					t.Fatalf("%s: chunk %s is old, or was used before", name, chunk.ID)
				}
				used, issued[chunk.ID] = used+1, time.Time{}
			}
			if s.record(now, test.well); refill != nil {
				refill()
			}
			now, refill = now.Add(test.pause), nil
		}
		if used < test.leastUsed || len(issued)-used > test.mostWasted {
			t.Errorf("%s: %d of %d chunks were used", name, used, len(issued))
		}
	}
}
