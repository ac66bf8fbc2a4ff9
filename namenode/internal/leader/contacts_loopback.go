package leader

import (
	"cmp"
	"maps"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// farMember finds a member of the Raft group, other than id, whose URL is not a loopback address.
func (p *Prober) farMember(id dfs.NodeID) (far fsm.Member, found bool) {
	p.self.Machine.Read(func(s *fsm.State) {
		for _, m := range s.Members() {
			isOtherMember := !m.Removed && m.ID != id
			if isOtherMember && m.URL != "" && !dfs.IsLoopback(m.URL) {
				far, found = m, true
				return
			}
		}
	})
	return far, found
}

// CheckNotLoopback refuses loopback addresses if some member has a URL that is not loopback, because on that
// member's machine they would lead elsewhere. addresses maps the name of a flag to the address that it sets.
// id names the NameNode that advertises them, and is empty for a DataNode.
func (p *Prober) CheckNotLoopback(id dfs.NodeID, addresses map[string]string) error {
	far, found := p.farMember(id)
	if !found {
		return nil
	}
	for _, setting := range slices.Sorted(maps.Keys(addresses)) {
		if address := addresses[setting]; address != "" && dfs.IsLoopback(address) {
			return dfs.Errorf(dfs.Unreachable, "%s advertises the loopback address %s, which members on other machines cannot reach (%s at %s); set %s to an address that they all reach", cmp.Or(id, "this DataNode"), address, far.ID, far.URL, setting)
		}
	}
	return nil
}
