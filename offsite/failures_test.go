package offsite

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/offsite/archive"
)

func TestAnUnreadableFileIsNamedAndStopsNoOther(t *testing.T) {
	for _, op := range []string{"open", "read"} {
		r := newRig(t)
		r.fill(3, 100)
		complete := r.run()
		r.write("d0/f0", 3*testChunk)
		r.write("new", 100)
		r.tree.before = func(asked, path string) error {
			if asked == op && path == "d0/f0" {
				return Unreadable{errOutage}
			}
			return nil
		}
		if point := r.run(); point.Omitted != 1 || point.Files != 3 {
			t.Fatalf("%s: %+v", op, point)
		}
		result, err := r.restore(t.TempDir(), RestoreOptions{})
		expectError(t, err, `lacks "d0/f0"`)
		r.store.now = r.store.now.Add(100 * day)
		must(r.prune(PruneOptions{MaxDelete: 100}))
		if result.Files != 3 || r.store.objects["points/"+complete.ID] == nil {
			t.Errorf("%s: %+v; the points are %v", op, result, r.store.in(archive.Points))
		}
		r.tree.before = nil
		r.expect(r.run().ID, r.picture())
	}
}

func TestAnUnreadablePackIsNotedAndSentAgain(t *testing.T) {
	bothWays(t, func(t *testing.T, r *rig) {
		r.write("a", 100)
		r.run()
		bad := r.store.in(archive.Packs)[0]
		r.write("b", 100)
		r.run()
		r.store.before = failEvery("get", bad)
		result, err := r.restore(t.TempDir(), RestoreOptions{})
		expectError(t, err, `"a" is not restored`)
		if found := r.verify(VerifyOptions{}); result.Files != 1 || len(found) != 2 {
			t.Errorf("%+v, and a plain verify finds %v", result, found)
		}
		r.expect(r.run().ID, r.picture())
		r.store.before = nil
		if found := append(r.verify(VerifyOptions{ReadData: true}), r.verify(VerifyOptions{})...); len(found) > 0 {
			t.Errorf("after the store has recovered: %v", found)
		}
	})
}

func TestACopiedArchiveKeepsItsMonths(t *testing.T) {
	for seed := range uint64(5) {
		r, rng := newRig(t), rand.New(rand.NewPCG(seed, 0))
		var firsts []string
		for month := range 6 {
			r.store.now = epoch.AddDate(0, 2*month, 9)
			r.write(fmt.Sprint("file", month), 10) // so that the reverse order looks like deletions
			firsts = append(firsts, r.run().ID)
			r.store.now = r.store.now.Add(day)
			r.run()
		}
		for _, name := range r.store.in(archive.Points) {
			r.store.objects[name].at = r.store.now.Add(time.Duration(rng.IntN(60)) * time.Second)
		}
		// A source that was taken over claims an earlier point in each month, and in those between.
		last := r.run()
		r.store.now = r.store.now.Add(day)
		for month := range 24 {
			forged := *last
			forged.Previous, forged.Time = "", epoch.AddDate(0, month, 0)
			if err := r.archive.PutPoint(t.Context(), &forged); err != nil {
				t.Fatal(err)
			}
		}
		r.store.now = r.store.now.Add(35 * day)
		for range 2 {
			must(r.prune(PruneOptions{KeepWithin: 30 * day, KeepMonthly: 6, MaxDelete: 20}))
		}
		for _, id := range firsts {
			if r.store.objects["points/"+id] == nil {
				t.Errorf("seed %d: %s is pruned", seed, id)
			}
		}
	}
}

func FuzzVersionPath(f *testing.F) {
	f.Add("a", "a\x00b")
	f.Add("a\x01", "a\x00")
	f.Fuzz(func(t *testing.T, a, b string) {
		e := archive.Entry{Path: archive.VersionPath("s3/b/", a, 7)}
		bucket, key := e.BucketAndKey()
		if bucket != "s3/b/" || key != a || (a < b) != (e.Path < archive.VersionPath("s3/b/", b, 8)) {
			t.Errorf("%q is read as %q, or sorts wrongly against %q", a, key, b)
		}
	})
}
