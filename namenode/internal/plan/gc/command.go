package gc

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

// Command is chunks that a node is to give up.
type Command struct {
	Node   fsm.NodeNum
	Chunks []dfs.ChunkID
}

// Commands returns the queue commands that carry out a plan.
func Commands(plan []Command) (list []commands.Command) {
	for _, o := range plan {
		for chunks := range slices.Chunk(o.Chunks, protocol.MaxCommandChunks) {
			list = append(list, commands.Command{Node: o.Node, Kind: protocol.CommandDelete, Work: &Command{o.Node, chunks}})
		}
	}
	return list
}

// left returns the chunks that the node still holds.
func (o *Command) left(s *fsm.State) []dfs.ChunkID {
	return slices.DeleteFunc(slices.Clone(o.Chunks), func(id dfs.ChunkID) bool { return !s.Reported(o.Node, id) })
}

// CheckIn returns the check for the command queue: a deletion is needed while the node holds one of its chunks.
func CheckIn(s *fsm.State) commands.Check[*Command] {
	return func(o *Command, _ *protocol.CommandResult) (bool, string) { return len(o.left(s)) > 0, "" }
}

// Build returns the command for the node, if s is a state in which it may be told.
func (o *Command) Build(s *fsm.State) (protocol.Command, bool) {
	row, known := s.NodeByNum(o.Node)
	if node := (plan.Node{Node: row}); !known || !node.Reliable() {
		return protocol.Command{}, false
	}
	chunks := o.left(s)
	slices.Sort(chunks)
	return protocol.Command{Kind: protocol.CommandDelete, Chunks: chunks}, len(chunks) > 0
}
