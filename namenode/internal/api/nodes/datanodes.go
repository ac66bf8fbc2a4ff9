package nodes

import (
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/api/security"
)

// Table answers the calls of DataNodes, and those about them.
type Table struct {
	api.Backend
	Security *security.Security // is told by which enrolment each DataNode works
}

// Endpoints says which calls are answered here.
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
