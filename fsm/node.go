package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/fleet"
)

func (c *RegisterNode) apply(s *State) (Result, error) {
	num, err := s.store.Nodes.Register((*fleet.Registration)(c), s.clock, s.bounded())
	return Result{Node: num}, err
}

func (c *Heartbeats) apply(s *State) (Result, error) {
	var result Result
	for i := range c.Reports {
		num := c.Reports[i].Node
		// Of the parts of one report, only the last can add up.
		result.NeedInventory = slices.DeleteFunc(result.NeedInventory, func(n NodeNum) bool { return n == num })
		if s.store.TakeReport(s.now(), &c.Reports[i]) {
			result.NeedInventory = append(result.NeedInventory, num)
		}
	}
	return result, nil
}

func (c *SetLiveness) apply(s *State) (Result, error) {
	for _, change := range c.Nodes {
		s.store.Nodes.SetLiveness(change.Node, change.Liveness)
	}
	return Result{}, nil
}

func (c *SetService) apply(s *State) (Result, error) {
	return Result{}, s.store.Nodes.SetService(c.Node, c.Service)
}

func (c *ForgetNode) apply(s *State) (Result, error) {
	return Result{Node: c.Node}, s.store.Nodes.Forget(c.Node)
}

func (c *SweepNode) apply(s *State) (Result, error) {
	more, err := s.store.Sweep(s.now(), c.Node, c.Limit)
	return Result{More: more}, err
}

func (c *SettleNode) apply(s *State) (Result, error) {
	s.store.Nodes.Settle(c.Node)
	return Result{}, nil
}

func (c *DropLost) apply(s *State) (Result, error) {
	last, more, err := s.store.DropLost(c.After, c.Through, c.Limit)
	return Result{First: last, More: more}, err
}
