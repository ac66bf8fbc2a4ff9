package leader

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
)

// Liveness is the task that marks DataNodes as suspect or down when their heartbeats stop. It measures running time
// (see doc.go), so only the time counts in which this leader was able to hear them.
type Liveness struct {
	*group
	suspectAfter time.Duration
	contacts     *DataNodeContacts // is told who is down

	mu      sync.Mutex
	seen    map[fsm.NodeNum]time.Time // last heartbeat, in running time; guarded by mu
	waiting map[fsm.NodeNum]int       // heartbeats that wait for the log; guarded by mu
}

func newLiveness(g *group, config Config, contacts *DataNodeContacts) *Liveness {
	return &Liveness{
		group: g, suspectAfter: config.SuspectAfter, contacts: contacts,
		seen: make(map[fsm.NodeNum]time.Time), waiting: make(map[fsm.NodeNum]int),
	}
}

// Saw takes note of a heartbeat.
func (l *Liveness) Saw(num fsm.NodeNum) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen[num] = l.running.Now()
}

// excuse keeps a DataNode from counting as unresponsive until end is called. It covers the time in which a heartbeat
// waits for the leader's response, because the DataNode sends no other heartbeat meanwhile.
func (l *Liveness) excuse(num fsm.NodeNum) (end func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting[num]++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.waiting[num]--
		if l.waiting[num] == 0 {
			delete(l.waiting, num)
		}
		if _, known := l.seen[num]; known { // not if it was forgotten meanwhile
			l.seen[num] = l.running.Now()
		}
	}
}

func (l *Liveness) forget(num fsm.NodeNum) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.seen, num)
}

// evaluate is one round of the task.
func (l *Liveness) evaluate() {
	var changes []fsm.NodeLiveness
	for _, node := range l.unresponsive() {
		changes = append(changes, fsm.NodeLiveness{Node: node.Num, Liveness: node.evaluated})
		if node.evaluated == fsm.Down {
			l.contacts.Lost(node.ID)
		}
		l.logger.Warn("DataNode is unresponsive", "id", node.ID, "for", node.unresponsiveFor.Round(time.Millisecond), "down", node.evaluated == fsm.Down)
	}
	if len(changes) > 0 {
		l.Try("liveness", &fsm.SetLiveness{Nodes: changes})
	}
}

// unresponsiveNode is a DataNode whose liveness is worse than the state says.
type unresponsiveNode struct {
	fsm.Node
	evaluated       fsm.Liveness // what the state should say
	unresponsiveFor time.Duration
}

// unresponsive returns the DataNodes whose liveness must be lowered. It also starts the timers of new ones.
func (l *Liveness) unresponsive() (unresponsive []unresponsiveNode) {
	now := l.running.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	// Read the state under mu, so that a DataNode which is forgotten meanwhile is not added to seen again.
	l.Read(func(s *fsm.State) {
		for _, node := range s.Nodes() {
			last, known := l.seen[node.Num]
			if !known || l.waiting[node.Num] > 0 { // new to this leader, or excused: its timeout starts now
				l.seen[node.Num] = now
				continue
			}
			if evaluated := l.livenessAfter(now.Sub(last)); evaluated > node.Liveness { // Up < Suspect < Down
				unresponsive = append(unresponsive, unresponsiveNode{node, evaluated, now.Sub(last)})
			}
		}
	})
	return unresponsive
}

// livenessAfter returns the liveness of a DataNode that has sent no heartbeat for so long.
func (l *Liveness) livenessAfter(unresponsiveFor time.Duration) fsm.Liveness {
	switch {
	case unresponsiveFor > l.settings().Duration(clusterconfig.DownAfter):
		return fsm.Down
	case unresponsiveFor > l.suspectAfter:
		return fsm.Suspect
	}
	return fsm.Up
}
