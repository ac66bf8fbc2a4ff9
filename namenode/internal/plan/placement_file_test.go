package plan_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

func planFile(nodes []plan.Node, size int64, replication int, random *rand.Rand) error {
	_, err := plan.Place(nodes, plan.PlaceRequest{Chunks: 1, ChunkSize: 4 * mib, Replication: replication, FileSize: size}, random)
	return err
}

// The model is an upload that places chunk after chunk until it is refused.
func TestAFileIsRefusedOnlyIfItsChunksWouldBe(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		nodes, replication, racks := make([]plan.Node, 3+random.IntN(10)), 1+random.IntN(4), 1+random.IntN(4)
		for i := range nodes {
			nodes[i] = node(fsm.NodeNum(i), free((40+random.Int64N(2000))*mib), rack(fmt.Sprint(random.IntN(racks))))
		}
		var fits int64
		for filling := append([]plan.Node(nil), nodes...); ; fits += 4 * mib {
			plan, err := plan.Place(filling, plan.PlaceRequest{Chunks: 1, ChunkSize: 4 * mib, Replication: replication}, random)
			if err != nil {
				break
			}
			for _, num := range plan[0] {
				filling[num].Usable -= 4 * mib
			}
		}
		if err := planFile(nodes, fits, replication, random); err != nil {
			t.Errorf("seed %d: %d MiB fit: %v", seed, fits/mib, err)
		}
		if err := planFile(nodes, fits*5/4, replication, random); dfs.CodeOf(err) != dfs.NoSpace {
			t.Errorf("seed %d: %d MiB fit, and a quarter more gets: %v", seed, fits/mib, err)
		}
	}
}

func TestInDoubtAFileFits(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*plan.Node) // of two of the four nodes
		size    int64
		refused bool
	}{
		"too large":              {func(*plan.Node) {}, 1500 * mib, true},
		"the largest number":     {func(*plan.Node) {}, math.MaxInt64, true},
		"nodes are away":         {silent, 1000 * mib, false},
		"nodes are starting":     {unwritable, 1000 * mib, false},
		"nodes are draining":     {draining, 1000 * mib, true},
		"chunks are in flight":   {inFlight(500 * mib), 1000 * mib, false},
		"coding will free space": {func(n *plan.Node) { n.FreedByCoding = 500 * mib }, 1500 * mib, false},
	} {
		nodes := []plan.Node{node(1, free(500*mib)), node(2, free(500*mib)), node(3, free(500*mib), c.change), node(4, free(500*mib), c.change)}
		if err := planFile(nodes, c.size, 2, source()); (err != nil) != c.refused || c.refused && !errors.Is(err, plan.ErrFileTooLarge) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
