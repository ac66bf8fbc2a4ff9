package maintenance

import (
	"context"
	"math"
	"sync"
	"time"
)

const (
	// restFactor is how long commands pause on a busy node, as a multiple of the time that they have worked. So they
	// get a sixth of the node's time, however fast its disks are. Other nodes that copy chunks from this node take
	// about another sixth. Copies of large chunks use Config.RepairShare instead.
	restFactor = 5
	// maxRest bounds the pause after one batch, which may have spent its time waiting for a
	// node that hangs.
	maxRest = 3 * time.Second
	// busyLoad is the client load from which on a node counts as busy. Below it pauses are
	// shorter in proportion, so that an occasional request does not slow down a repair.
	busyLoad = 0.1
)

// clientLoad is how many requests of clients were being served on average, over about the
// last second.
type clientLoad struct {
	mu      sync.Mutex
	seconds float64   // the sum of the requests' durations; it decays by a factor of e each second
	at      time.Time // when seconds was last updated
}

// add counts a request that has just ended, and returns the load.
func (l *clientLoad) add(took time.Duration) float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	decay := math.Exp(-now.Sub(l.at).Seconds())
	l.seconds = l.seconds*decay + took.Seconds()
	l.at = now
	return l.seconds
}

// pacer holds the workers of one queue to their share of the time.
type pacer struct {
	clients *clientLoad

	mu      sync.Mutex
	charged time.Time // work up to this moment has earned its pause, so overlapping work counts once
	resume  time.Time // when the current pause ends
}

// restFactorOf returns the rest factor with which work gets share percent of the time: 25 gives 3. A share of 0
// selects the default, restFactor.
func restFactorOf(share int) float64 {
	if share == 0 {
		return restFactor
	}
	return float64(100-share) / float64(share)
}

// do runs work after the pause that earlier work has earned, unless ctx ends first. On a busy
// node, the work earns a pause that is factor times as long.
func (p *pacer) do(ctx context.Context, factor float64, work func()) {
	p.mu.Lock()
	pause := time.Until(p.resume)
	p.mu.Unlock()
	if pause > 0 {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
	began := time.Now()
	work()
	load := p.clients.add(0)      // adding no time only reads the load
	busy := min(1, load/busyLoad) // from 0 on an idle node to 1 on a busy node
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	worked := min(now.Sub(began), now.Sub(p.charged))
	earned := time.Duration(busy * factor * float64(worked))
	pending := max(0, p.resume.Sub(now)) // what is left of the pause that other workers have earned
	p.charged = now
	p.resume = now.Add(min(pending+earned, maxRest))
}
