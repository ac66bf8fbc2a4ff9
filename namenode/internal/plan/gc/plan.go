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

// smallChunk is the size in bytes up to which DataNodes always pack chunks into shared files. A larger chunk may have
// a file of its own.
const smallChunk = dfs.BlockSize

// Cursor is where the last round stopped looking. The zero value is the beginning, and a round that reaches the
// end resets it to that.
type Cursor struct {
	garbage dfs.ChunkID
	node    fsm.NodeNum // whose orphans are looked at
	orphan  dfs.ChunkID
}

// Plan returns the replicas that are to be deleted now, besides those in pending: replicas that became garbage or
// orphans at the log index cutoff or earlier. It begins at the cursor, and advances it. A node is told to delete only
// what it has itself reported to hold, and only while its reports and the state agree. s must not change meanwhile.
func Plan(s *fsm.State, cutoff uint64, pending *commands.Pending, limits Limits, cursor *Cursor) []Command {
	p := newPlanner(s, cutoff, pending, limits)
	p.looksLeft = limits.Look
	p.lookAtGarbage(cursor)
	p.looksLeft = limits.Look // orphans get their own limit, so that much garbage does not starve them
	p.lookAtOrphans(cursor)
	var deletions []Command
	for _, num := range p.nodes {
		if len(p.planned[num]) > 0 {
			deletions = append(deletions, Command{num, p.planned[num]})
		}
	}
	return deletions
}

type replica struct {
	node  fsm.NodeNum
	chunk dfs.ChunkID
}

// planner is one round of Plan. Each node has a budget, and each deletion takes its cost from that budget.
type planner struct {
	state     *fsm.State
	cutoff    uint64
	hold      Hold
	fullCost  int                      // of deleting a chunk that is not small; a small chunk costs 1
	nodes     []fsm.NodeNum            // the Reliable nodes, in order
	threshold map[fsm.NodeNum]priority // the lowest priority of garbage that each node keeps
	pending   map[replica]bool         // replicas that an open command deletes already

	looksLeft       int                 // how many more chunks may be looked at
	budget          map[fsm.NodeNum]int // what is left on each node
	nodesWithBudget int
	planned         map[fsm.NodeNum][]dfs.ChunkID
}

func newPlanner(s *fsm.State, cutoff uint64, pending *commands.Pending, limits Limits) *planner {
	p := &planner{
		state: s, cutoff: cutoff, hold: limits.Hold, fullCost: max(1, limits.Small),
		threshold: make(map[fsm.NodeNum]priority), pending: make(map[replica]bool),
		budget: make(map[fsm.NodeNum]int), planned: make(map[fsm.NodeNum][]dfs.ChunkID),
	}
	census := limits.Census
	if census == nil {
		census = &Census{hold: limits.Hold}
	}
	pendingCost := make(map[fsm.NodeNum]int)
	for command := range commands.WorkOf[*Command](pending.Open) {
		for _, id := range command.remaining(s) {
			p.pending[replica{command.Node, id}] = true
			pendingCost[command.Node] += p.cost(id)
		}
	}
	for _, node := range plan.NodesOf(s) {
		if !node.Reliable() {
			continue
		}
		p.nodes = append(p.nodes, node.Num)
		p.threshold[node.Num] = census.threshold(&node.Node)
		if budget := limits.PerNode*p.fullCost - pendingCost[node.Num]; budget > 0 {
			p.budget[node.Num] = budget
			p.nodesWithBudget++
		}
	}
	return p
}

// cost returns the cost of deleting a chunk. A chunk of unknown size has the full cost: an orphan, or a chunk that no
// file ever had.
func (p *planner) cost(id dfs.ChunkID) int {
	if c, known := p.state.Chunk(id); known && c.Size > 0 && c.Size <= smallChunk {
		return 1
	}
	return p.fullCost
}

// takeLook counts one more chunk as looked at. It returns false once the limit is reached, or no node has budget
// left.
func (p *planner) takeLook() bool {
	p.looksLeft--
	return p.looksLeft >= 0 && p.nodesWithBudget > 0
}

// lookAtGarbage plans the deletion of old garbage from the cursor on, and advances the cursor.
func (p *planner) lookAtGarbage(cursor *Cursor) {
	reachedEnd := true
	p.state.OldGarbageAfter(cursor.garbage, p.cutoff, func(g fsm.Garbage) bool {
		if !p.takeLook() {
			reachedEnd = false
			return false
		}
		cursor.garbage = g.ID
		held := p.hold.priorityOf(p.state, &g)
		for _, num := range g.Replicas {
			if held < p.threshold[num] { // the node does not keep garbage of so low a priority
				p.delete(num, g.ID)
			}
		}
		return true
	})
	if reachedEnd {
		cursor.garbage = 0
	}
}

// lookAtOrphans plans the deletion of old orphans from the cursor on, node by node, and advances the cursor.
func (p *planner) lookAtOrphans(cursor *Cursor) {
	for _, num := range p.nodes {
		if num < cursor.node || p.budget[num] == 0 {
			continue
		}
		if num > cursor.node {
			cursor.node, cursor.orphan = num, 0
		}
		if nodeDone := p.lookAtOrphansOf(num, cursor); !nodeDone {
			return
		}
	}
	cursor.node, cursor.orphan = 0, 0
}

// lookAtOrphansOf plans the deletion of a node's orphans. It returns true when it has seen them all or used up the
// node's budget, and false when takeLook has ended the round.
func (p *planner) lookAtOrphansOf(num fsm.NodeNum, cursor *Cursor) (nodeDone bool) {
	nodeDone = true
	p.state.OrphansAfter(num, cursor.orphan, func(o fsm.Orphan) bool {
		if !p.takeLook() {
			nodeDone = false
			return false
		}
		cursor.orphan = o.ID
		// An ID that was never issued comes from a history that this state lacks, and a recovery may want it back.
		if o.Issued && o.Since <= p.cutoff {
			held := p.hold.priorityOf(p.state, &fsm.Garbage{ID: o.ID, Since: o.Since})
			if held < p.threshold[num] {
				p.delete(num, o.ID)
			}
		}
		return p.budget[num] > 0
	})
	return nodeDone
}

// delete plans the deletion of one replica, if its node has budget left, is not deleting it already, and has
// reported it.
func (p *planner) delete(num fsm.NodeNum, id dfs.ChunkID) {
	if p.budget[num] == 0 || p.pending[replica{num, id}] || !p.state.Reported(num, id) {
		return
	}
	p.planned[num] = append(p.planned[num], id)
	p.budget[num] = max(0, p.budget[num]-p.cost(id))
	if p.budget[num] == 0 {
		p.nodesWithBudget--
	}
}
