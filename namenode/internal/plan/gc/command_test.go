package gc

import (
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A lot happens between a plan and the heartbeat that fetches it.
func TestNothingIsTaken(t *testing.T) {
	tests := map[string]func(*world){
		"the node came back and has not shown what it holds": func(w *world) { w.restart(1) },
		"the node is suspect":                                func(w *world) { w.liveness(1, fsm.Suspect) },
		"the chunk has gone":                                 func(w *world) { w.report(1, nil, []dfs.ChunkID{1}) },
	}
	for name, happens := range tests {
		w := newWorld(t, 2)
		ids := w.write("/f", 1)
		w.remove("/f")
		command := Command{Node: 1, Chunks: ids}
		if _, ok := command.Build(w.Freeze()); !ok {
			t.Fatal("it is not told before anything has happened")
		}
		happens(w)
		if got, ok := command.Build(w.Freeze()); ok {
			t.Errorf("%s: told %v", name, got)
		}
	}
	command := Command{Node: 9, Chunks: []dfs.ChunkID{1}}
	if got, ok := command.Build(newWorld(t, 1).Freeze()); ok {
		t.Errorf("a node that is not known is told %v", got)
	}
}
