package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/fleet"
)

func (c *RegisterNode) apply(tx *transaction) (Result, error) {
	num, err := tx.store.Nodes.Register((*fleet.Registration)(c), tx.clock, tx.bounded())
	return Result{Node: num}, err
}

func (c *Heartbeats) apply(tx *transaction) (Result, error) {
	var result Result
	for i := range c.Reports {
		num := c.Reports[i].Node
		// Of the parts of one report, only the last can add up.
		result.NeedInventory = slices.DeleteFunc(result.NeedInventory, func(n NodeNum) bool { return n == num })
		if tx.store.TakeReport(tx.now(), &c.Reports[i]) {
			result.NeedInventory = append(result.NeedInventory, num)
		}
	}
	return result, nil
}

func (c *SetLiveness) apply(tx *transaction) (Result, error) {
	for _, change := range c.Nodes {
		tx.store.Nodes.SetLiveness(change.Node, change.Liveness)
	}
	return Result{}, nil
}

func (c *SetService) apply(tx *transaction) (Result, error) {
	return Result{}, tx.store.Nodes.SetService(c.Node, c.Service)
}

func (c *ForgetNode) apply(tx *transaction) (Result, error) {
	return Result{Node: c.Node}, tx.store.Nodes.Forget(c.Node)
}

func (c *SweepNode) apply(tx *transaction) (Result, error) {
	more, err := tx.store.Sweep(tx.now(), c.Node, c.Limit)
	return Result{More: more}, err
}

func (c *SettleNode) apply(tx *transaction) (Result, error) {
	tx.store.Nodes.Settle(c.Node)
	return Result{}, nil
}

func (c *DropLost) apply(tx *transaction) (Result, error) {
	last, more, err := tx.store.DropLost(c.After, c.Through, c.Limit)
	return Result{First: last, More: more}, err
}
