package fleet

import (
	"fmt"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Table is the DataNodes. Its fields are for the packages of the state, which keep them in step.
type Table struct {
	Next chunk.NodeNum // the lowest number that was never used
	Rows ordered.Map[chunk.NodeNum, *Row]
	ByID ordered.Map[dfs.NodeID, chunk.NodeNum] // of those that are not forgotten
	// Servers says that the cluster is run by 'dfs server', which stores files from the first machine on.
	Servers bool
}

// NewTable returns a Table without any DataNode.
func NewTable() Table {
	return Table{Next: 1, Rows: ordered.NewMap[chunk.NodeNum, *Row](), ByID: ordered.NewMap[dfs.NodeID, chunk.NodeNum]()}
}

// Copy returns a Table that later changes of t do not reach, in O(1).
func (t Table) Copy() Table {
	t.Rows, t.ByID = t.Rows.Copy(), t.ByID.Copy()
	return t
}

// Present returns the row of a DataNode, and true if it exists and is not forgotten. No chunk may get a new
// reference to a forgotten DataNode, because the sweep that removes these references visits each chunk only once.
func (t *Table) Present(num chunk.NodeNum) (*Row, bool) {
	n, ok := t.Rows.Get(num)
	return n, ok && !n.Forgotten
}

// Forgotten returns the numbers of the forgotten DataNodes whose sweep has not finished.
func (t *Table) Forgotten() (nums []chunk.NodeNum) {
	t.Rows.Scan(func(num chunk.NodeNum, n *Row) bool {
		if n.Forgotten {
			nums = append(nums, num)
		}
		return true
	})
	return nums
}

// All returns the DataNodes that are not forgotten, in order of numbers.
func (t *Table) All() []Node {
	nodes := make([]Node, 0, t.Rows.Len())
	t.Rows.Scan(func(_ chunk.NodeNum, n *Row) bool {
		if !n.Forgotten {
			nodes = append(nodes, n.view())
		}
		return true
	})
	return nodes
}

// Get returns the DataNode with a number, unless it is forgotten.
func (t *Table) Get(num chunk.NodeNum) (Node, bool) {
	n, ok := t.Present(num)
	if !ok {
		return Node{}, false
	}
	return n.view(), true
}

// Find returns the row of a DataNode.
func (t *Table) Find(id dfs.NodeID) (Node, bool) {
	num, ok := t.ByID.Get(id)
	if !ok {
		return Node{}, false
	}
	return t.Get(num)
}

// Knows returns an error if any of the numbers has no row. The row of a forgotten DataNode counts.
func (t *Table) Knows(nodes []chunk.NodeNum) error {
	for _, num := range nodes {
		if _, ok := t.Rows.Get(num); !ok {
			return fmt.Errorf("it speaks of DataNode number %d, which is not there", num)
		}
	}
	return nil
}
