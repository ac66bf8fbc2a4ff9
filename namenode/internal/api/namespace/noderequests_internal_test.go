package namespace

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestQuestionsAreShared: what commits ask the same DataNode goes together, a
// DataNode that does not answer keeps nobody else waiting, and one that answers
// wrongly fails only those who asked it.
func TestQuestionsAreShared(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		var w batch.Workers
		t.Cleanup(w.Close)
		type call struct {
			ids    []dfs.ChunkID
			failed chan error
		}
		begun := make(chan call, 100)
		q := &nodeRequests{start: w.Start, ask: func(node fsm.Node, ids []dfs.ChunkID) (Holding, error) {
			if node.ID == "slow" {
				c := call{ids, make(chan error)}
				begun <- c
				if err := <-c.failed; err != nil {
					return nil, err
				}
			}
			all := make(Holding)
			for _, id := range ids {
				all[id] = protocol.ChunkInfo{ID: id}
			}
			return all, nil
		}}
		ask := func(node dfs.NodeID, ids ...dfs.ChunkID) <-chan error {
			done := make(chan error, 1)
			go func() {
				held, err := q.begin(t.Context(), fsm.Node{ID: node, URL: "http://" + string(node)}, ids)()
				for _, id := range ids {
					if _, ok := held[id]; !ok && err == nil {
						err = fmt.Errorf("nothing is said of chunk %s", id)
					}
				}
				done <- err
			}()
			return done
		}
		waiting := func(want int) {
			virtual.Eventually(t, "the questions wait", func() bool {
				q.mu.Lock()
				queue := q.queues[nodeAddress{"slow", "http://slow"}]
				q.mu.Unlock()
				return queue.Waiting() == want
			})
		}
		first := ask("slow", 1)
		one := <-begun
		second := ask("slow", 4)
		waiting(1)
		third := ask("slow", 5, 6)
		waiting(2)
		if err := <-ask("quick", 7); err != nil {
			t.Fatalf("a question to another DataNode: %v", err)
		}
		close(one.failed)
		together := <-begun
		if !slices.Equal(together.ids, []dfs.ChunkID{4, 5, 6}) {
			t.Fatalf("asked together: %v", together.ids)
		}
		no := errors.New("no")
		together.failed <- no
		for i, done := range []<-chan error{first, second, third} {
			if err := <-done; i == 0 && err != nil || i > 0 && !errors.Is(err, no) {
				t.Errorf("question %d: %v", i+1, err)
			}
		}
		many := make([]dfs.ChunkID, 2*dfs.MaxChunksPerReport+1)
		for i := range many {
			many[i] = dfs.ChunkID(i + 1)
		}
		if err := <-ask("quick", many...); err != nil {
			t.Error(err)
		}
		w.Close()
		if len(q.queues) != 0 {
			t.Errorf("%d queues are left over", len(q.queues))
		}
	})
}
