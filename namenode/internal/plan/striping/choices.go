package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// PairLosses is how many DataNodes a stripe with pairs is promised to survive. Two of them may have four shards.
const PairLosses = 1

// Whether pairs are allowed: shards-per-server 2, or 1.
const withPairs, withoutPairs = true, false

// siteWithPairs returns the site as it would be if pairs were allowed, or if they were not.
func siteWithPairs(v *View, allowed bool) *site {
	other := *v
	other.Pairs.Allowed = allowed
	if allowed {
		other.Pairs.Used = true
	}
	s := newSite(&other)
	for _, n := range s.all {
		if !v.Pairs.Allowed && n.slots <= 1 { // supposed pairs go only to nodes that have reported two slots
			n.lastingPairs = false
		}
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
	add(dfs.Copies(dfs.DefaultReplication), withoutPairs)
	for parity := uint8(1); parity <= 2; parity++ {
		if code := single.fit(dfs.Redundancy{Data: dfs.MaxDataShards, Parity: parity}); code.Coded() {
			add(code, withoutPairs)
		}
	}
	for _, wanted := range []dfs.Redundancy{{Data: 4, Parity: 2}, {Data: 5, Parity: 3}} {
		if code := paired.fit(wanted); paired.makesPairs(code) {
			add(code, withPairs)
		}
	}
	if !slices.ContainsFunc(all, func(c protocol.PolicyChoice) bool { return c.Pairs }) {
		return nil
	}
	return all
}
