package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// PairLosses is how many DataNodes a stripe with pairs is promised to survive. Two of them may have four shards.
const PairLosses = 1

// siteWithPairs returns the site as it would be with shards-per-server 2, or with 1.
func siteWithPairs(v *View, allowed bool) *site {
	other := *v
	other.Pairs.Allowed = allowed
	other.Pairs.Used = other.Pairs.Used || allowed
	s := newSite(&other)
	for _, n := range s.all {
		n.lastingPairs = n.lastingPairs && (v.Pairs.Allowed || n.slots > 1) // do not assume pairs on an unheard node
	}
	return s
}

// choices lists the usual redundancies with their cost and the losses that they survive. It returns nil unless
// the cluster has three to five nodes and one of the choices uses pairs.
func choices(single, paired *site) (all []protocol.PolicyChoice) {
	if nodes := single.count(func(n *node) bool { return n.counts }); nodes < 3 || nodes > 5 {
		return nil
	}
	add := func(r dfs.Redundancy, pairs bool) {
		choice := protocol.PolicyChoice{Redundancy: r.String(), Pairs: pairs, Cost: r.Cost(), ServerLosses: int(r.Parity), DiskLosses: int(r.Parity)}
		if pairs {
			choice.ServerLosses = PairLosses
		}
		all = append(all, choice)
	}
	add(dfs.Copies(dfs.DefaultReplication), false)
	for parity := uint8(1); parity <= 2; parity++ {
		if code := single.fit(dfs.Redundancy{Data: dfs.MaxDataShards, Parity: parity}); code.Coded() {
			add(code, false)
		}
	}
	for _, wanted := range []dfs.Redundancy{{Data: 4, Parity: 2}, {Data: 5, Parity: 3}} {
		if code := paired.fit(wanted); paired.makesPairs(code) {
			add(code, true)
		}
	}
	if !slices.ContainsFunc(all, func(c protocol.PolicyChoice) bool { return c.Pairs }) {
		return nil
	}
	return all
}
