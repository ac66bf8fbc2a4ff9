package repair

import (
	"fmt"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/fsmtest"
)

const fileSize = 1000

// newUpgraded returns a cluster of the previous release. It has ten files of one replica, on the first
// DataNode, under a policy of three.
func newUpgraded(t *testing.T, free []int64) *fsmtest.Machine {
	u := fsmtest.New(t)
	u.Apply(&fsm.RaiseLevel{Level: fsm.PolicyLevel, Needs: "x"})
	for i, bytes := range free {
		num := u.Register(dfs.NodeID(fmt.Sprint("dn", i)))
		u.Apply(&fsm.Heartbeats{Reports: []fsm.NodeReport{{Node: num, Incarnation: 1, Seq: 1, Capacity: bytes, Free: bytes, Writable: bytes > 0}}})
	}
	pool := u.Apply(&fsm.ReserveChunks{Count: 10})
	for i := range dfs.ChunkID(10) {
		path, _ := dfs.Root.Join(i.String())
		u.Apply(&fsm.PutFile{Path: path, Replication: 1, ChunkSize: dfs.MinChunkSize, Pool: pool.Upload, Chunk: fsm.StoredChunk{ID: pool.First + i, Size: fileSize, Nodes: []fsm.NodeNum{1}}})
	}
	policy, _ := dfs.NewAttributes(map[string]string{dfs.AttrStorage: "redundancy=3"})
	u.Apply(&fsm.SetAttributes{Path: dfs.Root, Set: policy})
	u.Apply(&fsm.RaiseLevel{Level: fsm.ReconcileLevel, Needs: "x"})
	return u
}

// No replica is made here, so later rounds must count those that earlier ones have promised.
func TestFilesAreRaisedAsFarAsTheyFit(t *testing.T) {
	const plenty = 1 << 30
	for name, test := range map[string]struct {
		free   []int64
		raised int
	}{
		"all fit":            {[]int64{plenty, plenty, plenty}, 10},
		"the holder is full": {[]int64{0, plenty, plenty}, 10},
		"a tenth stays free": {[]int64{plenty, plenty, 10 * fileSize}, 9},
		"two small nodes share the third replica": {[]int64{plenty, plenty, 3 * fileSize, 4 * fileSize}, 5},
		"one huge node is not enough":             {[]int64{plenty, plenty, 0}, 0},
		"a node is missing":                       {[]int64{plenty, plenty}, 10},
	} {
		t.Run(name, func(t *testing.T) {
			u, raised := newUpgraded(t, test.free), 0
			for range 3 {
				for _, c := range ReconcileFor(u.Freeze(), fsm.RequestInfo{}, dfs.Root, fsm.RaiseToPolicies).Commands {
					raised += u.Apply(c).Count
				}
			}
			var blocked int64
			for _, w := range Waiting(u.Freeze(), dfs.Root) {
				if w.Cause == "raise_no_space" {
					blocked = w.Bytes / fileSize
				}
			}
			if raised != test.raised || int(blocked) != 10-raised {
				t.Errorf("%d files are raised and %d blocked; want %d raised", raised, blocked, test.raised)
			}
			if margin := WorstMargin(u.Freeze(), dfs.Root); margin == nil || *margin != 0 {
				t.Error("the margin is not that of the single replicas")
			}
		})
	}
}
