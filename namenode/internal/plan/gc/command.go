package gc

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

// Command lists chunks that a DataNode is to delete.
type Command struct {
	Node   fsm.NodeNum
	Chunks []dfs.ChunkID
}

// Commands turns the result of Plan into commands for the queue, each with at most protocol.MaxCommandChunks chunks.
func Commands(deletions []Command) (list []commands.Command) {
	for _, deletion := range deletions {
		for chunks := range slices.Chunk(deletion.Chunks, protocol.MaxCommandChunks) {
			work := &Command{deletion.Node, chunks}
			list = append(list, commands.Command{Node: work.Node, Kind: protocol.CommandDelete, Work: work})
		}
	}
	return list
}

// remaining returns the chunks that the node still holds.
func (c *Command) remaining(s *fsm.State) []dfs.ChunkID {
	return slices.DeleteFunc(slices.Clone(c.Chunks), func(id dfs.ChunkID) bool { return !s.Reported(c.Node, id) })
}

// CheckIn returns the check for the command queue: a deletion is needed while the node holds one of its chunks in s.
func CheckIn(s *fsm.State) commands.Check[*Command] {
	return func(c *Command, _ *protocol.CommandResult) (needed bool, obstacle string) {
		return len(c.remaining(s)) > 0, ""
	}
}

// Build returns the delete command for the chunks that the node still holds in s. It returns false if none are left,
// or if the node is not Reliable.
func (c *Command) Build(s *fsm.State) (protocol.Command, bool) {
	row, known := s.NodeByNum(c.Node)
	node := plan.Node{Node: row}
	if !known || !node.Reliable() {
		return protocol.Command{}, false
	}
	chunks := c.remaining(s)
	slices.Sort(chunks)
	return protocol.Command{Kind: protocol.CommandDelete, Chunks: chunks}, len(chunks) > 0
}
