package leader

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
)

// replaced is the unresponsive DataNodes for each of which a new one has registered since. Only this
// leader knows it. It ends for a node when that reports again.
type replaced struct {
	mu    sync.Mutex
	since map[fsm.NodeNum]time.Time // last heartbeat, as the state has it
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
		unresponsive := n.Liveness == fsm.Down || n.Liveness == fsm.Suspect && n.Inventoried // a new one is suspect until it reports
		switch {
		case !unresponsive || n.Service != fsm.InService || n.Healed:
		case r.since[n.Num].Equal(n.LastHeartbeat):
			still[n.Num] = n.LastHeartbeat
		case chosen == nil || n.Liveness == fsm.Down:
			chosen = n
		}
	}
	if chosen != nil {
		still[chosen.Num] = chosen.LastHeartbeat
	}
	r.since = still
}

func (r *replaced) has(n *fsm.Node) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, known := r.since[n.Num]
	return known && last.Equal(n.LastHeartbeat)
}

// RecordNewNode is told of each DataNode that registers for the first time.
func (d *Repair) RecordNewNode() {
	d.replaced.add(d.healed.knownNodes())
	d.Unsettle()
}
