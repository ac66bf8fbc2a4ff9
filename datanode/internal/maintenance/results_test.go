package maintenance

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestEveryCommandIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := openAt(t, t.TempDir(), nil)
		store(t, st, 1, 2)
		o := testCommands(st, nil)
		late := trimOf(2)
		late.ID = 5
		o.take(chunkstore.Era{}, []protocol.Command{
			{ID: 1, Kind: protocol.CommandVerify, Chunk: 1},
			{ID: 2, Kind: protocol.CommandVerify, Chunk: 1}, // the same again
			{ID: 3, Kind: protocol.CommandVerify, Chunk: 9}, // not held
			{ID: 4, Kind: "unknown"},
			late,
		})
		time.Sleep(protocol.CommandLifetime)
		work(t, o)
		u := &Worker{commands: o}
		list, stripes, acknowledge := u.Results()
		got := make(map[uint64]string)
		for _, result := range list {
			got[result.ID] = result.Status
			if (result.Error == "") != (result.Status == protocol.ResultDone) {
				t.Errorf("%+v", result)
			}
		}
		want := map[uint64]string{1: protocol.ResultDone, 2: protocol.ResultBusy, 3: protocol.ResultFailed, 4: protocol.ResultFailed, 5: protocol.ResultBusy}
		if !maps.Equal(got, want) || len(stripes) > 0 {
			t.Errorf("the results are %v and %v, want %v", got, stripes, want)
		}
		acknowledge()
		if list, _, _ := u.Results(); len(list) > 0 {
			t.Errorf("after the acknowledgement: %+v", list)
		}
	})
}

// A leader of level 12 gives no IDs, and expects results only of commands about stripes.
func TestResultsForALeaderOfLevel12(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := testCommands(openAt(t, t.TempDir(), nil), nil)
		trim := shardTrim(make([]byte, 80<<10))
		o.take(chunkstore.Era{}, append(verifyCommands(1, 1), trim, trim))
		time.Sleep(protocol.CommandLifetime)
		work(t, o)
		list, stripes, _ := (&Worker{commands: o}).Results()
		if len(list) != 0 || len(stripes) != 1 {
			t.Fatalf("the results are %+v and %+v", list, stripes)
		}
		if r := stripes[0]; r.Kind != trim.Kind || r.Stripe != trim.Stripe.ID() || r.Chunk != trim.Chunk || r.Error == "" {
			t.Errorf("%+v", r)
		}
	})
}
