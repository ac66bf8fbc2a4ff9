package repair

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/fsmtest"
)

func TestTargetWithoutRoom(t *testing.T) {
	for name, test := range map[string]struct {
		set      func(*fsm.Node)
		hopeless bool
	}{
		"all is well":                 {func(*fsm.Node) {}, false},
		"it is full":                  {func(n *fsm.Node) { n.Writable = false }, true},
		"it lacks room for the chunk": {func(n *fsm.Node) { n.Free = chunkSize - 1 }, true},
		"it has just enough room":     {func(n *fsm.Node) { n.Free = chunkSize }, false},
	} {
		w := newWorld(5).set(fsm.Down, 3)
		w.file(3, 1, 2, 3)
		c := w.plan(wide(), 1)[0]
		test.set(w.node(c.Target))
		if needed, obstacle := CheckCopies(w.view())(&c, nil); !needed || (obstacle != "") != test.hopeless {
			t.Errorf("%s: needed is %t, and the obstacle %q", name, needed, obstacle)
		}
	}
}

// TestFailedCopyGoesElsewhere has a target that does not do what it is told.
func TestFailedCopyGoesElsewhere(t *testing.T) {
	begin := time.Unix(1000, 0)
	for seed := range uint64(20) {
		w := newWorld(5).set(fsm.Down, 3)
		w.file(3, 1, 2, 3)
		l := newQueue()
		plan := func() Copy {
			t.Helper()
			copies := w.planCopies(l, wide(), dice(seed))
			if len(copies) != 1 {
				t.Fatalf("%+v", copies)
			}
			return copies[0]
		}
		first := plan()
		l.Add(begin, CopyCommands([]Copy{first})...)
		if again := w.planCopies(l, wide(), dice(seed)); len(again) != 0 {
			t.Fatalf("ordered twice: %+v", again)
		}
		w.abandon(l, begin.Add(time.Minute))
		if second := plan(); second.Target == first.Target {
			t.Fatalf("again to %d", second.Target)
		}
		w.free[9-first.Target] = 0 // of nodes 4 and 5 the other
		if copies := w.planCopies(l, wide(), dice(seed)); len(copies) != 1 || copies[0].Target != first.Target {
			t.Fatalf("there is no other node, and yet: %+v", copies)
		}
	}
}

// stateWith makes a state with nodes, of which the named ones hold the only
// chunk of a file.
func stateWith(t *testing.T, count int, holders ...fsm.NodeNum) *fsmtest.Machine {
	t.Helper()
	m := fsmtest.New(t)
	m.Time = time.Unix(1000, 0)
	for _, id := range []dfs.NodeID{"dn1", "dn2", "dn3", "dn4"}[:count] {
		m.Register(id)
	}
	m.Apply(&fsm.BeginUpload{Path: fsmtest.Path(t, "/d/f"), Replication: 3, ChunkSize: 1024, Targets: [][]fsm.NodeNum{holders}})
	m.Apply(&fsm.Commit{Upload: 1, Final: true, Chunks: []fsm.StoredChunk{{ID: 1, Size: 9, Nodes: holders}}})
	return m
}

