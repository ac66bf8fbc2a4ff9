package leader

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
)

// replaced remembers the unresponsive DataNodes for which a new DataNode has registered since. Only this leader
// knows them. An entry is tied to the DataNode's last heartbeat, so a new heartbeat voids it.
type replaced struct {
	mu         sync.Mutex
	heartbeats map[fsm.NodeNum]time.Time // the last heartbeat of each, as in the state
}

// add counts a newly registered DataNode as the replacement of one unresponsive DataNode that has none yet. It
// prefers one that is down to one that is suspect.
func (r *replaced) add(nodes []fsm.Node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	still := make(map[fsm.NodeNum]time.Time)
	var chosen *fsm.Node
	for i := range nodes {
		n := &nodes[i]
		fellSilent := n.Liveness == fsm.Suspect && n.Inventoried // a new DataNode is suspect too, until it reports
		unresponsive := fellSilent || n.Liveness == fsm.Down
		switch {
		case !unresponsive || n.Service != fsm.InService || n.Healed: // needs no replacement
		case r.heartbeats[n.Num].Equal(n.LastHeartbeat): // has one already
			still[n.Num] = n.LastHeartbeat
		case chosen == nil || n.Liveness == fsm.Down:
			chosen = n
		}
	}
	if chosen != nil {
		still[chosen.Num] = chosen.LastHeartbeat
	}
	r.heartbeats = still
}

func (r *replaced) has(n *fsm.Node) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, known := r.heartbeats[n.Num]
	return known && last.Equal(n.LastHeartbeat)
}

// RecordNewNode is told of each DataNode that registers for the first time.
func (d *Repair) RecordNewNode() {
	d.replaced.add(d.healed.knownNodes())
	d.Unsettle()
}
