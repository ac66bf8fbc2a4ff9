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
	needed  int                // how many targets must hold the chunk before slower ones may be given up
	began   time.Time
	grace   time.Duration   // counted from began: the least time that a DataNode gets, unless it is known to be slow
	callOff <-chan struct{} // a receive ends the race, unless a target holds the chunk already; may be nil
	// local is a target on the client's machine, or "". Its bytes cross no link, so the others are not compared with it.
	local dfs.NodeID
}

// race runs the puts, and returns their errors when all have ended, or nil if the race was called off. A straggler
// that is given up gets ErrSlow, and is remembered in SlowNodes.
func (d *Caller) race(r race) []error {
	type result struct {
		target int // index in r.targets
		err    error
	}
	results := make(chan result, len(r.targets))
	pending := make(map[dfs.NodeID]bool, len(r.targets))
	for i, target := range r.targets {
		pending[target.ID] = true
		go func() { results <- result{i, r.put(i)} }()
	}
	errs := make([]error, len(r.targets))
	var (
		deadline       <-chan time.Time // for the stragglers; nil until there are some
		stored         int              // targets that hold the chunk
		storedRemotely int              // the same, without r.local
		gaveUp         bool             // the deadline has passed
		calledOff      bool
	)
	for running := len(r.targets); running > 0; {
		select {
		case <-r.callOff:
			calledOff = true
			r.callOff = nil
			r.cancel()
		case <-deadline:
			gaveUp = true
			r.cancel()
		case got := <-results:
			running--
			id := r.targets[got.target].ID
			delete(pending, id)
			errs[got.target] = got.err
			switch {
			case got.err == nil:
				r.callOff = nil // too late to call the race off
				stored++
				if id != r.local {
					storedRemotely++
				}
			case gaveUp:
				errs[got.target] = ErrSlow
				d.Slow.mark(id)
			}
			// The running puts are stragglers only if at least as many remote targets have succeeded: if most targets
			// are slow, the cluster is slow. So of three remote targets, the third gets a deadline after two successes.
			onlyStragglersLeft := running > 0 && stored >= r.needed && storedRemotely >= running
			if onlyStragglersLeft && deadline == nil {
				took := time.Since(r.began)
				grace := max(r.grace, stragglerFactor*took)
				if d.Slow.allSlow(pending) {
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
