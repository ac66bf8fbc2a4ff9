package leader

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

// healed remembers the DataNodes that are down and whose chunks are all fully replicated elsewhere, until the state
// records that too. An entry is tied to the DataNode's last heartbeat, so a new heartbeat voids it.
type healed struct {
	*group

	mu         sync.Mutex
	heartbeats map[fsm.NodeNum]time.Time // the last heartbeat of each healed DataNode, as in the state; guarded by mu
}

func newHealed(g *group) *healed {
	return &healed{group: g, heartbeats: make(map[fsm.NodeNum]time.Time)}
}

// record notes that a DataNode is healed, and returns true unless that was known already.
func (h *healed) record(num fsm.NodeNum, heartbeat time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	known := h.heartbeats[num].Equal(heartbeat)
	h.heartbeats[num] = heartbeat
	return !known
}

func (h *healed) forget(num fsm.NodeNum) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.heartbeats, num)
}

// mark sets Healed on the nodes that only the leader knows to be healed.
func (h *healed) mark(nodes []fsm.Node) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range nodes {
		n := &nodes[i]
		last, known := h.heartbeats[n.Num]
		if known && n.Liveness == fsm.Down && n.LastHeartbeat.Equal(last) {
			n.Healed = true
		}
	}
}

// knownNodes returns the node table, with Healed set as mark does.
func (h *healed) knownNodes() []fsm.Node {
	nodes := h.nodes()
	h.mark(nodes)
	return nodes
}

// MissedByNobody tells whether a DataNode is down and need not come back.
func MissedByNobody(node *fsm.Node) bool {
	return node.Liveness == fsm.Down && (node.Service == fsm.Drained || node.Healed)
}

// heal marks as healed the DataNodes that were down during a survey, and without which every chunk has its replicas.
// Until they report again they do not count as down. The leader notes that at once, and then proposes it to the
// state.
func (d *Repair) heal(surveyed []fsm.Node, report *repair.Report) {
	unneeded := make(map[fsm.NodeNum]time.Time) // with the last heartbeat of each
	for i := range surveyed {
		n := &surveyed[i]
		if n.Liveness == fsm.Down && n.Service != fsm.Drained && !report.Needed[n.Num] {
			unneeded[n.Num] = n.LastHeartbeat
		}
	}
	for _, n := range d.group.nodes() {
		last, found := unneeded[n.Num]
		stillDown := n.Liveness == fsm.Down && n.LastHeartbeat.Equal(last) // it has not reported since the survey
		if !found || !stillDown || n.Healed {
			continue
		}
		if d.healed.record(n.Num, last) {
			d.logger.Info("a DataNode is down, and all its chunks are fully re-replicated", "id", n.ID)
		}
		d.Try("settling a DataNode", &fsm.SettleNode{Node: n.Num})
	}
}
