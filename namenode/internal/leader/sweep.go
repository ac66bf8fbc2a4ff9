package leader

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
)

const (
	purgeInterval = 200 * time.Millisecond
	purgeLimit    = 500 // names and chunks in one entry
	sweepInterval = 200 * time.Millisecond
	sweepLimit    = 2000 // chunks that one entry examines, which takes each NameNode about a millisecond
)

// purge removes deleted names and chunks from the state, in batches. No client waits for that, so it pauses between
// batches, and takes about a third of the log's time at most.
func (g *group) purge() {
	for g.ctx.Err() == nil {
		var purgeable bool
		g.Read(func(s *fsm.State) { purgeable = s.Purgeable() })
		if !purgeable {
			return
		}
		began := time.Now()
		_, ok := g.Try("purge", &fsm.Purge{Limit: purgeLimit})
		g.rest(min(2*time.Since(began), purgeInterval))
		if !ok {
			return
		}
	}
}

// rest sleeps for d, or until the term ends.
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
