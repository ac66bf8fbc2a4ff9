package fsm

import (
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// SetMaintenance says for how long a DataNode is expected back when it is down. There are two such periods: an
// operator's maintenance, and the wait for a restart. A restart leaves the maintenance as it is.
type SetMaintenance struct {
	Node    NodeNum
	Seconds int64 // from the time of the entry; 0 ends the maintenance, and the wait for a restart too
	Restart bool  // the node announces that it is stopping; the wait ends with its next start
}

func (c *SetMaintenance) code(x *codec.Coder) {
	codec.Node(x, &c.Node)
	x.Int(&c.Seconds)
	x.Bool(&c.Restart)
}

func (c *SetMaintenance) apply(tx *transaction) (Result, error) {
	if c.Seconds < 0 || c.Seconds > int64(dfs.MaxMaintenance.Seconds()) {
		return Result{}, dfs.Errorf(dfs.Invalid, "maintenance lasts for up to 7 days, not %d seconds", c.Seconds)
	}
	var until int64
	if c.Seconds > 0 {
		until = min(tx.clock+1000*c.Seconds, maxClock)
	}
	return Result{Node: c.Node}, tx.store.Nodes.SetMaintenance(c.Node, until, c.Restart)
}
