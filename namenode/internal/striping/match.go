package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
)

// matching gives each shard of a stripe a DataNode of its own, its keeper, with no more than limit of
// them on one rack. It is a maximum flow by augmenting paths.
type matching struct {
	site    *site
	limit   int
	options [][]fsm.NodeNum // of each shard, the best first
	keepers []fsm.NodeNum   // 0 for a shard without one
	seen    []bool          // shards that one search has tried to move
}

// match finds keepers for as many shards as can have one. The last shards choose first: parity has
// the fewest choices when disks are full.
func (s *site) match(options [][]fsm.NodeNum, limit int) *matching {
	m := &matching{site: s, limit: limit, options: slices.Clone(options), keepers: make([]fsm.NodeNum, len(options)), seen: make([]bool, len(options))}
	for shard := range slices.Backward(options) {
		clear(m.seen)
		m.place(shard)
	}
	return m
}

// extend lets the shards that have no keeper choose among further nodes, and tells whether all have
// one then.
func (m *matching) extend(more func(shard int) []fsm.NodeNum) bool {
	for shard := range m.keepers {
		if m.keepers[shard] == 0 {
			m.options[shard] = slices.Concat(m.options[shard], more(shard))
			clear(m.seen)
			m.place(shard)
		}
	}
	return m.complete()
}

func (m *matching) complete() bool { return !slices.Contains(m.keepers, 0) }

// place finds a keeper for a shard that has none, if need be by moving others.
func (m *matching) place(shard int) bool {
	m.seen[shard] = true
	for _, num := range m.options[shard] {
		if !slices.Contains(m.keepers, num) && len(m.onRackOf(num)) < m.limit {
			m.keepers[shard] = num
			return true
		}
	}
	for _, num := range m.options[shard] {
		rivals := m.onRackOf(num)
		if other := slices.Index(m.keepers, num); other >= 0 {
			rivals = []int{other}
		}
		for _, other := range rivals {
			old := m.keepers[other]
			if m.seen[other] {
				continue
			}
			if m.keepers[shard], m.keepers[other] = num, 0; m.place(other) {
				return true
			}
			m.keepers[shard], m.keepers[other] = 0, old
		}
	}
	return false
}

// onRackOf returns the shards whose keepers share a rack with a node.
func (m *matching) onRackOf(num fsm.NodeNum) (shards []int) {
	for shard, keeper := range m.keepers {
		if keeper != 0 && m.site.nodes[keeper].Rack == m.site.nodes[num].Rack {
			shards = append(shards, shard)
		}
	}
	return shards
}
