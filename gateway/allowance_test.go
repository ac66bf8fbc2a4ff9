package gateway

import (
	"fmt"
	"testing"

	"golang.org/x/sync/semaphore"

	"github.com/dfs-go/dfs-go/internal/admission"
)

// TestSlowTransfersStopNobody: downloads that never end leave memory for a large part, and all
// together stay within the bound.
func TestSlowTransfersStopNobody(t *testing.T) {
	g := &Gate{wide: semaphore.NewWeighted(wideBytes), transfers: admission.NewPlaces("transfers", maxTransfers)}
	var undo []func()
	var held int64
	take := func(i int, least int64) Allowance {
		allowance, err := g.Allowance(t.Context(), fmt.Sprintf("127.0.0.%d:1", i), 1<<30, least, func(f func()) { undo = append(undo, f) })
		if err != nil {
			t.Fatal(err)
		}
		held += allowance.Bytes()
		return allowance
	}
	for i := range 100 {
		take(i, 0)
	}
	if allowance := take(100, 16<<20); allowance.ChunkSize != 16<<20 || held > wideBytes+100*narrowBytes {
		t.Errorf("%+v; %d bytes are held", allowance, held)
	}
	for _, f := range undo {
		f()
	}
	if !g.wide.TryAcquire(wideBytes) || g.transfers.Taken() != 0 {
		t.Error("not all was given back")
	}
}
