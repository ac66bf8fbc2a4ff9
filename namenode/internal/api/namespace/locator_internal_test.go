package namespace

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestWhereReadersBegin(t *testing.T) {
	nodes := []fsm.Node{{Num: 1, ID: "dn1"}, {Num: 2, ID: "dn2"}, {Num: 3, ID: "dn3"}}
	for i := range nodes {
		nodes[i].URL, nodes[i].Liveness = "http://a", fsm.Up
	}
	first := func(l locator, id dfs.ChunkID, size int64, age time.Duration) dfs.NodeID {
		file := &fsm.File{MTime: time.Now().Add(-age), Contents: []fsm.Chunk{{ID: id, Size: size, Replicas: []fsm.NodeNum{1, 2, 3}}}}
		return l.chunk(file, 0, nil).Locations[0].ID
	}
	spread := map[string]map[dfs.NodeID]int{"new chunks": {}, "readers of an old chunk": {}, "batches": {}}
	for id := range dfs.ChunkID(3000) {
		l := newLocator(nodes)
		fresh, small := first(l, id, dfs.LargeChunk, 0), first(l, 1, 100, 0)
		if head := newLocator(nodes).targets(id, []fsm.NodeNum{3, 1, 2})[0].ID; fresh != head || small != first(l, id, 100, 0) {
			t.Fatalf("chunk %s is cached on %s and read on %s, or the small chunks of a batch part", id, head, fresh)
		}
		spread["new chunks"][fresh]++
		spread["batches"][small]++
		spread["readers of an old chunk"][first(l, 1, dfs.LargeChunk, time.Hour)]++
	}
	for what, on := range spread {
		if min(on["dn1"], on["dn2"], on["dn3"]) < 830 {
			t.Errorf("%s do not spread: %v", what, on)
		}
	}
}
