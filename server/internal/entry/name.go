package entry

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// Machine has the facts from which the name of a new server is chosen.
type Machine struct {
	Self     Peer
	DataURL  string     // of its DataNode
	Hostname string     // "" to name it by its address, as the founders of --peers name each other
	Asked    dfs.NodeID // by --id

	NameNodeID, DataNodeID dfs.NodeID // recorded in an existing meta-dir and data directory that it adopts; else ""
}

// Name has the IDs that were chosen for a new server.
type Name struct {
	NameNodeID, DataNodeID dfs.NodeID
	// Replaces says that the cluster has or had a server of that name, whose place this one takes.
	Replaces bool
	// Contested says that the name comes from the hostname. A clone of the machine may choose the same name at the
	// same moment, so the caller must Reserve it.
	Contested bool
}

// genericHostname matches the default hostnames of installers and container engines, which identify no machine.
var genericHostname = regexp.MustCompile(`^(localhost|debian|ubuntu|fedora|archlinux|nixos|alpine|raspberrypi|[0-9a-f]{12})$`)

// candidates returns the names that the machine could take, the best first. With --id, that is the only candidate.
// Otherwise the last candidate comes from the advertised address, and a usable hostname goes before it, unless the
// server advertises a DNS name or loopback.
func (m *Machine) candidates() []dfs.NodeID {
	if m.Asked != "" {
		return []dfs.NodeID{m.Asked}
	}
	byAddress := m.Self.ID(nil)
	short, _, _ := strings.Cut(strings.ToLower(m.Hostname), ".")
	_, idErr := dfs.ParseNodeID(short)
	usableHostname := idErr == nil && !genericHostname.MatchString(short)
	_, ipErr := netip.ParseAddr(m.Self.Host)
	advertisesIP := ipErr == nil && !dfs.IsLoopback(m.Self.Host)
	if usableHostname && advertisesIP {
		byHostname := Peer{Host: short, Port: m.Self.Port}.ID(nil)
		return []dfs.NodeID{byHostname, byAddress}
	}
	return []dfs.NodeID{byAddress}
}

// NameOf chooses the name of a new server. The server takes over the name of an existing server only if it has that
// server's disks or its address. An equal name is not enough, because its owner may just be rebooting.
func (c *Cluster) NameOf(m Machine) (Name, error) {
	adoptsMeta, adoptsData := m.NameNodeID != "", m.DataNodeID != ""
	id := m.DataNodeID
	if !adoptsData {
		var err error
		if id, err = c.chooseID(&m); err != nil {
			return Name{}, err
		}
	}
	name := Name{NameNodeID: cmp.Or(m.NameNodeID, id), DataNodeID: id}

	// The group may have a NameNode of this name although the machine brings no meta-dir. If that NameNode has this
	// machine's address, or has a problem such as being unreachable, it counts as this machine's own, with its
	// meta-dir lost. Otherwise it is a separate daemon elsewhere, and the new NameNode needs an ID of its own.
	lostMeta := false
	if member := c.member(id); member != nil && !adoptsMeta {
		lostMeta = member.URL == m.Self.URL() || member.Problem != ""
		if adoptsData && !lostMeta { // without adoptsData, chooseID has already accepted the name
			name.NameNodeID = m.Self.ID(c.takenIDs())
		}
	}
	lostData := !adoptsData || c.dataNode(id) == nil // the machine brings no disks that the cluster lists
	usedBefore := slices.Contains(c.Enrolled, string(id))
	name.Replaces = usedBefore && (lostMeta || lostData)

	candidates := m.candidates()
	isHostname := len(candidates) > 1 && id == candidates[0]
	name.Contested = isHostname && !adoptsData && !name.Replaces
	return name, nil
}

// chooseID names a server that has no adopted data directory. It reuses the name of a DataNode at the same address,
// if this machine could have chosen that name. Otherwise it takes the first free candidate, or else a numbered
// name. It fails if a candidate belongs to a server that is down, or if the name of --id is taken.
func (c *Cluster) chooseID(m *Machine) (dfs.NodeID, error) {
	candidates := m.candidates()
	for _, n := range c.DataNodes {
		numbered := m.Asked == "" && strings.HasPrefix(n.ID, string(m.Self.ID(nil))+"_") // like 10.0.0.4_2
		couldBeOwn := numbered || slices.Contains(candidates, dfs.NodeID(n.ID))
		if couldBeOwn && peer.SameAddress(n.URL, m.DataURL) {
			return dfs.NodeID(n.ID), nil
		}
	}
	for _, id := range candidates {
		node := c.dataNode(id)
		switch {
		case node == nil && !c.hasNameNodeElsewhere(id, m): // the name is free
			return id, nil
		case node != nil && node.State == admin.StateDown:
			return "", dfs.Errorf(dfs.Conflict, "the cluster has a server %s at another address (%s), which is down; if this machine replaces it, run 'dfs admin server remove %s' and start again; otherwise choose another --id", id, dfs.HostOf(node.URL), id)
		case m.Asked != "":
			return "", dfs.Errorf(dfs.Conflict, "the cluster has a server %s at another address; choose another --id", id)
		}
	}
	return m.Self.ID(c.takenIDs()), nil
}

// hasNameNodeElsewhere tells whether the Raft group has a member of that ID on another machine than m. A member at
// m's own address does not count: it is m itself, a founder that starts late or a server that has lost its disks.
func (c *Cluster) hasNameNodeElsewhere(id dfs.NodeID, m *Machine) bool {
	member := c.member(id)
	if member == nil || id == m.NameNodeID {
		return false
	}
	return member.URL != "" && member.URL != m.Self.URL()
}

func (c *Cluster) takenIDs() []string {
	taken := slices.Clone(c.Enrolled)
	for _, m := range c.Members {
		taken = append(taken, m.ID)
	}
	return taken
}

func (c *Cluster) dataNode(id dfs.NodeID) *admin.Node {
	if i := slices.IndexFunc(c.DataNodes, func(n admin.Node) bool { return n.ID == string(id) }); i >= 0 {
		return &c.DataNodes[i]
	}
	return nil
}

func (c *Cluster) member(id dfs.NodeID) *admin.Member {
	if i := slices.IndexFunc(c.Members, func(m admin.Member) bool { return m.ID == string(id) }); i >= 0 {
		return &c.Members[i]
	}
	return nil
}
