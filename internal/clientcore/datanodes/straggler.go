package datanodes

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// ErrSlow says that a DataNode was given up because the other replicas were much faster. It
// may still store the chunk.
var ErrSlow = dfs.Errorf(dfs.Timeout, "it is much slower than the other DataNodes")

// stragglerFactor is how many times as long as the other replicas a write may take, at least, before it is given up
// as a straggler.
const stragglerFactor = 4

// race is the writes of one chunk to several DataNodes, each by a request of its own.
type race struct {
	targets []protocol.Target
	put     func(i int) error  // writes to one of them
	cancel  context.CancelFunc // ends all puts
	needed  int                // as in Chunk
	began   time.Time
	grace   time.Duration   // from began: the least that a DataNode gets, unless it is known to be slow
	callOff <-chan struct{} // ends the race while nobody holds the chunk; may be nil
	// local is a target whose speed is no standard for the others, as its bytes cross no link; may be "".
	local dfs.NodeID
}

// race runs the puts, and returns their errors when all have ended, or nil if the race was called off. A straggler
// that is given up gets ErrSlow, and is remembered in SlowNodes.
func (d *Caller) race(r race) []error {
	type result struct {
		at  int
		err error
	}
	results := make(chan result, len(r.targets))
	pending := make(map[dfs.NodeID]bool, len(r.targets))
	for i, target := range r.targets {
		pending[target.ID] = true
		go func() { results <- result{i, r.put(i)} }()
	}
	errs := make([]error, len(r.targets))
	var deadline <-chan time.Time
	stored, witnesses, gaveUp, calledOff := 0, 0, false, false
	for left := len(r.targets); left > 0; {
		select {
		case <-r.callOff:
			calledOff, r.callOff = true, nil
			r.cancel()
		case <-deadline:
			gaveUp = true
			r.cancel()
		case got := <-results:
			left--
			id := r.targets[got.at].ID
			delete(pending, id)
			switch errs[got.at] = got.err; {
			case got.err == nil:
				stored, r.callOff = stored+1, nil
				if id != r.local {
					witnesses++
				}
			case gaveUp:
				errs[got.at] = ErrSlow
				d.Slow.mark(id)
			}
			// The remaining puts get a deadline once enough targets hold the chunk, and the witnesses (the remote
			// targets that hold it) are at least as many as the remaining puts. If most targets are slow, the
			// cluster is slow. So with three remote targets, the third gets a deadline when two have succeeded.
			if deadline == nil && left > 0 && stored >= r.needed && witnesses >= left {
				took := time.Since(r.began)
				grace := max(r.grace, stragglerFactor*took)
				if d.Slow.hasAll(pending) {
					grace = stragglerFactor * took
				}
				deadline = time.After(grace - took)
			}
		}
	}
	if calledOff {
		return nil
	}
	return errs
}
