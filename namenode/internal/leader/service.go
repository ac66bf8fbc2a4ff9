package leader

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	drainInterval = 250 * time.Millisecond
	// drainedAfter is how long a node must have been empty: an upload may have
	// been placed on it just before it was to be emptied.
	drainedAfter = time.Second
)

// Services decides which DataNodes are in service, which are emptied, and which
// are forgotten.
type Services struct {
	*group
	config    Config
	lock      contextLock   // held while a DataNode's service is changed, or the DataNode is forgotten
	surveys   chan struct{} // Current.Surveys: allows one requested scan of all chunks at a time
	stock     *Stock
	repair    *Repair
	stripes   *Stripes
	healed    *healed
	liveness  *Liveness
	flights   *Flights
	histories *Histories
}

// Change sets the service state of a DataNode (in service, draining or drained) to what change returns, and returns
// the node. Asking for the current state is no error.
func (v *Services) Change(ctx context.Context, id dfs.NodeID, change func(fsm.Service) fsm.Service, request fsm.RequestInfo) (node fsm.Node, err error) {
	if err := v.lock.take(ctx); err != nil {
		return node, err
	}
	defer v.lock.release()
	node, err = v.dataNode(ctx, id)
	if err != nil {
		return node, err
	}
	if _, responded := v.remembered(request, new(fsm.SetService)); responded { // a retry
		return node, nil
	}
	to := change(node.Service)
	if node.Service == fsm.InService && to == fsm.Draining {
		if err := v.stripes.prepareDrain(&node); err != nil {
			return node, err
		}
	}
	if _, err := v.Propose(ctx, &fsm.SetService{Node: node.Num, Service: to}, request); err != nil {
		return node, err
	}
	v.logger.Info("the service of a DataNode is changed", "id", id, "from", ServiceOf(node.Service), "to", ServiceOf(to))
	v.repair.Unsettle()
	return v.dataNode(ctx, id)
}

// CheckDrain returns an error if a drain of the DataNode could not finish in the cluster as it is. It changes nothing.
func (v *Services) CheckDrain(ctx context.Context, id dfs.NodeID) error {
	if err := v.lock.take(ctx); err != nil {
		return err
	}
	defer v.lock.release()
	node, err := v.dataNode(ctx, id)
	if err != nil {
		return err
	}
	if node.Service != fsm.InService { // its drain has begun already
		return nil
	}
	return v.stripes.checkDrain(&node)
}

// dataNode returns a row of the node table by ID. It returns dfs.NotFound only after confirming that the state is
// current.
func (v *Services) dataNode(ctx context.Context, id dfs.NodeID) (node fsm.Node, err error) {
	known := false
	look := func(s *fsm.State) { node, known = s.Node(id) }
	v.Read(look)
	if known {
		return node, nil
	}
	if err := v.ReadIndex(ctx); err != nil {
		return node, err
	}
	v.Read(look)
	if !known {
		return node, dfs.Errorf(dfs.NotFound, "there is no DataNode %s; dfs nodes lists them", id)
	}
	return node, nil
}

// evaluateDrains returns the task that marks draining DataNodes as drained once they are empty, and drained ones as
// draining again if they hold chunks.
func (v *Services) evaluateDrains() func() {
	emptySince := make(map[fsm.NodeNum]time.Time) // of the draining DataNodes that were empty in the previous round
	return func() {
		if v.lock.take(v.ctx) != nil {
			return // nobody leads any more
		}
		defer v.lock.release()
		now := time.Now()
		stillEmpty := make(map[fsm.NodeNum]time.Time)
		var changes []fsm.SetService
		v.Read(func(s *fsm.State) {
			for _, node := range s.Nodes() {
				switch {
				case node.Service == fsm.Draining && v.emptied(s, &node):
					first, known := emptySince[node.Num]
					if !known {
						first = now
					}
					stillEmpty[node.Num] = first
					if now.Sub(first) >= drainedAfter {
						changes = append(changes, fsm.SetService{Node: node.Num, Service: fsm.Drained})
					}
				case node.Service == fsm.Drained && !s.Empty(node.Num):
					changes = append(changes, fsm.SetService{Node: node.Num, Service: fsm.Draining})
				}
			}
		})
		emptySince = stillEmpty
		for i := range changes {
			if _, ok := v.Try("draining", &changes[i]); ok {
				v.repair.Unsettle()
				v.logger.Info("the service of a DataNode is changed", "id", v.nodeID(changes[i].Node), "to", ServiceOf(changes[i].Service))
			}
		}
	}
}

// emptied tells whether nothing lies on the node or is on its way to it.
func (v *Services) emptied(s *fsm.State, node *fsm.Node) bool {
	if !node.Inventoried || !s.Empty(node.Num) {
		return false
	}
	incoming := false
	note := func(target fsm.NodeNum) {
		if target == node.Num {
			incoming = true
		}
	}
	allChunks := func(u fsm.Open) int { return u.Chunks } // of each upload
	s.InFlight(allChunks, func(target fsm.NodeNum, _ int64) { note(target) })
	v.stock.inFlight(s, func(target fsm.NodeNum, _ int64, _ time.Time) { note(target) })
	return !incoming
}

// contextLock is a mutex whose wait ends with a context. Its capacity must be 1.
type contextLock chan struct{}

func (t contextLock) take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return dfs.Errorf(dfs.Timeout, "timed out waiting for a concurrent change; try again: %w", ctx.Err())
	}
}

func (t contextLock) release() { <-t }

// ServiceOf returns the name of a service state, as users see it.
func ServiceOf(service fsm.Service) string {
	switch service {
	case fsm.Draining:
		return protocol.StateDraining
	case fsm.Drained:
		return protocol.StateDrained
	}
	return protocol.InService
}

// StateOf returns the one word that an operator sees for a DataNode. Down and suspect take precedence over draining
// and drained.
func StateOf(node *fsm.Node) string {
	switch {
	case node.Liveness == fsm.Down:
		return protocol.StateDown
	case node.Liveness == fsm.Suspect:
		return protocol.StateSuspect
	case node.Service == fsm.Draining:
		return protocol.StateDraining
	case node.Service == fsm.Drained:
		return protocol.StateDrained
	}
	return protocol.StateUp
}
