package repair

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

// Copy is a replica to be made.
type Copy struct {
	Chunk   fsm.Chunk   // as it was when the copy was planned
	Kind    Kind        // what is wrong with the chunk; 0 for a move
	From    fsm.NodeNum // of a move: the node whose replica is to go afterwards
	Wanted  int         // replicas
	Target  fsm.NodeNum
	Sources []fsm.NodeNum // best first
}

// CopyCommands returns the queue commands that carry out a plan.
func CopyCommands(plan []Copy) (list []commands.Command) {
	for _, c := range plan {
		list = append(list, commands.Command{Node: c.Target, Kind: protocol.CommandCopy, Adds: c.Chunk.Size, Work: &c})
	}
	return list
}

// CheckCopies returns the check for the command queue. A copy is needed while the chunk is in use and still has
// the problem that the copy was planned for, and the target is live, in service and does not hold the chunk.
func CheckCopies(view View) commands.Check[*Copy] {
	f := newFleet(&view)
	return func(c *Copy, _ *protocol.CommandResult) (needed bool, obstacle string) {
		if target := f.node(c.Target); !target.Writable || target.Free < c.Chunk.Size {
			obstacle = "the target has no free space"
		}
		return f.needsCopy(c), obstacle
	}
}

// needsCopy tells whether a planned copy is still needed; see CheckCopies.
func (f *fleet) needsCopy(c *Copy) bool {
	chunk, known := f.view.Chunk(c.Chunk.ID)
	deleted := !known || chunk.Refs == 0
	if deleted || !f.node(c.Target).Serving() || slices.Contains(chunk.Replicas, c.Target) {
		return false
	}
	p := Problem{Chunk: chunk, Wanted: c.Wanted}
	f.evaluate(&p)
	switch {
	case p.Coded():
		return false
	case len(p.Serving) < c.Wanted:
		return true
	case c.From != 0: // a move for balancing
		return p.Kind == noProblem && slices.Contains(p.Serving, c.From)
	}
	return c.Kind == Misplaced && !f.onRackOf(p.Serving, c.Target)
}

// targets is where copies of a chunk are under way, and where they have failed lately.
type targets struct{ ongoing, failed []fsm.NodeNum }

func targetsOf(pending *commands.Pending) map[dfs.ChunkID]targets {
	found := make(map[dfs.ChunkID]targets, pending.Count(protocol.CommandCopy))
	for c := range commands.WorkOf[*Copy](pending.Open) {
		t := found[c.Chunk.ID]
		t.ongoing = append(t.ongoing, c.Target)
		found[c.Chunk.ID] = t
	}
	for c := range commands.WorkOf[*Copy](pending.Abandoned) {
		t := found[c.Chunk.ID]
		t.failed = append(t.failed, c.Target)
		found[c.Chunk.ID] = t
	}
	return found
}
