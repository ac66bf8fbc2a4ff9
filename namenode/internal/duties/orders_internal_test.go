package duties

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/commands"
	"github.com/dfs-go/dfs-go/namenode/internal/repair"
)

// Counted as both used and on its way, a copy would make a DataNode refuse writes that fit.
func TestReportedCopiesTakeNoMoreRoom(t *testing.T) {
	queue := commands.New(time.Now())
	for id := range dfs.ChunkID(10) {
		chunk := fsm.Chunk{ID: id, Size: 100}
		queue.Add(time.Now(), repair.CopyCommands([]repair.Copy{{Chunk: chunk, Target: 1}, {Chunk: chunk, Target: 2}})...)
	}
	for done := range dfs.ChunkID(11) {
		node := fsm.Node{Num: 1, Free: 1100 - 100*int64(done)}
		chunkOf := func(id dfs.ChunkID) (fsm.Chunk, bool) {
			if id < done {
				return fsm.Chunk{Replicas: []fsm.NodeNum{1, 3}}, true
			}
			return fsm.Chunk{Replicas: []fsm.NodeNum{2, 3}}, true
		}
		if room := node.Free - stillToCopy(queue.Pending(), &node, chunkOf); room != 100 {
			t.Errorf("after %d copies, there is room for %d bytes", done, room)
		}
	}
}
