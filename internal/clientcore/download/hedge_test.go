package download

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const pieceSize = 4 << 20

// network is a client's link, which the reads from remote DataNodes share evenly.
type network struct {
	rate   int64                // bytes a second
	limits map[dfs.NodeID]int64 // of each read from a DataNode, likewise; 0 for a frozen one

	flows, carried atomic.Int64
}

func (n *network) get(ctx context.Context, from protocol.Target, buffer []byte, received *atomic.Int64) error {
	const ticks = 50 // a second
	limit, limited := n.limits[from.ID]
	onLink := from.ID != "local" && (!limited || limit > 0)
	if onLink {
		n.flows.Add(1)
		defer n.flows.Add(-1)
	}
	for left := int64(len(buffer)); left > 0; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second / ticks):
		}
		step := left
		if limited {
			step = min(step, limit/ticks)
		}
		if onLink {
			step = min(step, n.rate/ticks/n.flows.Load())
			n.carried.Add(step)
		}
		received.Add(step)
		left -= step
	}
	buffer[0] = 1
	return nil
}

// readAll has each reader fetch pieces one after the other, from its DataNode first. It returns how
// many were rescued, and how long all took on the clock of the test.
func (n *network) readAll(t *testing.T, readers []dfs.NodeID, pieces int) (rescued int64, took time.Duration) {
	h, began := newHedging(defaultHedgeAfter, datanodes.LocalByID("local")), time.Now()
	var count atomic.Int64
	var reading sync.WaitGroup
	for _, first := range readers {
		reading.Go(func() {
			buffer := make([]byte, pieceSize)
			for range pieces {
				buffer[0] = 0
				hedged, err := h.fetch(t.Context(), []protocol.Target{{ID: first}, {ID: "spare"}}, buffer, n.get)
				if err != nil || buffer[0] != 1 {
					t.Errorf("from %s: %v, filled: %d", first, err, buffer[0])
				}
				if hedged {
					count.Add(1)
				}
			}
		})
	}
	reading.Wait()
	return count.Load(), time.Since(began)
}

func TestFullLinkCarriesNoHedges(t *testing.T) {
	for name, c := range map[string]struct {
		rate    int64
		readers []dfs.NodeID
		extra   int64 // bytes at most
	}{
		"three DataNodes":    {25e6, slices.Repeat([]dfs.NodeID{"a", "b", "c"}, 4), 0},
		"a slow link":        {1e6, []dfs.NodeID{"a", "b", "c", "a"}, 0},
		"beside local reads": {5e6, []dfs.NodeID{"a", "b", "local", "local", "c"}, 0},
		// Without a comparison there is one trial, which ends at the next look.
		"one DataNode": {5e6, []dfs.NodeID{"a", "a", "a", "a"}, 5e6 / 2 / 4},
		"one reader":   {1e6, []dfs.NodeID{"a"}, 1e6 / 2 / 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const pieces = 3
				n := &network{rate: c.rate}
				rescued, _ := n.readAll(t, c.readers, pieces)
				remote := slices.DeleteFunc(slices.Clone(c.readers), func(id dfs.NodeID) bool { return id == "local" })
				if extra := n.carried.Load() - int64(len(remote)*pieces*pieceSize); extra > c.extra+c.extra/10 || rescued > 0 {
					t.Errorf("%d bytes more than were read, and %d hedges have won", extra, rescued)
				}
			})
		})
	}
}

func TestLaggingReadsAreRescued(t *testing.T) {
	for _, limit := range []int64{0, 100e3} {
		for _, readers := range [][]dfs.NodeID{
			{"slow"},
			{"slow", "slow", "slow", "slow"},
			{"slow", "a", "b", "c", "a", "b", "c"}, // the link is full, too
			{"local", "local", "local", "local"},
		} {
			t.Run(fmt.Sprint(limit, readers), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := &network{rate: 25e6, limits: map[dfs.NodeID]int64{readers[0]: limit}}
					want := int64(len(slices.DeleteFunc(slices.Clone(readers), func(id dfs.NodeID) bool { return id != readers[0] })))
					if rescued, took := n.readAll(t, readers, 1); rescued != want || took > 3*time.Second {
						t.Errorf("%d of %d were rescued, after %s", rescued, want, took)
					}
				})
			})
		}
	}
}
