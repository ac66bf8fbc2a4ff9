package repair

import (
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// ripe returns a sim in which surplus that is there now has been seen for long
// enough.
func ripe(t *testing.T, w *world) *sim {
	t.Helper()
	s := newSim(t, w, 1)
	s.survey()
	s.clock = s.clock.Add(s.delay)
	return s
}

// planTrims plans from the backlog.
func (s *sim) planTrims() []Trim {
	s.t.Helper()
	s.survey()
	return s.backlog.PlanTrims(s.trimView(nil))
}

// TestTrimConditions has a chunk with a replica too many on each of four nodes,
// and one thing that forbids to trim it.
func TestTrimConditions(t *testing.T) {
	tests := []struct {
		name     string
		set      func(*sim)
		want     int // trims
		obstacle Obstacle
	}{
		{"nothing forbids it", func(*sim) {}, 1, NoObstacle},
		{"there are not too many", func(s *sim) { s.w.files[0].Replication = 4 }, 0, NoObstacle},
		{"there are not too many live ones", func(s *sim) { s.w.set(fsm.Down, 2) }, 0, NoObstacle},
		{"one cannot be read", func(s *sim) { s.w.node(2).URL = "" }, 0, NoObstacle},
		{"a holder is suspect", func(s *sim) { s.w.set(fsm.Suspect, 2) }, 0, Unresponsive},
		{"a holder's reports do not add up", func(s *sim) { s.w.node(2).Inventoried = false }, 0, NoInventory},
		{"a holder takes no orders", func(s *sim) { s.w.node(2).Incarnation = 0 }, 0, NoCommands},
		{"a holder has not reported it", func(s *sim) { s.w.unreported[replica{2, 1}] = true }, 0, Unreported},
		{"a node that does not hold it is suspect", func(s *sim) { s.w.set(fsm.Suspect, 5) }, 1, NoObstacle},
		{"so many are down that it may be a partition", func(s *sim) { s.w.set(fsm.Down, 5, 6, 7) }, 0, Partition},
		{"two are down", func(s *sim) { s.w.set(fsm.Down, 5, 6) }, 1, NoObstacle},
		{"a copy is under way", func(s *sim) {
			s.queue.Add(s.clock, CopyCommands([]Copy{{Chunk: *s.w.chunk(1), Target: 5, Sources: nums(1, 1)}})...)
		}, 0, Copying},
		{"a copy has arrived, and the queue does not know yet", func(s *sim) {
			s.queue.Add(s.clock, CopyCommands([]Copy{{Chunk: *s.w.chunk(1), Target: 4, Sources: nums(1, 1)}})...)
		}, 1, NoObstacle},
		{"a copy has failed and may still arrive", func(s *sim) {
			s.queue.Add(s.clock.Add(-70*time.Second), CopyCommands([]Copy{{Chunk: *s.w.chunk(1), Target: 5, Sources: nums(1, 1)}})...)
			s.w.abandon(s.queue, s.clock)
		}, 0, Copying},
		{"it has just been seen", func(s *sim) { s.backlog = Backlog{} }, 0, NoObstacle},
		{"it was not seen in between", func(s *sim) { s.backlog.Replace(new(Backlog)) }, 0, NoObstacle},
		{"a holder has come or gone meanwhile", func(s *sim) { s.changed[4] = s.clock.Add(-s.delay + 1) }, 0, Unsteady},
		{"a holder has come or gone before", func(s *sim) { s.changed[4] = s.clock.Add(-s.delay) }, 1, NoObstacle},
		{"a holder was not seen yet", func(s *sim) { delete(s.changed, 4) }, 0, Unsteady},
		{"a node that does not hold it comes and goes", func(s *sim) { s.changed[5] = s.clock }, 1, NoObstacle},
		{"a replica is being trimmed", func(s *sim) { s.addTrims([]Trim{{Chunk: *s.w.chunk(1), Wanted: 3, Victim: 2, Incarnation: 1}}) }, 0, BeingTrimmed},
		{"one is on a node that is to be emptied, and needed until there is another", func(s *sim) {
			s.w.node(1).Service, s.w.node(2).Service = fsm.Draining, fsm.Draining
		}, 0, NoObstacle},
		{"the file is deleted", func(s *sim) { s.w.chunk(1).Refs = 0 }, 0, NoObstacle},
	}
	for _, test := range tests {
		w := newWorld(7)
		w.file(3, 1, 2, 3, 4)
		s := ripe(t, w)
		test.set(s)
		if got := s.planTrims(); len(got) != test.want {
			t.Errorf("%s: %+v", test.name, got)
		}
		p := Problem{Chunk: *w.chunk(1), Wanted: 3}
		view := s.view()
		newFleet(&view).evaluate(&p)
		if !p.trimmable() && test.obstacle != BeingTrimmed {
			continue
		}
		if got, _ := ObstacleTo(s.trimView(nil))(&p); got != test.obstacle {
			t.Errorf("%s: the obstacle is %d, want %d", test.name, got, test.obstacle)
		}
	}
}

func TestVictim(t *testing.T) {
	tests := []struct {
		name string
		set  func(*sim)
		want fsm.NodeNum
	}{
		{"the fullest", func(s *sim) { s.w.use(2, 50*chunkSize) }, 2},
		{"the fullest by share", func(s *sim) {
			s.w.capacity(1000, 10, 1000, 1000)
			s.w.use(1, 50*chunkSize)
			s.w.use(2, 5*chunkSize)
		}, 2},
		{"copies on their way count", func(s *sim) {
			s.w.use(2, 50*chunkSize)
			for id := range dfs.ChunkID(60) {
				s.queue.Add(s.clock, CopyCommands([]Copy{{Chunk: fsm.Chunk{ID: 100 + id, Size: chunkSize}, Target: 3, Sources: nums(1, 1)}})...)
			}
		}, 3},
		{"trims on their way count", func(s *sim) {
			s.w.use(2, 50*chunkSize)
			s.w.use(4, 30*chunkSize)
			for id := range dfs.ChunkID(25) {
				s.addTrims([]Trim{{Chunk: fsm.Chunk{ID: 100 + id, Size: chunkSize}, Victim: 2}})
			}
		}, 4},
		{"before the fullest one that comes and goes", func(s *sim) { s.w.use(2, 50*chunkSize); s.flapping[3] = true }, 3},
		{"before that one of a rack with several", func(s *sim) { s.w.racks("a", "b", "c", "c"); s.flapping[2] = true; s.w.use(4, chunkSize) }, 4},
		{"of the rack with several the fullest", func(s *sim) { s.w.racks("a", "b", "c", "c"); s.w.use(3, 50*chunkSize) }, 3},
		{"before all the one that is to be emptied", func(s *sim) {
			s.w.racks("a", "b", "c", "c").use(3, 50*chunkSize)
			s.w.node(1).Service, s.flapping[2] = fsm.Draining, true
		}, 1},
		{"or has been", func(s *sim) { s.w.node(1).Service = fsm.Drained; s.w.use(3, chunkSize) }, 1},
	}
	for _, test := range tests {
		w := newWorld(4).capacity(1000, 1000, 1000, 1000)
		w.file(3, 1, 2, 3, 4)
		s := ripe(t, w)
		test.set(s)
		got := s.planTrims()
		if len(got) != 1 || got[0].Victim != test.want || got[0].Wanted != 3 || got[0].Incarnation != 1 {
			t.Errorf("%s: %+v, want %d", test.name, got, test.want)
			continue
		}
		s.addTrims(got)
		taken := slices.DeleteFunc(s.take(test.want), func(o told) bool { return o.Kind == protocol.CommandCopy })
		others := slices.DeleteFunc(nums(1, 4), func(num fsm.NodeNum) bool { return num == test.want })
		if len(taken) != 1 || !slices.Equal(taken[0].retained, others) {
			t.Errorf("%s: %+v", test.name, taken)
		}
	}
}

func TestOneVictimAtATime(t *testing.T) {
	w := newWorld(5)
	w.file(2, 1, 2, 3, 4, 5)
	s := ripe(t, w)
	for left := 5; left > 2; left-- {
		if s.plan(); s.trims() != 1 {
			t.Fatalf("%d trims at %d replicas", s.trims(), left)
		}
		s.carryOut()
	}
	if s.plan(); s.trims() != 0 || len(w.chunk(1).Replicas) != 2 {
		t.Fatalf("%d trims, %v", s.trims(), w.chunk(1).Replicas)
	}
}

// The backlog lists what may have been solved.
func TestNoTrimOfTheLastOnes(t *testing.T) {
	w := newWorld(4)
	w.file(3, 1, 2, 3, 4)
	s := ripe(t, w)
	report := s.survey()
	w.set(fsm.Down, 4)
	view := s.trimView(report)
	if plan := s.backlog.PlanTrims(view); len(plan) != 0 {
		t.Fatalf("%+v", plan)
	}
}

func TestTrimCap(t *testing.T) {
	w := newWorld(4).capacity(1000, 1000, 1000, 1000)
	for range 100 {
		w.put(w.file(2, 1, 2), 3)
	}
	w.use(3, 500*chunkSize)
	s := ripe(t, w)
	plan := s.planTrims()
	if len(plan) != maxTrims {
		t.Fatalf("%d trims at once", len(plan))
	}
	for _, trim := range plan {
		if trim.Victim != 3 {
			t.Fatalf("of %d, because the fullest has enough to do", trim.Victim)
		}
	}
	s.addTrims(plan)
	if again := s.planTrims(); len(again) != 0 {
		t.Fatalf("%d more", len(again))
	}
}

// A doomed replica counts neither as wanted nor as a retained replica.
func TestDoomedDoesNotCount(t *testing.T) {
	w := newWorld(6)
	w.file(3, 1, 2, 3, 4, 5)
	s := newSim(t, w, 1)
	s.addTrims([]Trim{{Chunk: *w.chunk(1), Wanted: 3, Victim: 1, Incarnation: 1}})
	evaluated := func() *Problem {
		p, view := Problem{Chunk: *w.chunk(1), Wanted: 3}, s.view()
		newFleet(&view).evaluate(&p)
		return &p
	}
	if p := evaluated(); p.Kind != Over || !slices.Equal(p.Serving, nums(2, 5)) || !slices.Equal(p.Doomed, nums(1, 1)) || len(p.Live) != 5 {
		t.Fatalf("%+v", p)
	}
	w.set(fsm.Down, 2)
	if p := evaluated(); p.Kind != Over || p.trimmable() {
		t.Fatalf("one more may go: %+v", p)
	}
	w.node(3).Service = fsm.Draining
	if p := evaluated(); p.Kind != Draining {
		t.Fatalf("with the doomed there would be three in service: %+v", p)
	}
	for range 10 {
		if plan := w.planWith(s); len(plan) != 1 || plan[0].Target != 6 || plan[0].Sources[len(plan[0].Sources)-1] != 1 {
			t.Fatalf("%+v", plan)
		}
	}
	w.set(fsm.Down, 4) // now there is nothing too many any more, and the trim was never sent
	s.settle()
	if p := evaluated(); p.Kind != Draining || len(p.Doomed) != 0 || !slices.Equal(p.Serving, []fsm.NodeNum{1, 5}) {
		t.Fatalf("%+v", p)
	}
}

// A trim that was sent may be carried out, even if the replica is needed again by then.
func TestSentTrimDoesNotCount(t *testing.T) {
	w := newWorld(5)
	w.file(3, 1, 2, 3, 4)
	s := newSim(t, w, 1)
	s.addTrims([]Trim{{Chunk: *w.chunk(1), Wanted: 3, Victim: 1, Incarnation: 1}})
	if len(s.take(1)) != 1 {
		t.Fatal("the trim is not sent")
	}
	w.set(fsm.Down, 2)
	if report := s.plan(); report.Under != 1 || report.Margin != 1 || s.trims() != 0 || s.copied != 1 {
		t.Errorf("%d trims, %d copies, %+v", s.trims(), s.copied, report)
	}
}

func (w *world) planWith(s *sim) []Copy {
	s.survey()
	return s.backlog.PlanCopies(s.view(), wide(), s.random)
}

// TestTrimsAreKept is about trims that were not sent: who is doomed stays so until it is over.
func TestTrimsAreKept(t *testing.T) {
	tests := []struct {
		name string
		set  func(*world)
		kept bool
	}{
		{"nothing happened", func(*world) {}, true},
		{"it is gone", func(w *world) { w.drop(1, 1) }, false},
		{"the victim was started anew", func(w *world) { w.node(1).Incarnation++ }, false},
		{"the victim is suspect", func(w *world) { w.set(fsm.Suspect, 1) }, true},
		{"the surplus is gone with another", func(w *world) { w.drop(1, 2) }, false},
		{"a keeper is down", func(w *world) { w.set(fsm.Down, 2) }, false},
		{"a keeper is suspect", func(w *world) { w.set(fsm.Suspect, 2) }, true},
		{"the file is deleted", func(w *world) { w.chunk(1).Refs = 0 }, false},
		{"more are wanted", func(w *world) { w.files[0].Replication = 4 }, false},
		{"fewer are wanted", func(w *world) { w.files[0].Replication = 2 }, true},
		{"the victim is to be emptied", func(w *world) { w.node(1).Service = fsm.Draining }, true},
	}
	for _, test := range tests {
		w := newWorld(5)
		w.file(3, 1, 2, 3, 4)
		s := newSim(t, w, 1)
		s.addTrims([]Trim{{Chunk: *w.chunk(1), Wanted: 3, Victim: 1, Incarnation: 1}})
		test.set(w)
		s.survey()
		s.settle()
		if kept := s.trims() == 1; kept != test.kept {
			t.Errorf("%s: kept is %v", test.name, kept)
		}
		if doomed := s.queue.Pending().Trimmed(1); (doomed != nil) != test.kept {
			t.Errorf("%s: doomed", test.name)
		}
	}
}

// A command is given only as long as it would be given anew.
func TestTrimsAreGiven(t *testing.T) {
	tests := []struct {
		name     string
		set      func(*world)
		retained []fsm.NodeNum // of the order; none: it is not given
	}{
		{"nothing happened", func(*world) {}, nums(2, 4)},
		{"there is one more", func(w *world) { w.put(1, 5) }, nums(2, 5)},
		{"a keeper is suspect", func(w *world) { w.set(fsm.Suspect, 2) }, nil},
		{"a keeper is suspect, but there is one more", func(w *world) { w.set(fsm.Suspect, 2).put(1, 5) }, nums(3, 5)},
		{"a keeper is to be emptied", func(w *world) { w.node(2).Service = fsm.Draining }, nil},
		{"a keeper's reports do not add up", func(w *world) { w.node(2).Inventoried = false }, nil},
		{"a keeper has not reported it", func(w *world) { w.unreported[replica{2, 1}] = true }, nil},
		{"a keeper is gone", func(w *world) { w.drop(1, 2) }, nil},
		{"it may be a partition", func(w *world) { w.set(fsm.Down, 5, 6, 7) }, nil},
	}
	for _, test := range tests {
		w := newWorld(7)
		w.file(3, 1, 2, 3, 4)
		s := newSim(t, w, 1)
		s.addTrims([]Trim{{Chunk: *w.chunk(1), Wanted: 3, Victim: 1, Incarnation: 1}})
		test.set(w)
		taken := s.take(1)
		var retained []fsm.NodeNum
		if len(taken) == 1 {
			retained = taken[0].retained
		}
		if !slices.Equal(retained, test.retained) {
			t.Errorf("%s: keepers %v, want %v", test.name, retained, test.retained)
		}
		if waiting := s.queue.Waiting(s.clock, 1); waiting != (len(taken) == 0) {
			t.Errorf("%s: waiting is %v", test.name, waiting)
		}
	}
}

// What has been solved since the survey is not planned for again.
func TestRefresh(t *testing.T) {
	w := newWorld(6).set(fsm.Down, 4)
	solved, open, deleted, surplus := w.file(3, 1, 2, 4), w.file(3, 1, 2, 4), w.file(3, 1, 2, 4), w.file(2, 1, 2, 3)
	report := w.survey()
	if len(report.Problems) != 4 {
		t.Fatalf("%+v", report)
	}
	w.put(solved, 5)
	w.put(open, 4)
	w.chunk(deleted).Refs = 0
	w.drop(surplus, 3)
	fresh := Refresh(report, w.view())
	if len(fresh.Problems) != 1 || fresh.Problems[0].Chunk.ID != open || fresh.Under != 3 {
		t.Fatalf("%+v", fresh)
	}
	if len(report.Problems) != 4 || len(report.Problems[0].Live) != 2 {
		t.Errorf("the report itself has changed: %+v", report)
	}
	if w.set(fsm.Down, 5, 6); !Refresh(report, w.view()).MassLoss() {
		t.Error("nodes that went down since do not show")
	}
}

// TestManyHolders: a command names no more nodes than a DataNode accepts, however
// many hold the chunk.
func TestManyHolders(t *testing.T) {
	w := newWorld(dfs.MaxReplication + 4)
	w.file(dfs.MaxReplication, nums(1, dfs.MaxReplication+3)...)
	s := ripe(t, w)
	s.addTrims(s.planTrims())
	told := 0
	for _, num := range nums(1, dfs.MaxReplication+3) {
		for _, trim := range s.take(num) {
			told++
			if len(trim.retained) != dfs.MaxReplication || slices.Contains(trim.retained, num) {
				t.Errorf("%d is to ask %v", num, trim.retained)
			}
		}
	}
	if told != 1 {
		t.Errorf("%d trims", told)
	}

	w = newWorld(2 * dfs.MaxReplication)
	w.file(dfs.MaxReplication, nums(1, dfs.MaxReplication+2)...)
	for _, num := range nums(1, 4) {
		w.node(num).Service = fsm.Draining
	}
	plan := w.plan(wide(), 1)
	if len(plan) != 1 || len(plan[0].Sources) != dfs.MaxReplication {
		t.Errorf("%+v", plan)
	}
}
