package nodes

import (
	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// TableConfig is what the handlers need.
type TableConfig struct {
	ID        dfs.NodeID // of this NameNode
	MetaDir   string
	ClusterID func() dfs.ClusterID
	State     *member.Proposer
	Leading   func() *TableLeadership // nil while another NameNode leads
	Alone     func() bool             // this NameNode is the only one with a vote
	Fatal     func(error)             // is told why the process must end
	Logger    hclog.Logger
	// Stamp is told by which enrolment a DataNode works, and returns the one that is current.
	Stamp func(node dfs.NodeID, its string) string
}

// TableLeadership is what a leader knows of DataNodes, from its election to its loss.
type TableLeadership struct {
	*leader.Duties
	Term      uint64 // in which it leads; orders are fenced with it
	Contacts  *leader.DataNodeContacts
	Histories *Histories
}

// Table answers the calls of DataNodes, and those about them.
type Table struct {
	TableConfig
}

// NewTable returns a Table.
func NewTable(config TableConfig) *Table { return &Table{TableConfig: config} }

// Endpoints says which calls are answered here. No call may come before New.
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

// generation returns that of the state.
func (t *Table) generation() (generation uint64) {
	t.State.Read(func(s *fsm.State) { generation = s.Generation() })
	return generation
}

func (t *Table) duties() *leader.Duties {
	if l := t.Leading(); l != nil {
		return l.Duties
	}
	return nil
}
