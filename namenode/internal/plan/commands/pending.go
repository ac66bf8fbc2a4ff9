package commands

import (
	"iter"
	"sync"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Pending is what is in flight at one moment. It never changes.
type Pending struct {
	Open      []*Command            // those that Settle has not ended yet, oldest first
	Abandoned []*Command            // copies that have failed in the last Timeout; their replicas may still arrive
	Incoming  map[fsm.NodeNum]int64 // the sum of Command.Adds of the open commands
	Inherited bool                  // a trim of an earlier leader may still take a replica away

	counts  map[string]int                       // of the open commands, by kind
	trimmed func() map[dfs.ChunkID][]fsm.NodeNum // builds the map on first use
}

// Pending returns the commands in flight. It takes no lock.
func (q *Queue) Pending() *Pending { return q.pending.Load() }

// Count returns how many commands of a kind are open.
func (p *Pending) Count(kind string) int { return p.counts[kind] }

// Trimmed returns the DataNodes whose replica of a chunk has a pending trim.
func (p *Pending) Trimmed(id dfs.ChunkID) []fsm.NodeNum { return p.trimmed()[id] }

// WorkOf yields the work of those commands that have work of the type W.
func WorkOf[W any](list []*Command) iter.Seq[W] {
	return func(yield func(W) bool) {
		for _, c := range list {
			if work, ok := c.Work.(W); ok && !yield(work) {
				return
			}
		}
	}
}

// publish builds a new Pending from the entries, with inherited as its Inherited. The caller holds mu.
func (q *Queue) publish(inherited bool) {
	p := &Pending{Incoming: make(map[fsm.NodeNum]int64), Inherited: inherited, counts: make(map[string]int)}
	var trims []*Command
	for _, e := range q.entries {
		switch {
		case e.state != closed:
			p.Open = append(p.Open, &e.Command)
			p.Incoming[e.Node] += e.Adds
			p.counts[e.Kind]++
		case !e.trims(): // besides trims, only abandoned copies stay in the queue once they are closed
			p.Abandoned = append(p.Abandoned, &e.Command)
		}
		if e.trims() {
			trims = append(trims, &e.Command)
		}
	}
	p.trimmed = sync.OnceValue(func() map[dfs.ChunkID][]fsm.NodeNum {
		trimmed := make(map[dfs.ChunkID][]fsm.NodeNum, len(trims))
		for _, c := range trims {
			for _, id := range c.Trims {
				trimmed[id] = append(trimmed[id], c.Node)
			}
		}
		return trimmed
	})
	q.pending.Store(p)
}
