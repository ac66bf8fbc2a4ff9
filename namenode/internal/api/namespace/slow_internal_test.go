package namespace

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestVerificationGoesAroundSlowNodes(t *testing.T) {
	const quick, frozen = time.Millisecond, 4 * time.Second
	type delays = [3]time.Duration
	for name, c := range map[string]struct {
		delays      delays
		lacks       dfs.NodeID
		oneSuffices bool
		first, next time.Duration // that a verification takes, on the clock of the test
		slow        []dfs.NodeID
	}{
		"all are quick":                 {delays: delays{quick, quick, quick}, first: quick, next: quick},
		"one is frozen":                 {delays: delays{quick, frozen, quick}, first: slowAfter, next: slowFactor * quick, slow: []dfs.NodeID{"b"}},
		"all are slow":                  {delays: delays{time.Second, 3 * time.Second, time.Second}, first: 3 * time.Second, next: 3 * time.Second},
		"two are slow":                  {delays: delays{quick, frozen, frozen}, first: frozen, next: frozen},
		"most are slow, and not needed": {delays: delays{quick, frozen, frozen}, oneSuffices: true, first: frozen, next: frozen},
		"the slow one is needed":        {delays: delays{quick, frozen, quick}, lacks: "c", first: frozen, next: frozen},
	} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			n := New(Config{DataNodes: statOnly{stat: func(node fsm.Node, ids []dfs.ChunkID) (Holding, error) {
				mu.Lock()
				delay := c.delays[node.Num]
				mu.Unlock()
				if time.Sleep(delay); node.ID == c.lacks {
					return nil, nil
				}
				return Holding{1: {ID: 1, Size: 1}}, nil
			}}})
			defer n.Close()
			chunks := []protocol.CommittedChunk{{ID: 1, Size: 1, Nodes: []dfs.NodeID{"a", "b", "c"}}}
			nodes := make(map[dfs.NodeID]fsm.Node)
			for i, id := range chunks[0].Nodes {
				nodes[id] = fsm.Node{Num: fsm.NodeNum(i), ID: id, URL: "http://" + string(id)}
			}
			needed := func(int) int { return 2 }
			if c.oneSuffices {
				needed = oneHolder
			}
			for _, want := range []time.Duration{c.first, c.next} {
				began := time.Now()
				stored, err := n.askNodes(t.Context(), nodes, chunks, needed).confirm(&chunks[0], 3)
				replicas := 3 - len(c.slow) - len(c.lacks)
				if took := time.Since(began); err != nil || took != want || len(stored.Nodes) != replicas || !slices.Equal(n.slow.list(), c.slow) {
					t.Errorf("%s: %v after %s, %v; slow: %v", name, stored.Nodes, took, err, n.slow.list())
				}
			}
			mu.Lock()
			c.delays = delays{}
			mu.Unlock()
			if time.Sleep(frozen); len(n.slow.list()) > 0 {
				t.Errorf("%s: a node that has recovered is still avoided", name)
			}
		})
	}
}

func TestPlacementGoesAroundSlowNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		allocate := func(exclude ...dfs.NodeID) (upload protocol.Allocation, targets []dfs.NodeID) {
			s.Must(protocol.CreateFile, "/files", protocol.CreateRequest{Path: "/f", Overwrite: true, NumChunks: 1, Exclude: exclude}, &upload)
			for _, target := range upload.Chunks[0].Targets {
				targets = append(targets, target.ID)
			}
			slices.Sort(targets)
			return upload, targets
		}
		expect := func(when string, want []dfs.NodeID, exclude ...dfs.NodeID) {
			t.Helper()
			if _, got := allocate(exclude...); !slices.Equal(got, want) {
				t.Errorf("%s: placed on %v, want %v", when, got, want)
			}
		}
		// The writer has gone around dn2, so only the leader's own request can find it slow.
		upload, _ := allocate()
		chunk := s.store(upload.Chunks[0], "data")
		chunk.Nodes = []dfs.NodeID{"dn1", "dn3"}
		thaw := s.freeze("dn2")
		s.Must(protocol.CommitUpload, protocol.CommitUpload.Path(upload.UploadID.String()), protocol.CommitRequest{Chunks: []protocol.CommittedChunk{chunk}}, nil)
		time.Sleep(2 * slowAfter)
		expect("while dn2 is frozen", []dfs.NodeID{"dn1", "dn3"})
		expect("when it is needed", []dfs.NodeID{"dn2", "dn3"}, "dn1")
		thaw()
		synctest.Wait()
		expect("when it responds again", []dfs.NodeID{"dn1", "dn2", "dn3"})
	})
}
