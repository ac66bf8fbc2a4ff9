package raftport

import (
	"net"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// listing is a member at the address that the configuration has for it.
type listing struct {
	id   dfs.NodeID
	addr string
}

// moved maps members that do not respond at their configured addresses to where they were found. Only a leader
// can change the configuration, and when most addresses have changed, no leader could be elected without this
// map.
type moved struct {
	mu sync.Mutex
	to map[listing]string
}

// resolve returns where to connect to for a member.
func (m *moved) resolve(l listing) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if addr, ok := m.to[l]; ok {
		return addr
	}
	return l.addr
}

func (m *moved) hasAny() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.to) > 0
}

// replace sets the whole map, and returns the previous one.
func (m *moved) replace(to map[listing]string) (before map[listing]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before, m.to = m.to, to
	return before
}

// FindMoved searches hosts for the members that do not respond at their configured addresses. It tries each host
// at the member's own port. Until the next call, those members are dialled where they were found, and package
// seat treats such a process like one at the configured address.
func (p *Port) FindMoved(hosts []string) {
	if p.view.Leader() != "" && !p.moved.hasAny() {
		return // no search is needed: members that move tell the leader where they are
	}
	candidates := make(map[listing][]string) // the addresses to try for each member, the configured one first
	var allAddrs []string
	for _, s := range p.view.Members() {
		addrs := p.candidatesFor(s, hosts)
		if dfs.NodeID(s.ID) != p.view.ID && len(addrs) > 1 {
			candidates[listing{dfs.NodeID(s.ID), addrs[0]}] = addrs
			allAddrs = append(allAddrs, addrs...)
		}
	}
	found := p.whoIsAtEach(allAddrs)
	cluster := p.view.Self().ClusterID
	to := make(map[listing]string)
	for l, addrs := range candidates {
		at := slices.IndexFunc(addrs, func(addr string) bool {
			info := found[addr]
			return info.ID == l.id && info.Ready && info.ClusterID == cluster
		})
		if at > 0 { // 0 is the configured address, and -1 means not found
			to[l] = addrs[at]
		}
	}
	before := p.moved.replace(to)
	for l, addr := range to {
		if before[l] != addr {
			p.logger.Info("a member responds at another address", "node", l.id, "listed", l.addr, "found", addr)
		}
	}
}

// candidatesFor returns the configured address of s, and then each of hosts with the same port. It leaves out
// duplicates, and a host that would give this node's own address.
func (p *Port) candidatesFor(s raft.Server, hosts []string) []string {
	addrs := []string{string(s.Address)}
	_, port, _ := net.SplitHostPort(addrs[0]) // cannot fail: member.Check has validated the address
	for _, host := range hosts {
		addr := net.JoinHostPort(host, port)
		if addr != string(p.address) && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// whoIsAtEach asks all addresses at once, and leaves out those where nobody responds.
func (p *Port) whoIsAtEach(addrs []string) map[string]member.Info {
	slices.Sort(addrs)
	found := make(map[string]member.Info)
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, addr := range slices.Compact(addrs) {
		asking.Go(func() {
			if info, err := p.whoIsAt(addr); err == nil {
				mu.Lock()
				defer mu.Unlock()
				found[addr] = info
			}
		})
	}
	asking.Wait()
	return found
}
