package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// matching gives each shard of a stripe a DataNode, its retained node, with no more than limit of them on one
// rack. It is a maximum flow by augmenting paths. Shards get a DataNode of their own as far as that
// goes, and only the others make pairs.
type matching struct {
	site     *site
	limit    int
	mayPair  func(*node) bool // the node may keep two shards; nil if none may
	options  [][]fsm.NodeNum  // by shard: the nodes that it may get, the best first
	retained []fsm.NodeNum    // by shard: the node that it has got; 0 for none
	seen     []bool           // by shard: the current search has tried to move it; cleared before each search
	pairing  bool             // set during pairUp, when shards may take the second slots of nodes
}

// match finds retained nodes among the holders of a stripe's shards.
func (s *site) match(holders [][]fsm.NodeNum, parity uint8, limit int) *matching {
	return s.matchWith(holders, limit, s.pairRule(holders, parity))
}

// matchWith finds retained nodes for as many shards as can have one. The last shards choose first: parity has
// the fewest choices when disks are full.
func (s *site) matchWith(options [][]fsm.NodeNum, limit int, mayPair func(*node) bool) *matching {
	m := &matching{
		site: s, limit: limit, mayPair: mayPair, options: slices.Clone(options),
		retained: make([]fsm.NodeNum, len(options)), seen: make([]bool, len(options)),
	}
	for shard := range slices.Backward(options) {
		clear(m.seen)
		m.place(shard)
	}
	m.pairUp()
	return m
}

// extend adds the nodes from more to the options of each shard that has no retained node, and tries again to place
// those shards. It tells whether the matching is complete afterwards.
func (m *matching) extend(more func(shard int) []fsm.NodeNum) bool {
	for shard := range m.retained {
		if m.retained[shard] == 0 {
			m.options[shard] = slices.Concat(m.options[shard], more(shard))
			clear(m.seen)
			m.place(shard)
		}
	}
	m.pairUp()
	return m.complete()
}

func (m *matching) complete() bool { return !slices.Contains(m.retained, 0) }

// pairUp places the shards that still have no retained node as second shards on nodes that may keep a pair.
func (m *matching) pairUp() {
	if m.mayPair == nil {
		return
	}
	m.pairing = true
	for shard := range slices.Backward(m.retained) {
		if m.retained[shard] == 0 {
			clear(m.seen)
			m.place(shard)
		}
	}
	m.improvePairs()
	m.pairing = false
}

// improvePairs moves each shard of a pair to a better node of its options, if one fits. The search for single slots
// may have pushed the shard off its best node, and the trim after a move of the balancer would then undo the move.
func (m *matching) improvePairs() {
	for shard, retainedNode := range m.retained {
		if partnerOf(m.retained, shard) < 0 {
			continue
		}
		m.retained[shard] = 0 // so that fits does not count the shard itself
		better := m.options[shard][:slices.Index(m.options[shard], retainedNode)]
		if at := slices.IndexFunc(better, m.fits); at >= 0 {
			retainedNode = better[at]
		}
		m.retained[shard] = retainedNode
	}
}

// place finds a retained node for a shard that has none, if need be by moving others.
func (m *matching) place(shard int) bool {
	m.seen[shard] = true
	if at := slices.IndexFunc(m.options[shard], m.fits); at >= 0 {
		m.retained[shard] = m.options[shard][at]
		return true
	}
	for _, num := range m.options[shard] {
		// No option fits. Take the place of a shard on the full rack or the full node, if that shard can move elsewhere.
		rivals := m.onRackOf(num)
		if !m.hasSlot(num) {
			rivals = shardsOn(m.retained, num)
		}
		for _, other := range rivals {
			if m.seen[other] {
				continue
			}
			old := m.retained[other]
			m.retained[shard], m.retained[other] = num, 0
			if m.place(other) {
				return true
			}
			m.retained[shard], m.retained[other] = 0, old // undo
		}
	}
	return false
}

// fits tells whether a node can keep one more shard.
func (m *matching) fits(num fsm.NodeNum) bool {
	return m.hasSlot(num) && len(m.onRackOf(num)) < m.limit
}

func (m *matching) hasSlot(num fsm.NodeNum) bool {
	if !slices.Contains(m.retained, num) {
		return true
	}
	return m.pairing && len(shardsOn(m.retained, num)) < dfs.MaxShardsPerNode && m.mayPair(m.site.nodes[num])
}

// onRackOf returns the shards whose retained nodes share a rack with a node.
func (m *matching) onRackOf(num fsm.NodeNum) (shards []int) {
	for shard, retainedNode := range m.retained {
		if retainedNode != 0 && m.site.nodes[retainedNode].Rack == m.site.nodes[num].Rack {
			shards = append(shards, shard)
		}
	}
	return shards
}

// shardsOn returns the shards whose retained node is num.
func shardsOn(retained []fsm.NodeNum, num fsm.NodeNum) (shards []int) {
	for shard, retainedNode := range retained {
		if retainedNode == num {
			shards = append(shards, shard)
		}
	}
	return shards
}
