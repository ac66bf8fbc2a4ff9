package leader

import (
	"maps"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
)

const (
	// A DataNode is flapping if it has come back from being down flapReturns times within flapWindow.
	flapWindow  = time.Hour
	flapReturns = 2
)

// watchedNodes is what a leader remembers of the coming and going of DataNodes.
// Its zero value has seen none. It is safe for concurrent use.
type watchedNodes struct {
	mu    sync.Mutex
	known map[fsm.NodeNum]*watchedNode
}

type watchedNode struct {
	changed     time.Time // when it was last seen to come, go or start anew
	liveness    fsm.Liveness
	incarnation uint64
	down        bool        // it was seen down, and has not been up since
	returns     []time.Time // when it came back from being down; the last flapReturns times
}

// look records the current state of the DataNodes, and tells whether any has come, gone or restarted since the last
// call.
func (w *watchedNodes) look(nodes []fsm.Node, now time.Time) (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.known == nil {
		w.known = make(map[fsm.NodeNum]*watchedNode)
	}
	present := make(map[fsm.NodeNum]bool, len(nodes))
	for i := range nodes {
		present[nodes[i].Num] = true
	}
	// Drop the DataNodes that were forgotten, because their numbers may be reused.
	maps.DeleteFunc(w.known, func(num fsm.NodeNum, _ *watchedNode) bool { return !present[num] })
	for i := range nodes {
		n := &nodes[i]
		seen := w.known[n.Num]
		isNew := seen == nil
		if isNew {
			seen = new(watchedNode)
			w.known[n.Num] = seen
		}
		if isNew || !seen.matches(n) {
			seen.liveness, seen.incarnation = n.Liveness, n.Incarnation
			seen.changed = now
			changed = true
		}
		switch {
		case n.Liveness == fsm.Down:
			seen.down = true
		case n.Liveness == fsm.Up && seen.down:
			seen.down = false
			seen.returns = append(seen.returns, now)
			seen.returns = seen.returns[max(0, len(seen.returns)-flapReturns):]
		}
	}
	return changed
}

// matches tells whether a DataNode still has the recorded liveness and process.
func (seen *watchedNode) matches(n *fsm.Node) bool {
	return seen.liveness == n.Liveness && seen.incarnation == n.Incarnation
}

// steady tells whether a DataNode has not come, gone or restarted after the given time.
func (w *watchedNodes) steady(n *fsm.Node, since time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := w.known[n.Num]
	return seen != nil && seen.matches(n) && !seen.changed.After(since)
}

// flapping tells whether a node has come back more than once lately.
func (w *watchedNodes) flapping(num fsm.NodeNum, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := w.known[num]
	return seen != nil && len(seen.returns) == flapReturns && now.Sub(seen.returns[0]) < flapWindow
}
