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

// Present returns the row of a DataNode that is not forgotten. Nothing may begin
// to refer to one that is: the sweep does not come back to where it has been.
func (t *Table) Present(num chunk.NodeNum) (*Row, bool) {
	n, ok := t.Rows.Get(num)
	return n, ok && !n.Forgotten
}

// Forgotten returns the numbers of forgotten DataNodes that something still
// refers to: they are to be swept.
func (t *Table) Forgotten() (nums []chunk.NodeNum) {
	t.Rows.Scan(func(num chunk.NodeNum, n *Row) bool {
		if n.Forgotten {
			nums = append(nums, num)
		}
		return true
	})
	return nums
}

// All returns the node table in order of numbers.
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

// Get returns the row with a number.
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

// Knows refuses numbers that have no row, not even that of a forgotten DataNode.
func (t *Table) Knows(nodes []chunk.NodeNum) error {
	for _, num := range nodes {
		if _, ok := t.Rows.Get(num); !ok {
			return fmt.Errorf("it speaks of DataNode number %d, which is not there", num)
		}
	}
	return nil
}
