package offsite

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

func TestRandomHistories(t *testing.T) {
	bothWays(t, func(t *testing.T, r *rig) {
		seed := rand.Uint64()
		t.Log("seed", seed)
		random, pictures := rand.New(rand.NewPCG(seed, 0)), make(map[string]picture)
		name := func() string { return fmt.Sprintf("d%d/ü %d", random.IntN(3), random.IntN(5)) }
		r.options.MaxDelete = 100
		rollBack := r.saveMachines()
		for range 30 {
			switch random.IntN(8) {
			case 0:
				rollBack = r.saveMachines()
			case 1:
				rollBack()
			}
			for range random.IntN(6) {
				from, to := name(), name()
				switch kind := random.IntN(6); {
				case r.nodes[from].Type != archive.File || kind == 0:
					r.write(from, random.IntN(4)*random.IntN(30_000))
				case kind == 1:
					r.rename(from, to)
				case kind == 2:
					r.copy(from, to)
				case kind == 3:
					delete(r.nodes, from)
				case kind == 4:
					r.symlink(from, to)
				default:
					r.patch(from)
				}
			}
			if random.IntN(3) == 0 {
				r.store.before, _ = failFrom(random.Int64N(20))
			}
			if point, err := r.try(); err == nil {
				pictures[point.ID] = r.picture()
			} else if r.store.before == nil {
				t.Fatal(err)
			}
			r.store.before, r.store.now = nil, r.store.now.Add(time.Duration(random.IntN(5))*day)
			if len(pictures) > 0 && random.IntN(3) == 0 {
				for _, id := range must(r.prune(PruneOptions{KeepWithin: 5 * day, KeepMonthly: 2, MaxDelete: 100})).Points {
					delete(pictures, id)
				}
			}
		}
		for id, want := range pictures {
			r.expect(id, want)
		}
		if found := r.verify(VerifyOptions{ReadData: true}); len(found) > 0 {
			t.Error(found)
		}
	})
}

func TestARunSendsOnlyWhatIsNew(t *testing.T) {
	bothWays(t, func(t *testing.T, r *rig) {
		r.fill(4000, 0)
		r.fill(30, 50_000)
		first := r.run()
		if len(first.Pages) < 3 || first.Files != 4000 || first.Bytes != 30*50_000 || r.store.put > 30*50_000*105/100 {
			t.Fatalf("%d pages, %d files, %d bytes, of which %d were stored", len(first.Pages), first.Files, first.Bytes, r.store.put)
		}
		r.before = func(op, path string) error {
			if op == "open" {
				t.Errorf("%s is opened", path)
			}
			return nil
		}
		if second := r.run(); !slices.Equal(second.Pages, first.Pages) || r.store.put > 1000 || second.ID <= first.ID {
			t.Errorf("an unchanged run stored %d bytes, as point %s after %s", r.store.put, second.ID, first.ID)
		}
		r.rename("d0/f0", "a")
		r.run()
		r.before = nil
		r.copy("d1/f1", "b")
		r.patch("d2/f2")
		packs := len(r.store.in(archive.Packs))
		if r.run(); r.read.Load() != 150 || len(r.store.in(archive.Packs)) != packs+1 {
			t.Errorf("%d bytes were read for a rename, a copy, and a new chunk of 150 bytes", r.read.Load())
		}
		for _, o := range r.store.objects {
			if r.archive.Key != nil && !bytes.HasPrefix(o.data, []byte("age-encryption.org/v1\n")) {
				t.Fatal("an object is not encrypted")
			}
		}
	})
}

func TestARunThatDiesAtAnyStepIsResumed(t *testing.T) {
	for step, reached := int64(0), true; reached; step++ {
		r := newRig(t)
		r.fill(3, 20_000)
		first, before := r.run(), r.picture()
		r.fill(8, 50_000)
		fault, wasReached := failFrom(step)
		r.store.before = fault
		_, err := r.try()
		if r.store.before, reached = nil, wasReached(); (err != nil) != reached {
			t.Fatalf("step %d: %v", step, err)
		}
		if points := r.store.in(archive.Points); reached && len(points) != 1 {
			t.Fatalf("step %d: a failed run has left %v", step, points)
		}
		recorded := int64(0)
		for c := range must(readCheckpoints(t.Context(), &r.archive, first.ID, nil)) {
			for _, b := range c.Blobs {
				recorded += b.Bytes
			}
		}
		if r.run(); r.read.Load() != 8*50_000-recorded {
			t.Errorf("step %d: %d bytes were read, and checkpoints had %d", step, r.read.Load(), recorded)
		}
		r.expect("", r.picture())
		r.expect(first.ID, before)
	}
}

// No failure may be taken for a deletion, or let a file pass as sent.
func TestOneFailedRequestFailsTheRun(t *testing.T) {
	for step, reached := int64(1), true; reached; step++ {
		r := newRig(t)
		r.fill(3, 20_000)
		r.run()
		r.write("new", 20_000)
		r.options.MaxDelete = 100
		var count atomic.Int64
		repeated := false // the read of a page is, to tell an outage from damage
		r.before = func(op, path string) error {
			if count.Add(1) == step {
				repeated = op == "get" && strings.HasPrefix(path, archive.Pages)
				return errOutage
			}
			return nil
		}
		r.store.before = r.before
		_, err := r.try()
		if repeated && err == nil && r.read.Load() == 20_000 {
			r.expect("", r.picture())
			continue
		}
		if reached = count.Load() >= step; reached && (dfs.CodeOf(err) != dfs.Unavailable || len(r.store.in(archive.Points)) != 1) {
			t.Fatalf("step %d: %v, with points %v", step, err, r.store.in(archive.Points))
		}
	}
}

