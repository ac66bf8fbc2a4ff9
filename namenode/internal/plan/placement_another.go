package plan

import (
	"math/rand/v2"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
)

// PlaceAnother returns the node that should get one more replica of a chunk of size
// bytes, by the rules of Place. The holders are the numbers of the nodes that
// have the chunk, or will have it soon, and are to keep it: the new replica goes
// to none of them, and to a rack with as few of them as there is. Nor does it go
// to a node in avoid, but those take up no rack. It tells whether any node can
// take it.
func PlaceAnother(nodes []Node, size int64, holders, avoid []fsm.NodeNum, random *rand.Rand) (fsm.NodeNum, bool) {
	request := PlaceRequest{ChunkSize: size}
	placer := &placer{request: request, random: random}
	var chosen []int
	for i := range nodes {
		holds := slices.Contains(holders, nodes[i].Num)
		if !holds && (!request.usable(&nodes[i]) || slices.Contains(avoid, nodes[i].Num)) {
			continue
		}
		if holds {
			chosen = append(chosen, len(placer.nodes))
		}
		placer.nodes = append(placer.nodes, nodes[i])
	}
	at := placer.draw(chosen)
	if at < 0 {
		return 0, false
	}
	return placer.nodes[at].Num, true
}
