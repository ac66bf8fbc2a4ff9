package plan

import (
	"math/rand/v2"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
)

// PlaceAnother returns the node that should get one more replica of a chunk of size bytes, by the rules of Place. It
// returns false if no node can take the replica.
//
// holders are the nodes that have the chunk, or will have it soon, and are to keep it. The new replica goes to none
// of them, and to a rack with as few holders as possible. The nodes in avoid do not get the replica either, but they
// do not count against their racks.
func PlaceAnother(nodes []Node, size int64, holders, avoid []fsm.NodeNum, random *rand.Rand) (fsm.NodeNum, bool) {
	request := PlaceRequest{ChunkSize: size}
	placer := &placer{request: request, random: random}
	var chosen []int // the holders, which the placer treats as nodes that it has drawn already
	for i := range nodes {
		n := &nodes[i]
		switch {
		case slices.Contains(holders, n.Num):
			chosen = append(chosen, len(placer.nodes))
			placer.nodes = append(placer.nodes, *n)
		case request.usable(n) && !slices.Contains(avoid, n.Num):
			placer.nodes = append(placer.nodes, *n)
		}
	}
	at := placer.draw(chosen)
	if at < 0 {
		return 0, false
	}
	return placer.nodes[at].Num, true
}
