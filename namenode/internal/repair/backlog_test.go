package repair

import (
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (s *sim) batching(nums ...fsm.NodeNum) *sim {
	for _, num := range nums {
		s.ledger.SetBatching(num, true)
	}
	return s
}

func (s *sim) planCopies() []Copy {
	s.settle()
	plan := s.backlog.PlanCopies(s.view(), s.w.placement(s.ledger), s.ledger, s.repairs, s.random)
	s.ledger.Add(plan, s.clock)
	return plan
}

func TestCopiesAreBoundedByCost(t *testing.T) {
	for _, c := range []struct {
		size     int64
		batching bool
		want     int
	}{
		{1, true, 512}, {16 << 10, true, 512}, {64 << 10, true, 128}, {1 << 20, true, 8}, {dfs.DefaultChunkSize, true, 2}, {dfs.MaxChunkSize, true, 2},
		{1, false, 2},
	} {
		w := newWorld(2).capacity(1e7, 1e7)
		for range 600 {
			w.chunk(w.file(2, 1)).Size = c.size
		}
		s := newSim(t, w, 1)
		s.ledger.SetBatching(2, c.batching)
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
		w.chunk(w.file(2, 1, 4)).Size = 2 << 30
	}
	for range others {
		w.file(3, 1, 2, 4)
	}
	for range urgent {
		w.file(2, 2, 4)
	}
	w.set(fsm.Down, 4)
	s := newSim(t, w, 1).batching(1, 2, 3)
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
		w.file(2, 1, 2, 3)
	}
	w.node(1).Service = fsm.Draining
	s := newSim(t, w, 1).batching(1, 2, 3)
	plan := func(after time.Duration, want int) {
		t.Helper()
		s.clock = s.clock.Add(after)
		trims := s.backlog.PlanTrims(s.trimView(s.survey()))
		if s.trims.Add(trims); len(trims) != want {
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
	w := newWorld(3).capacity(20000, 20000, 20000)
	for range 6000 {
		id := w.file(2)
		w.put(id, 1)
		w.put(id, 2)
	}
	s := newSim(t, w, 1).batching(1, 2, 3)
	for range 20 {
		s.clock = s.clock.Add(time.Second)
		s.carryOut()
		s.settle()
		view := s.trimView(s.survey())
		s.trims.Add(s.backlog.PlanTrims(view))
		s.ledger.Add(s.balancer.PlanMoves(s.trimView(view.Report), w.placement(s.ledger), s.moves, s.random), s.clock)
	}
	if fills := w.fills(); slices.Max(fills)-slices.Min(fills) > 0.02 || w.survey().Over > 0 {
		t.Errorf("the nodes are filled to %v", fills)
	}
}

// A copy is not overdue for waiting behind others, but one that was passed over is.
func TestQueuedCopiesDoNotTimeOut(t *testing.T) {
	w := newWorld(2).capacity(10, 10)
	for range 4 {
		w.file(2, 1)
	}
	s := newSim(t, w, 1)
	s.survey()
	s.planCopies()
	if first, rest := s.ledger.TakeUpTo(1, 2, 1, s.clock), s.ledger.Take(2, 1, s.clock); len(first) != 1 || len(rest) != 3 {
		t.Fatalf("%d copies, then %d", len(first), len(rest))
	}
	var overdue []Overdue
	for id := dfs.ChunkID(2); id <= 4; id++ {
		s.clock = s.clock.Add(50 * time.Second)
		w.put(id, 2)
		overdue = append(overdue, s.ledger.Settle(s.clock, NeededIn(s.view()), TargetsIn(s.view()))...)
	}
	if len(overdue) != 1 || overdue[0].Chunk.ID != 1 {
		t.Errorf("overdue: %+v", overdue)
	}
}
