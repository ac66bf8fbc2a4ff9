package offsite

import (
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/offsite/archive"
)

func TestFloodsAndBackdatingDisplaceNothing(t *testing.T) {
	r := newRig(t)
	var kept []string
	runAt := func(month time.Month, day int, keep bool) string {
		r.store.now = time.Date(2030, month, day, 0, 0, 0, 0, time.UTC)
		r.fill(2, 100)
		id := r.run().ID
		if keep {
			kept = append(kept, "points/"+id)
		}
		return id
	}
	runAt(1, 5, false)
	runAt(2, 10, true)
	runAt(4, 2, true)
	for range 20 {
		runAt(4, 3, false)
	}
	r.store.objects["points/"+runAt(4, 4, true)].at = time.Time{}
	runAt(4, 20, true)
	runAt(4, 21, true)
	r.store.objects["packs/notes.txt"] = &stored{at: epoch}
	r.store.objects["packs/"+archive.PartialPrefix+"x"] = &stored{at: epoch}

	options, before := PruneOptions{KeepWithin: 10 * day, KeepMonthly: 2, MaxDelete: 20, DryRun: true}, len(r.store.objects)
	planned := must(r.prune(options))
	if options.DryRun = false; len(r.store.objects) != before {
		t.Fatal("a dry run has deleted")
	}
	done := must(r.prune(options))
	if got := r.store.in(archive.Points); !slices.Equal(got, kept) || !slices.Equal(done.Points, planned.Points) || done.Bytes != planned.Bytes {
		t.Errorf("%v are left, not %v; %+v was planned, %+v done", got, kept, planned, done)
	}
	if packs := r.store.in(archive.Packs); len(packs) != len(kept)+1 || r.store.objects["packs/notes.txt"] == nil || len(r.verify(VerifyOptions{})) > 0 {
		t.Errorf("the packs are %v", packs)
	}
	r.store.now = r.store.now.Add(1000 * day)
	must(r.prune(PruneOptions{MaxDelete: 20}))
	r.expect("", r.picture())
}

func TestPruneRepeatsTheDeletionCheck(t *testing.T) {
	r := newRig(t)
	r.fill(10, 100)
	r.run()
	r.run()
	r.tree, r.options.MaxDelete = newTree(), 100 // the source is taken over
	r.run()
	r.run()
	r.store.now = r.store.now.Add(100 * day)
	before := len(r.store.objects)
	_, err := r.prune(PruneOptions{KeepMonthly: 12, MaxDelete: 20})
	if expectError(t, err, "10 of 10 files have vanished"); len(r.store.objects) != before {
		t.Error("something was deleted")
	}
	must(r.prune(PruneOptions{KeepMonthly: 12, MaxDelete: 100}))
	r.run()
	r.store.now = r.store.now.Add(day)
	if result, err := r.prune(PruneOptions{KeepMonthly: 1, MaxDelete: 20}); err != nil || len(result.Points) != 2 {
		t.Errorf("a deletion that was accepted stops a later prune: %+v, %v", result, err)
	}
}

func agedRig(t *testing.T) *rig {
	r := newRig(t)
	for range 3 {
		r.fill(4, 40_000)
		r.run()
		r.store.now = r.store.now.Add(10 * day)
	}
	return r
}

func TestPruneThatDiesAtAnyStepLosesNothing(t *testing.T) {
	r := agedRig(t)
	all := maps.Clone(r.store.objects)
	must(r.prune(PruneOptions{MaxDelete: 20}))
	want := len(r.store.objects)
	for step, reached := int64(0), true; reached; step++ {
		fault, wasReached := failFrom(step)
		r.store.objects, r.store.before = maps.Clone(all), fault
		_, err := r.prune(PruneOptions{MaxDelete: 20})
		if r.store.before, reached = nil, wasReached(); (err != nil) != reached || len(r.verify(VerifyOptions{})) > 0 {
			t.Fatalf("step %d: %v, %v", step, err, r.verify(VerifyOptions{}))
		}
		if must(r.prune(PruneOptions{MaxDelete: 20})); len(r.store.objects) != want {
			t.Fatalf("step %d: %d objects are left, not %d", step, len(r.store.objects), want)
		}
	}
}

// A whole prune happens before each request of a run, and a whole run before each one of a prune.
// The run builds on packs that only old checkpoints hold.
func TestPruneBesideARun(t *testing.T) {
	r := agedRig(t)
	r.fill(8, 40_000)
	r.store.before = failEvery("put", archive.Pages)
	_, err := r.try()
	expectError(t, err, "outage")
	r.store.now = r.store.now.Add(10 * day)
	r.write("new", 40_000)
	all, known := maps.Clone(r.store.objects), r.options.Known
	run := func() error { _, err := r.try(); return err }
	prune := func() error { _, err := r.prune(PruneOptions{MaxDelete: 20}); return err }
	for _, pair := range [][2]func() error{{run, prune}, {prune, run}} {
		for step, reached := int64(1), true; reached; step++ {
			var count atomic.Int64
			r.store.objects, r.options.Known = maps.Clone(all), known
			r.store.before = func(string, string) error {
				if count.Add(1) == step {
					return pair[1]()
				}
				return nil
			}
			err := pair[0]()
			r.store.before, reached = nil, count.Load() >= step
			if found := r.verify(VerifyOptions{}); err != nil || len(found) > 0 {
				t.Fatalf("step %d: %v, %v", step, err, found)
			}
		}
	}
	r.run()
	r.expect("", r.picture())
}

func TestPruneDoubtsAnAgeThatIsContradictedOrNegative(t *testing.T) {
	for name, shift := range map[string]time.Duration{"behind": -365 * day, "a little behind": -12 * time.Hour, "ahead": 365 * day} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.fill(2, 100)
			first := r.run() // of its month, which a wrong date must not displace
			r.store.now = r.store.now.Add(10 * day)
			right := maps.Clone(r.store.objects)
			for range 4 {
				r.fill(2, 100)
				r.run()
			}
			r.store.objects["packs/"+archive.PartialPrefix+"of a run"] = &stored{at: r.store.now}
			for path, o := range r.store.objects {
				if right[path] == nil {
					o.at = o.at.Add(shift)
				}
			}
			pruned := must(r.prune(PruneOptions{KeepWithin: time.Hour, KeepMonthly: 1, MaxDelete: 20}))
			if len(pruned.Points) > 0 || pruned.Bytes > 0 && shift < -day || r.store.objects["packs/"+archive.PartialPrefix+"of a run"] == nil {
				t.Errorf("deleted %+v; the first point is %s", pruned, first.ID)
			}
		})
	}
}

func TestPruneWithAClockThatIsAheadKeepsYoungPoints(t *testing.T) {
	r := agedRig(t) // with points 10 days apart
	r.store.now = r.store.now.Add(365 * day)
	var warnings []string
	r.options.Warn = func(message string) { warnings = append(warnings, message) }
	pruned := must(r.prune(PruneOptions{KeepWithin: 15 * day, MaxDelete: 100}))
	if len(pruned.Points) != 1 || pruned.Kept != 2 || len(warnings) != 1 {
		t.Errorf("%+v, with the warnings %q", pruned, warnings)
	}
}
