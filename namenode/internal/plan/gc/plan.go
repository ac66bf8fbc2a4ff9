package gc

import (
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

// Limits bound one round of planning.
type Limits struct {
	Look    int // pieces of garbage, and orphans, that are looked at
	PerNode int // deletions under way on one node
	// Small is how many deletions of small chunks count as one: a DataNode marks those as deleted
	// in the file that they share. 0 means 1.
	Small int
	Hold  Hold // what is not deleted yet
	// Census is a recent count of the Hold. Without it, all garbage counts as used space.
	Census *Census
}

// smallChunk is the size in bytes up to which DataNodes pack every chunk. A larger one may have a file.
const smallChunk = dfs.BlockSize

// Cursor is where the last round stopped looking. The zero value is the beginning, and a round that reaches the
// end resets it to that.
type Cursor struct {
	garbage dfs.ChunkID
	node    fsm.NodeNum // whose orphans are looked at
	orphan  dfs.ChunkID
}

// Plan returns what is to be deleted now, besides what is under way: replicas
// that have been garbage or orphans since the log index cutoff or longer.
// A node is told only what it has itself reported to hold, and only while its
// reports and the state agree. The state must not change meanwhile.
func Plan(s *fsm.State, cutoff uint64, pending *commands.Pending, limits Limits, cursor *Cursor) []Command {
	p := newPlanner(s, cutoff, pending, limits)
	p.look = limits.Look
	p.lookAtGarbage(cursor)
	p.look = limits.Look // orphans get their own limit, so that much garbage does not starve them
	p.lookAtOrphans(cursor)
	var commands []Command
	for _, num := range p.nodes {
		if len(p.planned[num]) > 0 {
			commands = append(commands, Command{num, p.planned[num]})
		}
	}
	return commands
}

type replica struct {
	node  fsm.NodeNum
	chunk dfs.ChunkID
}

type planner struct {
	state   *fsm.State
	cutoff  uint64
	issued  map[replica]bool    // to be deleted already
	look    int                 // how many more chunks may be looked at
	whole   int                 // the cost of a deletion; that of a small chunk is 1
	nodes   []fsm.NodeNum       // that can be told anything, in order
	budget  map[fsm.NodeNum]int // cost of the deletions that may be added on each of them
	free    int                 // how many nodes have budget left
	planned map[fsm.NodeNum][]dfs.ChunkID

	hold    Hold
	affords map[fsm.NodeNum]priority // the lowest priority of garbage that each node keeps
}

func newPlanner(s *fsm.State, cutoff uint64, pending *commands.Pending, limits Limits) *planner {
	p := &planner{
		state: s, cutoff: cutoff, issued: make(map[replica]bool), hold: limits.Hold, whole: max(1, limits.Small),
		budget: make(map[fsm.NodeNum]int), planned: make(map[fsm.NodeNum][]dfs.ChunkID), affords: make(map[fsm.NodeNum]priority),
	}
	census := limits.Census
	if census == nil {
		census = &Census{hold: limits.Hold}
	}
	underWay := make(map[fsm.NodeNum]int) // their cost
	for o := range commands.WorkOf[*Command](pending.Open) {
		for _, id := range o.left(s) {
			p.issued[replica{o.Node, id}] = true
			underWay[o.Node] += p.cost(id)
		}
	}
	for _, node := range plan.NodesOf(s) {
		if !node.Reliable() {
			continue
		}
		p.nodes = append(p.nodes, node.Num)
		p.affords[node.Num] = census.affords(&node.Node)
		if room := limits.PerNode*p.whole - underWay[node.Num]; room > 0 {
			p.budget[node.Num] = room
			p.free++
		}
	}
	return p
}

// cost is that of deleting a chunk. The size of orphans, and of chunks that no file had, is not known.
func (p *planner) cost(id dfs.ChunkID) int {
	if c, known := p.state.Chunk(id); known && c.Size > 0 && c.Size <= smallChunk {
		return 1
	}
	return p.whole
}

// goOn counts one more chunk as looked at. It returns false once the limit is reached, or no node has budget
// left.
func (p *planner) goOn() bool {
	p.look--
	return p.look >= 0 && p.free > 0
}

// lookAtGarbage plans the deletion of old garbage from the cursor on, and advances the cursor.
func (p *planner) lookAtGarbage(cursor *Cursor) {
	reachedEnd := true
	p.state.OldGarbageAfter(cursor.garbage, p.cutoff, func(g fsm.Garbage) bool {
		if reachedEnd = p.goOn(); !reachedEnd {
			return false
		}
		cursor.garbage = g.ID
		held := p.hold.priorityOf(p.state, &g)
		for _, num := range g.Replicas {
			if held < p.affords[num] { // the node does not keep garbage of so low a priority
				p.delete(num, g.ID)
			}
		}
		return true
	})
	if reachedEnd {
		cursor.garbage = 0
	}
}

// lookAtOrphans does the same for orphans, node by node.
func (p *planner) lookAtOrphans(cursor *Cursor) {
	for _, num := range p.nodes {
		if num < cursor.node || p.budget[num] == 0 {
			continue
		}
		if num > cursor.node {
			cursor.node, cursor.orphan = num, 0
		}
		if !p.orphansOf(num, cursor) {
			return
		}
	}
	cursor.node, cursor.orphan = 0, 0
}

// orphansOf plans the deletion of a node's orphans. It returns true when it has seen them all or used up the
// node's budget, and false when goOn has ended the round.
func (p *planner) orphansOf(num fsm.NodeNum, cursor *Cursor) (reachedEnd bool) {
	reachedEnd = true
	p.state.OrphansAfter(num, cursor.orphan, func(o fsm.Orphan) bool {
		if reachedEnd = p.goOn(); !reachedEnd {
			return false
		}
		cursor.orphan = o.ID
		// An ID that was never issued comes from a history that this state lacks, and a recovery may want it back.
		if o.Issued && o.Since <= p.cutoff && p.hold.priorityOf(p.state, &fsm.Garbage{ID: o.ID, Since: o.Since}) < p.affords[num] {
			p.delete(num, o.ID)
		}
		return p.budget[num] > 0
	})
	return reachedEnd
}

// delete plans one deletion, if the node may be told to and has budget left.
func (p *planner) delete(num fsm.NodeNum, id dfs.ChunkID) {
	if p.budget[num] == 0 || p.issued[replica{num, id}] || !p.state.Reported(num, id) {
		return
	}
	p.planned[num] = append(p.planned[num], id)
	if p.budget[num] = max(0, p.budget[num]-p.cost(id)); p.budget[num] == 0 {
		p.free--
	}
}
