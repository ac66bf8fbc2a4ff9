package repair

import (
	"maps"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
)

// heal marks what a survey shows to be healed, as a leader does.
func (w *world) heal(report *Report) (healed []fsm.NodeNum) {
	for i := range w.nodes {
		if n := &w.nodes[i]; n.Liveness == fsm.Down && !report.Needed[n.Num] && !n.Healed {
			n.Healed = true
			healed = append(healed, n.Num)
		}
	}
	return healed
}

func TestNeeded(t *testing.T) {
	for _, test := range []struct {
		name string
		set  func(*world)
		want []fsm.NodeNum
	}{
		{"nobody is down", func(w *world) { w.file(3, 1, 2, 3) }, nil},
		{"one replica lacks", func(w *world) { w.set(fsm.Down, 1).file(3, 1, 2, 3) }, []fsm.NodeNum{1}},
		{"all are elsewhere", func(w *world) { w.set(fsm.Down, 1).file(3, 1, 2, 3, 4) }, nil},
		{"it holds nothing", func(w *world) { w.set(fsm.Down, 1).file(2, 2, 3) }, nil},
		{"nothing is left", func(w *world) { w.set(fsm.Down, 1, 2).file(2, 1, 2) }, []fsm.NodeNum{1, 2}},
		{"one of many chunks lacks", func(w *world) {
			w.set(fsm.Down, 1)
			w.file(2, 1, 2, 3)
			w.file(2, 1, 2)
		}, []fsm.NodeNum{1}},
		{"the others are to be emptied: enough for now", func(w *world) {
			w.set(fsm.Down, 1).node(2).Service = fsm.Draining
			w.file(2, 1, 2, 3)
		}, nil},
		{"others on one rack", func(w *world) { w.racks("a", "b", "b", "b").set(fsm.Down, 1).file(2, 1, 2, 3) }, nil},
		{"a file that has enough and one that has not share a chunk", func(w *world) {
			w.set(fsm.Down, 1).file(1, 1, 2)
			w.file(2, 1, 2)
			w.files[1].Contents[0].ID = 1
			w.files[0].Contents[0].Refs, w.files[1].Contents[0].Refs = 2, 2
		}, []fsm.NodeNum{1}},
		{"a node that is forgotten", func(w *world) { w.file(2, 1, 9) }, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(5)
			test.set(w)
			needed := w.survey().Needed
			maps.DeleteFunc(needed, func(_ fsm.NodeNum, is bool) bool { return !is })
			if got := slices.Sorted(maps.Keys(needed)); !slices.Equal(got, test.want) {
				t.Errorf("needed are %v; want %v", got, test.want)
			}
		})
	}
}

func TestOnlyOn(t *testing.T) {
	w := newWorld(4)
	w.set(fsm.Down, 1, 2).set(fsm.Suspect, 3)
	w.file(2, 1, 2)    // the other is down as well
	w.file(2, 1, 3)    // a suspect one still answers
	w.file(1, 1)       // nowhere else
	w.file(1, 2)       // not there
	w.file(2, 1, 9)    // the other is forgotten
	w.file(3, 1, 2, 4) // one is enough
	w.node(4).URL = ""
	w.file(2, 1, 4)                           // nobody could read from it
	if got := OnlyOn(w.view(), 1); got != 5 { // the sixth is on 4, too
		t.Errorf("%d chunks are only on DataNode 1; want 5", got)
	}
	w.files[2].Contents[0].ID = 1 // several files use it
	if got := OnlyOn(w.view(), 1); got != 4 {
		t.Errorf("%d chunks; want 4", got)
	}
	if got := OnlyOn(w.view(), 3); got != 1 {
		t.Errorf("%d chunks are only on DataNode 3; want 1", got)
	}
}

// TestHealedSpeakForNoPartition: who is healed counts neither as down nor as one
// of all, and stays so when others lose what it held.
func TestHealedSpeakForNoPartition(t *testing.T) {
	w := newWorld(5)
	w.set(fsm.Down, 1).file(3, 1, 2, 3, 4)
	if healed := w.heal(w.survey()); !slices.Equal(healed, []fsm.NodeNum{1}) {
		t.Fatalf("healed are %v", healed)
	}
	w.set(fsm.Down, 2)
	report := w.survey()
	if report.MassLoss() || report.InService != 4 || report.Down != 1 || !report.Needed[1] || !report.Needed[2] {
		t.Fatalf("%+v", report)
	}
	if plan := w.plan(wide(), 1); len(plan) != 1 {
		t.Errorf("%+v", plan)
	}
	// It comes back and goes again: then it counts.
	w.node(1).Healed = false
	if report := w.survey(); !report.MassLoss() || report.InService != 5 || report.Down != 2 {
		t.Errorf("%+v", report)
	}
}

// TestMassLossHealsOneWay: two of five are lost at once. Chunks with a single
// replica left are copied, and whoever is healed by that ends the mass loss for
// good: nothing that the leader does brings it back.
func TestMassLossHealsOneWay(t *testing.T) {
	for seed := range uint64(20) {
		w := newWorld(5)
		random := dice(seed)
		for range 30 {
			nums := random.Perm(5)[:2]
			slices.Sort(nums)
			w.file(2, fsm.NodeNum(nums[0]+1), fsm.NodeNum(nums[1]+1))
		}
		w.file(3, 1, 3, 4)
		w.set(fsm.Down, 1, 2)
		lost, ended := 0, false
		for step := range 100 {
			report := w.survey()
			if step == 0 && !report.MassLoss() {
				t.Fatalf("%+v", report)
			}
			w.heal(report)
			report = Refresh(report, w.view())
			if ended && report.MassLoss() {
				t.Fatalf("step %d: it is a mass loss again: %+v", step, report)
			}
			ended = !report.MassLoss()
			lost = int(report.Missing)
			queue := newQueue()
			for _, c := range w.planCopies(queue, Limits{PerTarget: 3, PerSource: 3, InCluster: 5}, random) {
				chunk := w.chunk(c.Chunk.ID)
				chunk.Replicas = append(slices.Clone(chunk.Replicas), c.Target)
				slices.Sort(chunk.Replicas)
			}
		}
		if report := w.survey(); int(report.Under) != lost+1 && int(report.Under) != lost {
			t.Errorf("seed %d: %d chunks lack replicas, %d of them all", seed, report.Under, lost)
		}
	}
}
