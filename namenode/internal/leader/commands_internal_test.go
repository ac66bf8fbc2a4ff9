package leader

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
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
		if freeSpace := node.Free - stillToCopy(queue.Pending(), &node, chunkOf); freeSpace != 100 {
			t.Errorf("after %d copies, there is room for %d bytes", done, freeSpace)
		}
	}
}

// A command that fails or is refused comes again within five seconds, for as long as that goes on, and
// never at once. No survey is needed for that.
func TestCommandsAreGivenAgain(t *testing.T) {
	for kind, cause := range map[string]func(*leader, []*dataNode){
		protocol.CommandCopy: func(l *leader, nodes []*dataNode) {
			l.put("/f", nodes[0])
			l.apply(&fsm.SetReplication{Path: pathOf("/f"), Replication: 2})
		},
		protocol.CommandTrim: func(l *leader, nodes []*dataNode) {
			l.put("/f", nodes...)
			l.apply(&fsm.SetReplication{Path: pathOf("/f"), Replication: 1})
		},
		protocol.CommandDelete: func(l *leader, nodes []*dataNode) {
			l.put("/f", nodes[0])
			l.apply(&fsm.Delete{Path: pathOf("/f")})
		},
	} {
		for _, status := range []string{protocol.ResultFailed, protocol.ResultBusy} {
			t.Run(kind+" "+status, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := lead(t, func(c *setup) {
						c.SurveyPause = time.Minute
						c.set(clusterconfig.ReclaimGrace, "0")
					})
					nodes := l.start("dn1", "dn2")
					refuse := func(status string) (times []time.Time) {
						for _, n := range nodes {
							n.mu.Lock()
							n.refuses, times = status, append(times, n.toldAt...)
							n.mu.Unlock()
						}
						return slices.SortedFunc(slices.Values(times), time.Time.Compare)
					}
					refuse(status)
					cause(l, nodes)
					time.Sleep(5 * time.Minute)
					times := append(refuse(""), time.Now())
					if len(times) < 40 {
						t.Fatalf("%d commands in five minutes", len(times)-1)
					}
					for i := 1; i < len(times); i++ {
						if gap := times[i].Sub(times[i-1]); gap > 5*time.Second || gap < commands.Pause && i < len(times)-1 {
							t.Errorf("command %d comes %s after the one before", i, gap)
						}
					}
					time.Sleep(10 * time.Second)
					if open := l.queue.Pending().Open; len(open) > 0 {
						t.Errorf("the DataNodes obey again, and yet %+v is open", open[0])
					}
				})
			})
		}
	}
}
