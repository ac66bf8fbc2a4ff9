package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// RegisterNode makes a DataNode known, or takes note of a new start
// (Incarnation) or of another address.
type RegisterNode struct {
	ID          dfs.NodeID
	URL         string
	Rack        string
	Instance    string // identifies its data; another Instance under the same ID is a new disk
	Incarnation uint64 // counts its starts
}

func (c *RegisterNode) code(x *codec.Coder) {
	x.NodeID(&c.ID)
	codec.Text(x, &c.URL, dfs.MaxURLLength)
	codec.Text(x, &c.Rack, dfs.MaxRackLength)
	codec.Text(x, &c.Instance, dfs.MaxNodeIDLength)
	x.Uint(&c.Incarnation)
}

func (c *RegisterNode) apply(tx *transaction) (Result, error) {
	num, err := tx.store.Nodes.Register((*fleet.Registration)(c), tx.clock, tx.bounded())
	return Result{Node: num}, err
}

// Heartbeats carries what all DataNodes reported in one tick.
type Heartbeats struct {
	Reports []NodeReport
}

func (c *Heartbeats) code(x *codec.Coder) {
	codec.List(x, &c.Reports, (*NodeReport).Code)
}

func (c *Heartbeats) apply(tx *transaction) (Result, error) {
	var result Result
	for i := range c.Reports {
		num := c.Reports[i].Node
		// A report may come in several parts. Only the last part decides whether an inventory is needed.
		result.NeedInventory = slices.DeleteFunc(result.NeedInventory, func(n NodeNum) bool { return n == num })
		needsInventory := tx.store.TakeReport(tx.now(), &c.Reports[i])
		if needsInventory {
			result.NeedInventory = append(result.NeedInventory, num)
		}
	}
	return result, nil
}

// NodeLiveness is the liveness of one node.
type NodeLiveness struct {
	Node     NodeNum
	Liveness Liveness
}

func (n *NodeLiveness) code(x *codec.Coder) {
	codec.Node(x, &n.Node)
	codec.UpTo(x, &n.Liveness, uint64(Down))
}

// SetLiveness takes note of DataNodes that fell silent. Heartbeats bring them
// back.
type SetLiveness struct {
	Nodes []NodeLiveness
}

func (c *SetLiveness) code(x *codec.Coder) {
	codec.List(x, &c.Nodes, (*NodeLiveness).code)
}

func (c *SetLiveness) apply(tx *transaction) (Result, error) {
	for _, change := range c.Nodes {
		tx.store.Nodes.SetLiveness(change.Node, change.Liveness)
	}
	return Result{}, nil
}

// SetService changes whether a DataNode is in service, is being drained, or is drained.
type SetService struct {
	Node    NodeNum
	Service Service
}

func (c *SetService) code(x *codec.Coder) {
	codec.Node(x, &c.Node)
	codec.UpTo(x, &c.Service, uint64(Drained))
}

func (c *SetService) apply(tx *transaction) (Result, error) {
	return Result{}, tx.store.Nodes.SetService(c.Node, c.Service)
}

// ForgetNode takes a DataNode that is down out of the node table, for good: its
// ID can register anew, under another number. SweepNode removes what refers to it.
type ForgetNode struct {
	Node NodeNum
}

func (c *ForgetNode) code(x *codec.Coder) {
	codec.Node(x, &c.Node)
}

func (c *ForgetNode) apply(tx *transaction) (Result, error) {
	return Result{Node: c.Node}, tx.store.Nodes.Forget(c.Node)
}

// SweepNode removes what refers to a forgotten DataNode. It looks at the next
// Limit chunks, and removes the node's record when nothing is left. Result.More says that work remains.
type SweepNode struct {
	Node  NodeNum
	Limit int
}

func (c *SweepNode) code(x *codec.Coder) {
	codec.Node(x, &c.Node)
	codec.UpTo(x, &c.Limit, storage.MaxSweep)
}

func (c *SweepNode) apply(tx *transaction) (Result, error) {
	more, err := tx.store.Sweep(tx.now(), c.Node, c.Limit)
	return Result{More: more}, err
}

// SettleNode records that all chunks of a DataNode that is down have their replicas elsewhere. The node's next report
// takes that back.
type SettleNode struct {
	Node NodeNum
}

func (c *SettleNode) code(x *codec.Coder) {
	codec.Node(x, &c.Node)
}

func (c *SettleNode) apply(tx *transaction) (Result, error) {
	tx.store.Nodes.Settle(c.Node)
	return Result{}, nil
}

// DropLost releases chunks of a lost history (see State.Renew), which DataNodes have kept until now. They are then
// deleted like other orphans. It takes at most Limit chunks, with IDs above After and up to Through. Result.More says
// that some remain. The next DropLost then continues after Result.First, which here is the last chunk looked at.
type DropLost struct {
	After   dfs.ChunkID
	Through dfs.ChunkID
	Limit   int
}

func (c *DropLost) code(x *codec.Coder) {
	x.ChunkID(&c.After)
	x.ChunkID(&c.Through)
	codec.UpTo(x, &c.Limit, storage.MaxSweep)
}

func (c *DropLost) apply(tx *transaction) (Result, error) {
	last, more, err := tx.store.DropLost(c.After, c.Through, c.Limit)
	return Result{First: last, More: more}, err
}
