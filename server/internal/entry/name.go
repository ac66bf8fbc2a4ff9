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

// Machine is what the name of a new server follows from.
type Machine struct {
	Self     Peer
	DataURL  string     // of its DataNode
	Hostname string     // "" to name it by its address, as the founders of --peers name each other
	Asked    dfs.NodeID // by --id

	NameNodeID, DataNodeID dfs.NodeID // of directories that it takes over
}

// Name is who a new server is.
type Name struct {
	NameNodeID, DataNodeID dfs.NodeID
	// Replaces says that the cluster has or had a server of that name, whose place this one takes.
	Replaces bool
	// Contested says that it is the hostname, which a clone may choose at the same moment: see Reserve.
	Contested bool
}

// genericHostname matches what installers and container engines choose, which tells no machines apart.
var genericHostname = regexp.MustCompile(`^(localhost|debian|ubuntu|fedora|archlinux|nixos|alpine|raspberrypi|[0-9a-f]{12})$`)

// names returns the candidate names of the machine, the best first. The hostname is a candidate only if the server
// advertises an IP address other than loopback, and the hostname is a valid ID and not generic.
func (m *Machine) names() []dfs.NodeID {
	if m.Asked != "" {
		return []dfs.NodeID{m.Asked}
	}
	byAddress := m.Self.ID(nil)
	short, _, _ := strings.Cut(strings.ToLower(m.Hostname), ".")
	_, invalid := dfs.ParseNodeID(short)
	_, notIP := netip.ParseAddr(m.Self.Host)
	if invalid != nil || notIP != nil || dfs.IsLoopback(m.Self.Host) || genericHostname.MatchString(short) {
		return []dfs.NodeID{byAddress}
	}
	return []dfs.NodeID{Peer{Host: short, Port: m.Self.Port}.ID(nil), byAddress}
}

// NameOf chooses the name of a new server. The server takes over the name of an existing server only if it has that
// server's disks or its address. An equal name is not enough, because its owner may just be rebooting.
func (c *Cluster) NameOf(m Machine) (Name, error) {
	id := m.DataNodeID
	if id == "" {
		var err error
		if id, err = c.chooseID(&m); err != nil {
			return Name{}, err
		}
	}
	name := Name{NameNodeID: cmp.Or(m.NameNodeID, id), DataNodeID: id}
	lostMeta := false // the cluster's NameNode of this name is this machine's, whose meta-dir is gone
	if member := c.member(id); member != nil && m.NameNodeID == "" {
		lostMeta = member.URL == m.Self.URL() || member.Problem != ""
		if m.DataNodeID != "" && !lostMeta { // a separate daemon that lives elsewhere
			name.NameNodeID = m.Self.ID(c.takenIDs())
		}
	}
	lostData := m.DataNodeID == "" || c.dataNode(id) == nil // it brings no disks that the cluster lists
	name.Replaces = slices.Contains(c.Enrolled, string(id)) && (lostMeta || lostData)
	names := m.names()
	name.Contested = m.DataNodeID == "" && !name.Replaces && len(names) > 1 && id == names[0]
	return name, nil
}

// chooseID names a server that has no adopted data directory. It reuses the name of a DataNode at the same address,
// if this machine could have chosen that name. Otherwise it takes the first free candidate, or else a numbered
// name. It fails if a candidate belongs to a server that is down, or if the name of --id is taken.
func (c *Cluster) chooseID(m *Machine) (dfs.NodeID, error) {
	names := m.names()
	for _, n := range c.DataNodes {
		numbered := m.Asked == "" && strings.HasPrefix(n.ID, string(m.Self.ID(nil))+"_")
		if peer.SameAddress(n.URL, m.DataURL) && (numbered || slices.Contains(names, dfs.NodeID(n.ID))) {
			return dfs.NodeID(n.ID), nil
		}
	}
	for _, id := range names {
		node, member := c.dataNode(id), c.member(id)
		// A member at this address is a founder that starts late, or what is left of a lost server.
		elsewhere := member != nil && id != m.NameNodeID && member.URL != "" && member.URL != m.Self.URL()
		switch {
		case node == nil && !elsewhere: // the name is free
			return id, nil
		case node != nil && node.State == admin.StateDown:
			return "", dfs.Errorf(dfs.Conflict, "the cluster has a server %s at another address (%s), which is down; if this machine replaces it, run 'dfs admin server remove %s' and start again; otherwise choose another --id", id, dfs.HostOf(node.URL), id)
		case m.Asked != "":
			return "", dfs.Errorf(dfs.Conflict, "the cluster has a server %s at another address; choose another --id", id)
		}
	}
	return m.Self.ID(c.takenIDs()), nil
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