func TestAnExistingObjectIsTrustedOnlyAfterHashing(t *testing.T) {
	r := newRig(t)
	r.fill(1, 1000)
	r.archive.Store = twice{r.store, false}
	r.run()
	r.fill(2, 1000)
	r.archive.Store = twice{r.store, true}
	_, err := r.try()
	expectError(t, err, "exists with other content")
}

func TestDeletionCheck(t *testing.T) {
	r := newRig(t)
	r.fill(10, 1000)
	r.run()
	for i := range 10 { // as the mount and as S3 rename, and a replacement
		switch from, to := fmt.Sprintf("d%d/f%d", i%3, i), fmt.Sprint("g", i); i % 3 {
		case 0:
			r.rename(from, to)
			r.patch(to)
		case 1:
			r.copy(from, to)
			delete(r.nodes, from)
		default:
			r.write(from, 1000)
		}
	}
	r.run()
	for _, name := range []string{"g0", "g1", "g3"} {
		delete(r.nodes, name)
		r.write(name+".locked", 1000)
	}
	_, err := r.try()
	if expectError(t, err, "3 of 10 files have vanished"); r.store.put > 0 {
		t.Errorf("a refused run has stored %d bytes", r.store.put)
	}
	r.options.MaxDelete = 30
	r.run()
}

func TestAFileThatSharesOnlySomeChunksHidesNoDeletion(t *testing.T) {
	r := newRig(t)
	r.write("f", 60_000)
	r.run()
	r.copy("f", "f.locked")
	r.patch("f.locked")
	delete(r.nodes, "f")
	_, err := r.try()
	expectError(t, err, "1 of 1 files have vanished")
}

func TestAnArchiveHasOneOriginAndOneKey(t *testing.T) {
	r := newRig(t)
	r.archive.Key = must(archive.ParseKey("# a comment\r\n" + testKey + "\r\n"))
	r.fill(1, 10)
	r.run()
	for words, change := range map[string]func(*rig){
		`belongs to "/d" of cluster "c", and this is "/e"`: func(r *rig) { r.origin.Dir = "/e" },
		`of cluster "other"`:    func(r *rig) { r.origin.Cluster = "other" },
		"give --encryption-key": func(r *rig) { r.archive.Key = nil },
		"with another key":      func(r *rig) { r.archive.Key = must(archive.ParseKey(must(archive.NewKey()))) },
	} {
		other := *r
		change(&other)
		_, err := other.try()
		if expectError(t, err, words); r.store.put > 0 {
			t.Errorf("%s: something was stored", words)
		}
	}
	plain := newRig(t)
	plain.run()
	maps.Copy(r.store.objects, plain.store.objects) // planted by somebody without the key
	_, err := r.restore(t.TempDir(), RestoreOptions{Point: strings.TrimPrefix(plain.store.in(archive.Points)[0], "points/")})
	expectError(t, err, "is not encrypted")
}

func TestVersionsOfAnotherGenerationAreNotTrusted(t *testing.T) {
	r := newRig(t)
	r.write("f", 1000)
	r.run()
	n := r.nodes["f"]
	n.extents = []Extent{{0, r.chunk(1000), 0, 1000}}
	r.set("f", n)
	r.origin.Generation++
	r.run()
	r.expect("", r.picture())
}

func TestMostlyDeadPacksAgeOut(t *testing.T) {
	r := newRig(t)
	r.fill(9, 10_000)
	r.run()
	old := r.store.in(archive.Packs)
	r.fill(4, 10_000)
	if r.run(); r.read.Load() != 40_000 {
		t.Errorf("%d bytes were read while most of the pack is live", r.read.Load())
	}
	r.patch("d2/f8")
	delete(r.nodes, "d1/f7")
	if r.run(); r.read.Load() != 40_150 {
		t.Errorf("%d bytes were read of the four files that are left in the pack, and a new chunk of 150", r.read.Load())
	}
	if r.run(); r.read.Load() != 0 {
		t.Errorf("%d bytes were read once more", r.read.Load())
	}
	r.store.now = r.store.now.Add(8 * day)
	if must(r.prune(PruneOptions{MaxDelete: 20})); r.store.objects[old[0]] != nil {
		t.Error("the pack is still there")
	}
	r.expect("", r.picture())
}

func TestLocksAreExtendedOnAllThatAPointUses(t *testing.T) {
	r := newRig(t)
	r.fill(6, 50_000)
	r.run()
	for _, lockFor := range []time.Duration{30 * day, 60 * day} {
		r.options.LockFor = lockFor
		r.write(fmt.Sprint(lockFor), 100)
		point := r.run()
		used := append(r.store.in(archive.Packs), "points/"+point.ID)
		for _, page := range point.Pages {
			used = append(used, "pages/"+page.Name.String())
		}
		for _, path := range used {
			if left := time.Until(r.store.objects[path].locked); left < lockFor-time.Minute || left > lockFor+day {
				t.Errorf("%s is locked for %s, not %s", path, left, lockFor)
			}
		}
		r.store.extends = 0
		if next := r.run(); next.LockedUntil.Equal(point.LockedUntil) && r.store.extends > 0 {
			t.Errorf("%d locks were extended to where they ended already", r.store.extends)
		}
	}
	r.store.now = r.store.now.Add(100 * day)
	if result := must(r.prune(PruneOptions{MaxDelete: 20})); len(result.Points) != 1 || result.Locked != 3 || len(r.verify(VerifyOptions{})) > 0 {
		t.Errorf("only the point without a lock can go: %+v", result)
	}
	r.archive.Store = struct{ archive.Store }{r.store}
	_, err := r.try()
	expectError(t, err, "object lock")
}
