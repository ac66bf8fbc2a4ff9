package leader

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Only replicas with other content are to be verified, and none while the leader's own history is in doubt.
func TestReusedChunkIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, nil)
		n := l.start("dn1")[0]
		same, longer, other := l.put("/same", n), l.put("/longer", n), l.put("/other", n)
		l.until("the replicas are reported", 3*l.Beat(), func() bool { return l.Freeze().Reported(l.node(n.id).Num, other) })
		n.stop()
		synctest.Wait()
		node := l.node(n.id)
		d := &comparer{group: l.fakeGroup.group()}
		d.dataNodes = holding{chunks: map[dfs.ChunkID]protocol.ChunkInfo{same: {Size: 1}, longer: {Size: 2}, other: {Size: 1, CRC32C: 7}, other + 100: {Size: 5}}}
		found := must(d.compare(node))

		for rolledBack, want := range map[bool][]dfs.ChunkID{false: {longer, other}, true: nil} {
			idle := l.newLeader(t.Context(), DefaultConfig(), l.fakeGroup, noDataNodes{})
			idle.self.SetStatus(nil)
			if rolledBack {
				idle.self.SetStatus(&health.Status{Findings: []health.Finding{{Cause: health.RolledBack}}})
			}
			idle.queue.Add(time.Now(), found...)
			var got []dfs.ChunkID
			for _, command := range idle.Commands(t.Context(), node.Num, 1) {
				if command.Kind == protocol.CommandVerify {
					got = append(got, command.Chunk)
				}
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("rolled back %t: %v are verified, want %v", rolledBack, got, want)
			}
		}
	})
}

// holding is DataNodes that all hold the same chunks.
type holding struct {
	noDataNodes
	chunks map[dfs.ChunkID]protocol.ChunkInfo
}

func (h holding) Stat(fsm.Node, []dfs.ChunkID) (map[dfs.ChunkID]protocol.ChunkInfo, error) {
	return h.chunks, nil
}
