package leader

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

// goneSeen bounds for how long a leader must have led before it re-encodes stripes without a DataNode
// that is down: after an outage of the whole cluster, all of them have been unresponsive for long.
const goneSeen = 10 * time.Minute

// dataNodes returns the DataNodes of a frozen state, with all that the leader knows of them, for the planners of
// commands. withShards counts the shards that are on their way to a DataNode as taking space.
func (d *Repair) dataNodes(state *fsm.State, withShards bool) []plan.Node {
	nodes := d.flights.nodesIn(state, withShards)
	rows := plan.NodeRows(nodes)
	d.healed.mark(rows)
	now, settings, disks := time.Now(), d.settings(), d.flights.disks.reports()
	clock, ledLong := d.clock(), now.Sub(d.began) >= min(settings.Duration(clusterconfig.RecodeAfter), goneSeen)
	for i := range nodes {
		n := &nodes[i]
		n.Healed = rows[i].Healed
		n.Writable = n.Writable && n.TakesCommands()
		n.Expected = !n.ExpectedUntil(d.now()).IsZero() // the state's time stands still while nothing is changed
		n.Replaced = d.replaced.has(&n.Node)
		n.Steady = d.watched.steady(&n.Node, now.Add(-settings.Duration(clusterconfig.TrimDelay)))
		n.Flapping = d.watched.flapping(n.Num, now)
		switch failingSince := disks[n.Num].failingSince; {
		case n.State() == plan.Maintenance:
		case !failingSince.IsZero():
			n.WrittenOff = now.Sub(failingSince) >= settings.Duration(clusterconfig.RecodeAfter)
		case n.State() == plan.Down:
			n.WrittenOff = ledLong && clock.Sub(n.LastHeartbeat) >= settings.Duration(clusterconfig.RecodeAfter)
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

// viewOf is a frozen state as repair looks at it.
func (d *Repair) viewOf(state *fsm.State, withShards bool) repair.View {
	view := repair.ViewOf(state)
	view.Nodes = d.dataNodes(state, withShards)
	if view.Pairs.Used {
		view.Pairs.Nodes = d.pairNodes()
	}
	return view
}
