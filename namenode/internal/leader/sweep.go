package leader

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
)

const (
	purgeInterval = 200 * time.Millisecond
	purgeLimit    = 500 // names and chunks in one entry
	sweepInterval = 200 * time.Millisecond
	sweepLimit    = 2000 // chunks looked at by one entry: a millisecond of everybody's time
)

// purge removes deleted names and chunks from the state, in batches. No client waits for that, so it pauses between
// batches, and takes about a third of the log's time at most.
func (g *group) purge() {
	for more := true; more && g.ctx.Err() == nil; {
		g.Read(func(s *fsm.State) { more = s.Purgeable() })
		if more {
			began := time.Now()
			_, more = g.Try("purge", &fsm.Purge{Limit: purgeLimit})
			g.rest(min(2*time.Since(began), purgeInterval))
		}
	}
}

func (g *group) rest(d time.Duration) {
	select {
	case <-time.After(d):
	case <-g.ctx.Done():
	}
}

// sweep removes what still refers to forgotten DataNodes.
func (g *group) sweep() {
	var forgotten []fsm.NodeNum
	g.Read(func(s *fsm.State) { forgotten = s.Forgotten() })
	for _, num := range forgotten {
		for more := true; more && g.ctx.Err() == nil; {
			result, ok := g.Try("sweeping a DataNode", &fsm.SweepNode{Node: num, Limit: sweepLimit})
			more = ok && result.More
		}
	}
}