func TestNeededIn(t *testing.T) {
	down := func(num fsm.NodeNum) fsm.Command {
		return &fsm.SetLiveness{Nodes: []fsm.NodeLiveness{{Node: num, Liveness: fsm.Down}}}
	}
	added := func(num fsm.NodeNum) fsm.Command {
		return &fsm.Heartbeats{Reports: []fsm.NodeReport{{Node: num, Incarnation: 1, Seq: 1, Added: []dfs.ChunkID{1}}}}
	}
	tests := []struct {
		name     string
		commands []fsm.Command
		want     bool
	}{
		{"nothing happened", nil, true},
		{"the target has it", []fsm.Command{added(3)}, false},
		{"another has it, so that there are enough", []fsm.Command{added(4)}, false},
		{"another has it, but one more is down", []fsm.Command{added(4), down(1)}, true},
		{"the target is to be emptied", []fsm.Command{&fsm.SetService{Node: 3, Service: fsm.Draining}}, false},
		{"another has it, but one is to be emptied", []fsm.Command{added(4), &fsm.SetService{Node: 1, Service: fsm.Draining}}, true},
		{"the target is down", []fsm.Command{down(3)}, false},
		{"the file is deleted", []fsm.Command{&fsm.Delete{Path: fsmtest.Path(t, "/d/f")}}, false},
	}
	for _, test := range tests {
		m := stateWith(t, 4, 1, 2)
		for _, c := range test.commands {
			m.Apply(c)
		}
		c := Copy{Chunk: fsm.Chunk{ID: 1}, Wanted: 3, Target: 3, Sources: []fsm.NodeNum{1}}
		if got := needs(ViewOf(m.Freeze()), &c); got != test.want {
			t.Errorf("%s: %v", test.name, got)
		}
	}
	m := stateWith(t, 2, 1, 2)
	if needs(ViewOf(m.Freeze()), &Copy{Chunk: fsm.Chunk{ID: 99}, Wanted: 3, Target: 1}) || needs(ViewOf(m.Freeze()), &Copy{Chunk: fsm.Chunk{ID: 1}, Wanted: 3, Target: 9}) {
		t.Error("a copy of what is not known")
	}
}

// TestNeededMoves is about copies of chunks that have enough replicas.
func TestNeededMoves(t *testing.T) {
	tests := []struct {
		name                string
		set                 func(*world)
		move, misplacedness bool // whether each is still needed
	}{
		{"nothing happened", func(*world) {}, true, true},
		{"the other rack has one", func(w *world) { w.put(1, 4) }, false, false},
		{"the node moved from has none", func(w *world) { w.drop(1, 1); w.put(1, 5) }, false, true},
		{"one is lacking", func(w *world) { w.drop(1, 1) }, true, true},
		{"one is too many", func(w *world) { w.put(1, 5) }, false, true},
		{"the target is down", func(w *world) { w.set(fsm.Down, 3) }, false, false},
		{"the target has it", func(w *world) { w.put(1, 3) }, false, false},
		{"the node moved from is to be emptied", func(w *world) { w.node(1).Service = fsm.Draining }, true, true},
	}
	for _, test := range tests {
		w := newWorld(5).racks("a", "a", "b", "b", "a")
		w.file(2, 1, 2)
		test.set(w)
		// For the move all is one rack, so that nothing is wrong with the chunk.
		misplaced := Copy{Chunk: *w.chunk(1), Kind: Misplaced, Wanted: 2, Target: 3, Sources: nums(1, 1)}
		if got := needs(w.view(), &misplaced); got != test.misplacedness {
			t.Errorf("%s: on another rack is needed: %v", test.name, got)
		}
		w.racks("", "", "", "", "")
		move := Copy{Chunk: *w.chunk(1), From: 1, Wanted: 2, Target: 3, Sources: nums(1, 1)}
		if got := needs(w.view(), &move); got != test.move {
			t.Errorf("%s: the move is needed: %v", test.name, got)
		}
	}
}

// The view of a real state is what the tables above assume.
func TestViewOf(t *testing.T) {
	m := stateWith(t, 3, 1, 2)
	report := Survey(ViewOf(m.Freeze()), 10, nil)
	if report.Files != 1 || report.Chunks != 1 || report.Under != 1 || report.Problems[0].Files[0] != "/d/f" || report.InService != 3 {
		t.Fatalf("%+v", report)
	}
	m.Apply(&fsm.Delete{Path: fsmtest.Path(t, "/d"), Recursive: true})
	if report := Survey(ViewOf(m.Freeze()), 10, nil); report.Files != 0 || report.Chunks != 0 || !report.Healthy() {
		t.Fatalf("what was deleted counts: %+v", report)
	}
}
