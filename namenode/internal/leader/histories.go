package leader

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
)

// askHistoryAgain is how long a DataNode is not asked again whom it has believed.
const askHistoryAgain = time.Second

// Histories is what DataNodes have said in one leadership of whom they have believed.
type Histories struct {
	mu          sync.Mutex
	requestedAt map[fsm.NodeNum]time.Time // when they were last asked; guarded by mu
	deserted    map[fsm.NodeNum]bool      // they have believed a leader of a later generation; guarded by mu
	ahead       map[fsm.NodeNum]bool      // they have believed a later term than a quorum knows; guarded by mu
}

// newHistories returns those of a leadership that begins.
func newHistories() *Histories {
	return &Histories{requestedAt: make(map[fsm.NodeNum]time.Time), deserted: make(map[fsm.NodeNum]bool), ahead: make(map[fsm.NodeNum]bool)}
}

// forget has whoever gets the number of a DataNode begin anew.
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

// MayAsk bounds how often a DataNode is dialled because of what is said
// in its name.
func (h *Histories) MayAsk(num fsm.NodeNum) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now := time.Now(); now.Sub(h.requestedAt[num]) >= askHistoryAgain {
		h.requestedAt[num] = now
		return true
	}
	return false
}

// RecordDeserted takes note that a DataNode has believed a later generation, and tells
// whether most of those that are not gone for good have.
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

// RecordLaterTerm takes note of a DataNode that has proved a later term than a quorum knows.
func (h *Histories) RecordLaterTerm(num fsm.NodeNum) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ahead[num] = true
}
