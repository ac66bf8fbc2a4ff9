package leader

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

// minLeadToRecode is how long a leader must have led before it re-encodes stripes without a DataNode that is down,
// unless recode-after is shorter. After an outage of the whole cluster, every DataNode seems long gone.
const minLeadToRecode = 10 * time.Minute

// These name the values of the parameter withShards.
const withShardSpace, withoutShardSpace = true, false

// dataNodes returns the DataNodes of a frozen state, with all that the leader knows of them, for the planners of
// commands. withShards counts the shards that are on their way to a DataNode as taking space.
func (d *Repair) dataNodes(state *fsm.State, withShards bool) []plan.Node {
	nodes := d.flights.nodesIn(state, withShards)
	rows := plan.NodeRows(nodes)
	d.healed.mark(rows)
	now, settings, disks := time.Now(), d.settings(), d.flights.disks.reports()
	clusterTime := d.clock()
	recodeAfter := settings.Duration(clusterconfig.RecodeAfter)
	ledLongEnough := now.Sub(d.began) >= min(recodeAfter, minLeadToRecode)
	for i := range nodes {
		n := &nodes[i]
		n.Healed = rows[i].Healed
		if !n.TakesCommands() {
			n.Writable = false
		}
		n.Expected = !n.ExpectedUntil(d.now()).IsZero() // not by the state's time, which lags in an idle cluster
		n.Replaced = d.replaced.has(&n.Node)
		n.Steady = d.watched.steady(&n.Node, now.Add(-settings.Duration(clusterconfig.TrimDelay)))
		n.Flapping = d.watched.flapping(n.Num, now)
		switch failingSince := disks[n.Num].failingSince; {
		case n.State() == plan.Maintenance: // never written off
		case !failingSince.IsZero():
			n.WrittenOff = now.Sub(failingSince) >= recodeAfter
		case n.State() == plan.Down:
			n.WrittenOff = ledLongEnough && clusterTime.Sub(n.LastHeartbeat) >= recodeAfter
		}
	}
	return nodes
}

// watch notes DataNodes that have come, gone or restarted, and then asks for a survey.
func (d *Repair) watch() {
	if d.watched.look(d.group.nodes(), time.Now()) {
		d.Unsettle() // a DataNode that returns may bring surplus replicas
	}
}

// viewOf returns the planners' view of a frozen state. withShards is as for dataNodes.
func (d *Repair) viewOf(state *fsm.State, withShards bool) repair.View {
	view := repair.ViewOf(state)
	view.Nodes = d.dataNodes(state, withShards)
	if view.Pairs.Used {
		view.Pairs.Nodes = d.pairNodes()
	}
	return view
}
