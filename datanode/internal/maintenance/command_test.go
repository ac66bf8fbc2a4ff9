package maintenance

import (
	"testing"
	"testing/synctest"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A command is void as soon as a later leader is known: of a later term, or of a later
// generation whatever its term is.
func TestOrdersOfAReplacedTermAreVoid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := openAt(t, t.TempDir(), nil)
		store(t, st, 1, 2, 3)
		o := testCommands(st, nil)
		for id, era := range map[dfs.ChunkID]chunkstore.Era{1: {Term: 9}, 2: {Generation: 5, Term: 1}, 3: {Generation: 5, Term: 2}} {
			o.take(era, verifyCommands(id))
		}
		if err := st.RaiseTerm(5, 2); err != nil {
			t.Fatal(err)
		}
		work(t, o)
		checkMetric(t, o.metrics, `dfs_datanode_orders_total{kind="verify",result="refused"} 2`)
		checkMetric(t, o.metrics, `dfs_datanode_orders_total{kind="verify",result="done"} 1`)
	})
}

func (l *lane[K, W]) waiting() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.open)
}

func TestOrderQueueIsBounded(t *testing.T) {
	o := testCommands(openAt(t, t.TempDir(), nil), nil)
	check := func() {
		t.Helper()
		if len(o.copies.queue) != commandQueue {
			t.Errorf("%d orders in the queue", len(o.copies.queue))
		}
		checkMetric(t, o.metrics, `dfs_datanode_orders_total{kind="verify",result="dropped"} 44`)
	}
	var ids []dfs.ChunkID
	for id := range dfs.ChunkID(commandQueue + 44) {
		ids = append(ids, id+1)
	}
	o.take(chunkstore.Era{Term: 3}, verifyCommands(ids...))
	check()
	o.take(chunkstore.Era{Term: 3}, verifyCommands(1, 2, 3)) // known: there is no need of room
	check()
}
