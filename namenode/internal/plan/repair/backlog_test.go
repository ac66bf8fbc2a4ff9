package repair

import (
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (s *sim) planCopies() []Copy {
	s.settle()
	plan := s.backlog.PlanCopies(s.view(), s.repairs, s.random)
	s.queue.Add(s.clock, CopyCommands(plan)...)
	return plan
}

func TestCopiesAreBoundedByCost(t *testing.T) {
	for _, c := range []struct {
		size int64
		want int
	}{
		{1, 512}, {16 << 10, 512}, {64 << 10, 128}, {1 << 20, 8}, {dfs.DefaultChunkSize, 2}, {dfs.MaxChunkSize, 2},
	} {
		w := newWorld(2).capacity(1e7, 1e7)
		for range 600 {
			w.chunk(w.file(2, 1)).Size = c.size
		}
		s := newSim(t, w, 1)
		s.repairs.PerTarget = 2
		s.survey()
		if first, second := len(s.planCopies()), len(s.planCopies()); first != c.want || second != 0 {
			t.Errorf("%+v: %d copies, then %d", c, first, second)
		}
	}
}

// One survey is enough for far more chunks than its report lists. Those with one replica come
// first, and those that no node can take stand in nobody's way.
func TestBacklogNeedsOneSurvey(t *testing.T) {
	const hopeless, urgent, others = maxSkipped + 10, 3000, 5000
	w := newWorld(4)
	for range hopeless {
		w.chunk(w.file(2, 1, 4)).Size = 2 << 45
	}
	for range others {
		w.chunk(w.file(3, 1, 2, 4)).Size = 1
	}
	for range urgent {
		w.chunk(w.file(2, 2, 4)).Size = 1
	}
	w.set(fsm.Down, 4)
	s := newSim(t, w, 1)
	s.survey()
	var copies []Copy
	for range 10 {
		copies = append(copies, s.planCopies()...)
		s.carryOut()
	}
	if report := w.survey(); report.Under != hopeless || len(copies) != urgent+others {
		t.Fatalf("%d copies were made, and %d chunks lack one", len(copies), report.Under)
	}
	if last := copies[len(copies)-1]; last.Wanted != 3 {
		t.Errorf("a chunk with one replica came last: %+v", last)
	}
	if open, _ := s.backlog.Open(); open != 0 {
		t.Errorf("%d chunks are still looked at", open)
	}
}

// Surplus keeps its age over surveys, and only while each of them finds it.
func TestBacklogKeepsTheTrimDelay(t *testing.T) {
	const count = 5000
	w := newWorld(3)
	for range count {
		w.chunk(w.file(2, 1, 2, 3)).Size = 1
	}
	w.node(1).Service = fsm.Draining
	s := newSim(t, w, 1)
	plan := func(after time.Duration, want int) {
		t.Helper()
		s.clock = s.clock.Add(after)
		trims := s.backlog.PlanTrims(s.trimView(s.survey()))
		if s.addTrims(trims); len(trims) != want {
			t.Fatalf("%d trims are planned, want %d", len(trims), want)
		}
	}
	plan(0, 0)
	w.files[7].Replication = 3
	plan(time.Second, 0)
	w.files[7].Replication = 2
	plan(s.delay-time.Second-1, 0)
	plan(1, count-1)
	plan(s.delay, 1)
}

func TestSmallChunksAreBalancedInBatches(t *testing.T) {
	const small = chunkSize / 1000
	w := newWorld(3).capacity(20, 20, 20)
	for range 6000 {
		id := w.file(2)
		w.chunk(id).Size = small
		w.put(id, 1)
		w.put(id, 2)
	}
	s := newSim(t, w, 1)
	s.balancer = NewBalancer(4 * small)
	for range 20 {
		s.clock = s.clock.Add(time.Second)
		s.carryOut()
		s.settle()
		view := s.trimView(s.survey())
		s.addTrims(s.backlog.PlanTrims(view))
		s.queue.Add(s.clock, CopyCommands(s.balancer.PlanMoves(s.trimView(view.Report), s.moves, s.random))...)
	}
	if fills := w.fills(); slices.Max(fills)-slices.Min(fills) > 0.02 || w.survey().Over > 0 {
		t.Errorf("the nodes are filled to %v", fills)
	}
}
