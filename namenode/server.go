package namenode

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// endpoints is the table of everything this server answers, but for metrics.
// See api.Reply for what is answered.
func (n *NameNode) endpoints() []api.Endpoint {
	own := []api.Endpoint{
		{Route: protocol.TakeSnapshot, Serve: n.backups.takeSnapshot},
		{Route: protocol.BackupCluster, Serve: n.backups.backupCluster},
		{Route: protocol.AcceptClock, Serve: n.acceptClock},
		{Route: protocol.RequireEncryption, Serve: n.requireEncryption},
		{Route: protocol.Identity, Serve: n.getIdentity},
		{Route: protocol.Reach, Serve: n.reachFor},
		{Route: protocol.Health, Serve: discreet(n.health)},
		{Route: protocol.Ready, Serve: discreet(n.ready)},
	}
	all := slices.Concat(
		n.namespace.Endpoints(), n.nodes.Endpoints(), n.members.Endpoints(), n.security.Endpoints(),
		n.webhooks.Endpoints(), n.overview.Endpoints(), n.settings.Endpoints(), n.inspection.Endpoints(), own,
	)
	for i := range all {
		all[i] = n.overview.Noting(all[i]) // records an admin's changes as events
	}
	return all
}
