package offsite

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/dfs-go/dfs-go/offsite/archive"
)

// eachOutage repeats work on the same objects, with its nth request failing for every n: first that
// one alone, then all after it too. Check runs once the store works again.
func (r *rig) eachOutage(work func() error, check func(step int64, err error)) {
	all := maps.Clone(r.store.objects)
	for _, lasts := range []bool{false, true} {
		for step, reached := int64(1), true; reached; step++ {
			var count atomic.Int64
			r.store.objects = maps.Clone(all)
			r.store.before = func(string, string) error {
				if n := count.Add(1); n == step || lasts && n > step {
					return errOutage
				}
				return nil
			}
			err := work()
			r.store.before, reached = nil, count.Load() >= step
			if err != nil && !reached {
				r.t.Fatal(err)
			}
			check(step, err)
		}
	}
}

// addPack makes a point with new content of a file, and returns the pack that has it.
func (r *rig) addPack(file string) string {
	before := r.store.in(archive.Packs)
	r.write(file, 100)
	r.run()
	return slices.DeleteFunc(r.store.in(archive.Packs), func(pack string) bool { return slices.Contains(before, pack) })[0]
}

func (r *rig) flip(path string) {
	data := r.store.objects[path].data
	data[len(data)/2] ^= 1
}

func damagedObjects(found []Damage) (all []string) {
	for _, d := range found {
		all = append(all, d.Object)
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// One note names two packs, of which one has recovered, so the verify replaces that note.
func TestAnOutageDuringAVerifyHidesNoDamage(t *testing.T) {
	r := newRig(t)
	bad, recovered := r.addPack("a"), r.addPack("b")
	r.flip(bad)
	r.flip(recovered)
	r.verify(VerifyOptions{ReadData: true})
	r.flip(recovered)
	for _, readData := range []bool{false, true} {
		want := damagedObjects(r.verify(VerifyOptions{}))
		if readData {
			want = []string{bad}
		}
		all := maps.Clone(r.store.objects)
		var found []Damage
		r.eachOutage(func() error {
			found = nil
			_, err := Verify(t.Context(), &r.archive, VerifyOptions{ReadData: readData, Progress: new(Progress), Warn: func(string) {}, Found: func(d Damage) { found = append(found, d) }})
			return err
		}, func(step int64, err error) {
			if got := damagedObjects(found); err == nil && !slices.Equal(got, want) {
				t.Errorf("step %d: the verify finds %v, not %v", step, got, want)
			}
			if recorded := damagedObjects(r.verify(VerifyOptions{})); !slices.Contains(recorded, bad) {
				t.Errorf("step %d: the notes have only %v", step, recorded)
			}
		})
		r.store.objects = all
	}
}

func TestPruneKeepsANoteWhileItsPackIsUsed(t *testing.T) {
	r := newRig(t)
	r.flip(r.addPack("replaced"))
	r.verify(VerifyOptions{ReadData: true})
	obsolete := r.store.in(archive.Notes)[0]
	r.addPack("replaced")
	bad := r.addPack("kept")
	r.flip(bad)
	r.verify(VerifyOptions{ReadData: true})
	r.store.now = r.store.now.Add(10 * day)
	prune := func() error {
		_, err := r.prune(PruneOptions{MaxDelete: 100})
		return err
	}
	r.eachOutage(prune, func(step int64, err error) {
		if err != nil {
			err = prune()
		}
		if found := damagedObjects(r.verify(VerifyOptions{})); err != nil || !slices.Equal(found, []string{bad}) || r.store.objects[obsolete] != nil {
			t.Errorf("step %d: %v; the notes are %v, and a verify finds %v", step, err, r.store.in(archive.Notes), found)
		}
	})
	r.expect(r.run().ID, r.picture())
}

func TestARestoreRemovesOnlyItsOwnLeftovers(t *testing.T) {
	r := newRig(t)
	r.write("crashed", 100)
	r.write("taken", 100)
	r.run()
	dir := t.TempDir()
	leftover, precious := Partial(filepath.Join(dir, "crashed")), filepath.Join(dir, "taken", "precious")
	for _, err := range []error{os.WriteFile(leftover, make([]byte, 200), 0o600), os.Mkdir(filepath.Dir(precious), 0o700), os.WriteFile(precious, nil, 0o600)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err := r.restore(dir, RestoreOptions{Force: true})
	expectError(t, err, `"taken" is not restored`)
	got := pictureOf(t, dir)
	if names := slices.Sorted(maps.Keys(got)); !slices.Equal(names, []string{"", "crashed", "taken/", "taken/precious"}) || got["crashed"] != r.picture()["crashed"] {
		t.Errorf("the restore leaves %q", got)
	}
}
