package nodes

import (
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/api/security"
)

// Table serves the requests of DataNodes, and the requests about them. It is named after the node table.
type Table struct {
	api.Backend
	Security *security.Security // is told which version of the security settings each DataNode has
}

// Endpoints lists the routes that Table serves.
func (t *Table) Endpoints() []api.Endpoint {
	return []api.Endpoint{
		{Route: protocol.Heartbeat, Serve: t.heartbeat},
		{Route: protocol.FindStripe, Serve: t.findStripe},
		{Route: protocol.FindSiblings, Serve: t.findSiblings},
		{Route: protocol.ListNodes, Serve: t.listNodes},
		{Route: protocol.DrainNode, Serve: t.drainNode},
		{Route: protocol.UndrainNode, Serve: t.undrainNode},
		{Route: protocol.SetMaintenance, Serve: t.setMaintenance},
		{Route: protocol.ForgetNode, Serve: t.forgetNode},
		{Route: protocol.ReportUnreachable, Serve: t.reportUnreachable},
	}
}
