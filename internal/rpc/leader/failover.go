package leader

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// A leader that hangs or has lost power closes no connection, and a try's timeout must be long enough for a leader
// that is only slow. To fail over sooner, a try that is overdue asks its NameNode whether it still leads (a probe).
// The try ends as soon as that NameNode does not confirm it and another one leads. The retry has the same request
// ID, as after a timeout.

const (
	// overdueAfter is how long a try waits before the first probe. No election is shorter.
	overdueAfter = 500 * time.Millisecond
	// maxLongPoll is how long a NameNode may hold a request that waits for events.
	// A try of such a request is overdue that much later.
	maxLongPoll = time.Second
	// probeInterval is the pause between two probes of a NameNode, however many tries wait for it.
	probeInterval = 250 * time.Millisecond
	// A probe that finds nobody is a miss, and costs a connection. toleratedMisses in a row last longer than an
	// election. After that the NameNodes are taken for overloaded, and the pause doubles up to maxProbeInterval.
	toleratedMisses  = 6
	maxProbeInterval = 4 * time.Second
	// stepDownGrace is how long a former leader that still responds has to finish its requests.
	// One of them may be the transfer of its leadership.
	stepDownGrace = time.Second
)

// failoverCause is the cause with which a try is ended in favour of another NameNode.
type failoverCause struct{ to string }

func (f *failoverCause) Error() string { return "no response, and " + f.to + " has taken over" }

// failoverWatch ends one try when the leadership has moved.
type failoverWatch struct {
	exchange   *peer.Exchange
	timer      *time.Timer    // nil if the try is not watched
	running    sync.WaitGroup // waits for the timer's function, if the timer has fired
	responding atomic.Bool    // the response has begun
}

// watchFailover watches a try at baseURL. The caller must call stop.
func (c *Caller) watchFailover(t *task, baseURL string, x *peer.Exchange) *failoverWatch {
	w := &failoverWatch{exchange: x}
	if !t.failsOver {
		return w
	}
	w.running.Add(1)
	w.timer = time.AfterFunc(t.longPoll+overdueAfter, func() {
		defer w.running.Done()
		if successor := c.awaitSuccessor(x.Context(), t, baseURL, w); successor != "" {
			x.Guard.Abort(&failoverCause{to: successor})
		}
	})
	return w
}

// stop ends the exchange, and waits for a probe that is under way.
func (w *failoverWatch) stop() {
	w.exchange.End()
	if w.timer != nil && !w.timer.Stop() {
		w.running.Wait()
	}
}

// awaitSuccessor probes until another NameNode has replaced the one at baseURL, and returns the new leader, or ""
// once ctx has ended. A former leader that is silent is given up at once. One that still responds gets
// stepDownGrace, and is not given up at all if its response has begun or the route needs no leader.
func (c *Caller) awaitSuccessor(ctx context.Context, t *task, baseURL string, w *failoverWatch) string {
	anonymous := t.route.Permission == protocol.Public || t.route.Permission == protocol.Joining
	target := probeTarget{baseURL: baseURL, anonymous: anonymous}
	var steppedDown time.Time
	for {
		switch found := c.probeShared(ctx, target); {
		case found.successor == "": // nobody else leads: go on waiting
			steppedDown = time.Time{}
		case !found.responds: // the old leader is gone
			return found.successor
		case w.responding.Load() || !t.needsLeader(): // the old leader can finish this try as a follower
		case steppedDown.IsZero(): // stepDownGrace begins
			steppedDown = time.Now()
		case time.Since(steppedDown) >= stepDownGrace:
			return found.successor
		}
		select {
		case <-ctx.Done():
			return ""
		case <-time.After(probeInterval):
		}
	}
}

// probeTarget is a NameNode that tries wait for.
type probeTarget struct {
	baseURL string
	// anonymous calls, such as a login, may lack the credentials to ask who leads. For them any
	// healthy NameNode replaces one that does not respond, and directs them to the leader.
	anonymous bool
}

// probeResult is what was found out about a probeTarget.
type probeResult struct {
	responds  bool
	successor string // base URL of another NameNode that leads, or ""
	at        time.Time
}

// probes lets all overdue tries of a Caller share their probes.
type probes struct {
	lock   chan struct{}               // held during a probe
	recent map[probeTarget]probeResult // guarded by lock
	last   time.Time                   // of the latest probe; guarded by lock
	misses int                         // probes in a row that have found nobody; guarded by lock
}

func newProbes() probes {
	return probes{lock: make(chan struct{}, 1), recent: make(map[probeTarget]probeResult)}
}

// probeShared is probe, unless there is a recent result, or the NameNode has just served another call as the leader.
func (c *Caller) probeShared(ctx context.Context, target probeTarget) probeResult {
	select {
	case c.probes.lock <- struct{}{}:
		defer func() { <-c.probes.lock }()
	case <-ctx.Done():
		return probeResult{}
	}
	if c.known.ledSince(target.baseURL, time.Now().Add(-overdueAfter)) {
		return probeResult{responds: true}
	}
	if time.Since(c.probes.last) > 2*maxProbeInterval { // no try has been overdue for a while
		c.probes.misses = 0
	}
	doublings := max(0, c.probes.misses-toleratedMisses)
	interval := min(probeInterval<<min(doublings, 8), maxProbeInterval) // the 8 keeps the shift from overflowing
	maps.DeleteFunc(c.probes.recent, func(_ probeTarget, r probeResult) bool { return time.Since(r.at) >= interval })
	if result, ok := c.probes.recent[target]; ok {
		return result
	}
	result := c.probe(ctx, target)
	if ctx.Err() != nil {
		return probeResult{} // cut short, so a silence means nothing
	}
	result.at = time.Now()
	c.probes.recent[target] = result
	c.probes.last = result.at
	if result.responds || result.successor != "" {
		c.probes.misses = 0
	} else {
		c.probes.misses++
	}
	return result
}

// probe asks the target whether it leads, and asks the other addresses only if the target does not confirm that. The
// target comes first because one of the other addresses may belong to the same NameNode.
func (c *Caller) probe(ctx context.Context, target probeTarget) probeResult {
	responds, leads := c.askRole(ctx, target, target.baseURL)
	if leads {
		return probeResult{responds: true}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	result := probeResult{responds: responds}
	var asking sync.WaitGroup
	var first sync.Once
	for _, other := range c.Endpoints() {
		if other == target.baseURL {
			continue
		}
		asking.Go(func() {
			if _, leads := c.askRole(ctx, target, other); leads {
				first.Do(func() { result.successor = other })
				cancel()
			}
		})
	}
	asking.Wait()
	return result
}

// askRole asks the NameNode at baseURL whether it leads, in a probe of target, and records the members and the leader
// that it learns. For an anonymous target it asks only for health, and takes a healthy NameNode for the leader.
func (c *Caller) askRole(ctx context.Context, target probeTarget, baseURL string) (responds, leads bool) {
	if target.anonymous {
		v := c.askBriefly(ctx, baseURL, protocol.Health, Request{})
		healthy := v.err == nil
		return healthy || v.rejected, healthy
	}
	var reply protocol.LeaderReply
	if v := c.askBriefly(ctx, baseURL, protocol.GetLeader, Request{Out: &reply}); v.err != nil {
		return v.rejected, false // a rejection is a response too
	}
	c.known.learn(reply)
	if !reply.Leads() {
		return true, false
	}
	if baseURL != target.baseURL && reply.Leader.URL == target.baseURL {
		return true, false // the target itself, at another address
	}
	c.known.recordLeader(baseURL, time.Now())
	return true, true
}
