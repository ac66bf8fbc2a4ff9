package leader

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
)

// askHistoryAgain is the shortest time between two requests to a DataNode for the newest leader that it has
// followed.
const askHistoryAgain = time.Second

// Histories records, for one term, the DataNodes that have followed a newer leader than this one: of a later
// generation (the cluster was restored or recovered since), or of a later term.
type Histories struct {
	mu          sync.Mutex
	requestedAt map[fsm.NodeNum]time.Time // when they were last asked; guarded by mu
	deserted    map[fsm.NodeNum]bool      // they have followed a leader of a later generation; guarded by mu
	ahead       map[fsm.NodeNum]bool      // they know of a term that a quorum has forgotten; guarded by mu
}

// newHistories returns empty Histories for a new term.
func newHistories() *Histories {
	return &Histories{requestedAt: make(map[fsm.NodeNum]time.Time), deserted: make(map[fsm.NodeNum]bool), ahead: make(map[fsm.NodeNum]bool)}
}

// forget drops what is known of a DataNode, whose number may be reused.
func (h *Histories) forget(num fsm.NodeNum) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.requestedAt, num)
	delete(h.deserted, num)
	delete(h.ahead, num)
}

// KnowsLaterTerm tells whether a DataNode has proved that a majority of the NameNodes was rolled back.
func (h *Histories) KnowsLaterTerm(num fsm.NodeNum) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ahead[num]
}

// MayAsk tells whether a DataNode may be dialled now to confirm its heartbeat. It limits the rate, because anybody
// can send heartbeats in a DataNode's name.
func (h *Histories) MayAsk(num fsm.NodeNum) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now := time.Now(); now.Sub(h.requestedAt[num]) >= askHistoryAgain {
		h.requestedAt[num] = now
		return true
	}
	return false
}

// RecordDeserted records that a DataNode has followed a leader of a later generation, and tells whether a majority
// of the DataNodes has. Any other DataNode counts towards the total only if it is in service and not healed.
func (h *Histories) RecordDeserted(state Reader, num fsm.NodeNum) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deserted[num] = true
	present, gone := 0, 0
	state.Read(func(s *fsm.State) {
		for _, node := range s.Nodes() {
			switch {
			case h.deserted[node.Num]:
				present++
				gone++
			case node.Service == fsm.InService && !node.Healed:
				present++
			}
		}
	})
	return 2*gone > present
}

// RecordLaterTerm notes that a DataNode has followed the leader of a later term, which a quorum has forgotten.
func (h *Histories) RecordLaterTerm(num fsm.NodeNum) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ahead[num] = true
}
