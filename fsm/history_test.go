package fsm

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// picture is a tree as a reader sees it: by key, the chunks and attributes.
type picture map[string]string

func (r *rig) keys(dir dfs.Path, prefix, after string, shallow bool) (entries []Entry) {
	r.t.Helper()
	if err := r.view(access.Caller{}).Keys(dir, prefix, after, shallow, func(e Entry) bool { entries = append(entries, e); return true }); err != nil {
		r.t.Fatal(err)
	}
	return entries
}

// picture also makes sure that repair looks after all that can be read there.
func (r *rig) picture(dir dfs.Path) picture {
	r.t.Helper()
	tended := make(map[dfs.ChunkID]bool)
	for f := range r.m.Freeze().Walk {
		for _, c := range f.Contents {
			tended[c.ID] = true
		}
	}
	p := make(picture)
	for _, e := range r.keys(dir, "", "", false) {
		if p[e.Name] = string(e.Attributes); e.Chunks == 0 {
			continue
		}
		for _, c := range r.file(e.Path).Contents {
			if p[e.Name] += " " + c.ID.String(); !tended[c.ID] || c.Refs == 0 {
				r.t.Fatalf("nobody looks after chunk %s of %s", c.ID, e.Path)
			}
		}
	}
	return p
}

// historian takes snapshots and makes copies, and remembers what each must show.
type historian struct {
	*rig
	d         *driver
	snapshots map[snapshotName]picture
	copying   *Copy
	copied    picture
}

type snapshotName struct {
	dir  uint64
	name string
}

func (h *historian) step() {
	s, d := h.m.Freeze(), h.d
	from, to, name := d.existing(s), d.path(3), fmt.Sprint("s", d.rng.IntN(3))
	e, _ := s.Stat(from)
	done := func(c Command) bool { _, err := h.apply(c); return err == nil }
	switch n := d.rng.IntN(20); {
	case n < 5:
		pool := h.reserve(1)
		c := pool.put(cmp.Or(sometimes(d, 2, from), to).String(), pool.chunks[0])
		c.Overwrite, c.Conditions = true, &dfs.Conditions{Append: d.chance(2)}
		done(c)
		h.must(&ExpireUploads{[]ExpiredUpload{{pool.pool, math.MaxInt64}}})
	case n < 9:
		done(&Rename{from, to, &dfs.Placing{ReplaceAll: d.chance(3)}})
	case n < 11:
		done(&Delete{from, true, &DeleteConditions{Trash: d.chance(3)}})
	case n == 11:
		s.TrashAfter("", func(item *Trashed) bool { return !done(&Restore{item.ID, to}) && done(&EmptyTrash{[]string{item.ID}}) })
	case n == 12:
		done(&SetAttributes{Path: from, Set: attributes(h.t, "k", name)})
	case n < 15 && done(&TakeSnapshot{from, name}):
		h.snapshots[snapshotName{e.Inode, name}] = h.picture(from)
	case n < 16 && done(&DeleteSnapshot{from, name}):
		delete(h.snapshots, snapshotName{e.Inode, name})
	case n < 18:
		h.must(&Purge{Limit: d.rng.IntN(9)})
	default:
		h.copy(from, to)
	}
}

// copy takes one step, so that other commands come between.
func (h *historian) copy(from, to dfs.Path) {
	c := cmp.Or(h.copying, &Copy{From: from, To: to, Recursive: true, Limit: 3})
	result, err := h.apply(c)
	switch h.copying = nil; {
	case result.More && c.Job == 0:
		h.copied, c.Job, h.copying = h.picture(from), result.ID, c
	case result.More:
		h.copying = c
	case c.Job == 0:
	case err != nil:
		h.must(&EndLease{c.Job})
	case !maps.Equal(h.picture(c.To), h.copied):
		h.t.Fatalf("the copy of %s shows\n%q; want\n%q", c.From, h.picture(c.To), h.copied)
	}
}

// eachSnapshot leaves out those in the trash.
func (h *historian) eachSnapshot(fn func(dir, name string, want picture)) {
	for s, want := range h.snapshots {
		if dir, ok := h.m.Freeze().tree.PathOf(s.dir); ok {
			fn(dir+"/", s.name, want)
		}
	}
}

// Whatever happens afterwards, a snapshot shows what was there, and a copy what was there when it
// began. In the end all space comes back.
func TestSnapshotsAndCopiesKeepTheirMoment(t *testing.T) {
	r := richRig(t)
	h := &historian{rig: r, d: newDriver(t, r.m), snapshots: make(map[snapshotName]picture)}
	for i := range *stepsFlag {
		if h.step(); i%10 != 0 {
			continue
		}
		if r.check(); t.Failed() {
			return
		}
		if i%100 == 0 {
			r.m = restored(t, r.m)
		}
		h.eachSnapshot(func(dir, name string, want picture) {
			if got := r.picture(r.path(dir + ".snapshot/" + name)); !maps.Equal(got, want) {
				t.Fatalf("step %d: snapshot %s of %s shows\n%q; want\n%q", i, name, dir, got, want)
			}
		})
	}
	h.eachSnapshot(func(dir, name string, _ picture) { r.must(&DeleteSnapshot{r.path(dir), name}) })
	if h.copying != nil {
		r.must(&EndLease{h.copying.Job})
	}
	for _, e := range r.keys(dfs.Root, "", "", true) {
		r.must(&Delete{Path: r.path(e.Path), Recursive: true})
	}
	r.m.Freeze().TrashAfter("", func(item *Trashed) bool { r.must(&EmptyTrash{[]string{item.ID}}); return true })
	r.purgeAll()
	r.wantNothingLeft()
}

func TestSnapshotHoldsOnlyWhatItShows(t *testing.T) {
	r := richRig(t)
	inside, outside, movedIn := r.write("/d/sub/f", 1), r.write("/other/f", 1), r.write("/in/f", 1)
	movedIn = append(movedIn, r.write("/in/g", 1)...) // deleted while its directory stays
	r.must(&TakeSnapshot{r.path("/d"), "s"})
	later := r.write("/d/later", 1)
	r.must(&Rename{From: r.path("/d/sub"), To: r.path("/other/sub")})
	r.must(&Rename{From: r.path("/in"), To: r.path("/d/in")})
	for _, name := range []string{"/other", "/d/in/g", "/d/in", "/d/later"} {
		r.must(&Delete{Path: r.path(name), Recursive: true})
	}
	r.picture(r.path("/d/.snapshot/s")) // before the purge, too
	r.purgeAll()
	r.wantRefs(1, inside)
	r.wantRefs(0, slices.Concat(outside, movedIn, later))
	r.must(&DeleteSnapshot{r.path("/d"), "s"})
	r.purgeAll()
	r.wantRefs(0, inside)
}

// The names have bytes on both sides of the slash.
func TestKeysComeInByteOrder(t *testing.T) {
	r := richRig(t)
	d := newDriver(t, r.m)
	word := func() (text string) {
		for range d.rng.IntN(7) {
			text += string("aa0/-. /"[d.rng.IntN(8)])
		}
		return text
	}
	for range 600 {
		if p, err := dfs.ParsePath("/" + word()); err == nil {
			_, _ = r.apply(r.empty(p.String(), false)) // some are in each other's way
		}
	}
	var all []string
	for _, name := range r.tree() {
		all = append(all, name[1:]+map[bool]string{true: "/"}[r.stat(name).Directory])
	}
	slices.Sort(all)
	for i := range 2000 {
		prefix, after, shallow := sometimes(d, 2, word()), cmp.Or(sometimes(d, 2, all[i%len(all)]), word()), d.chance(2)
		want := slices.DeleteFunc(slices.Clone(all), func(key string) bool {
			rest, ok := strings.CutPrefix(key, prefix)
			return !ok || key <= after || shallow && strings.Contains(strings.TrimSuffix(rest, "/"), "/")
		})
		if got := r.keys(dfs.Root, prefix, after, shallow); !slices.EqualFunc(got, want, func(e Entry, key string) bool { return e.Name == key }) {
			t.Fatalf("prefix %q, after %q, shallow %t: %v; want %q", prefix, after, shallow, got, want)
		}
	}
}

// smallFiles makes files of one chunk below a directory.
func (r *rig) smallFiles(dir string, count int) {
	disks := []*disk{newDisk(1), newDisk(2)}
	for i := range count / 1000 {
		pool := r.reserve(1000)
		for j, id := range pool.chunks {
			r.must(pool.put(fmt.Sprintf("%s/%04d/photo-%06d.jpg", dir, i, j), id))
		}
		for _, d := range disks {
			clear(d.chunks) // what they say of their whole does not matter here
			r.beat(d.report(pool.chunks, nil))
		}
	}
}

func TestCopiedFileTakesLittleMemory(t *testing.T) {
	const files = 20_000
	r := richRig(t)
	r.smallFiles("/a", files)
	before := liveHeap()
	r.copyAll("/a", "/b")
	if each := int64(liveHeap()-before) / files; each >= 150 {
		t.Errorf("a copied file takes %d bytes; want under 150", each)
	}
}

// BenchmarkLargeTrees reports the longest Apply of each step in the life of a million files.
func BenchmarkLargeTrees(b *testing.B) {
	const files = 1_000_000
	for b.Loop() {
		empty := liveHeap()
		r := richRig(b)
		r.smallFiles("/all/few", files/10)
		r.smallFiles("/all/many", files-files/10)
		before := liveHeap()
		b.ReportMetric(float64(before-empty)/files, "B/file")
		measure := func(name string, commands ...Command) {
			var longest time.Duration
			for _, c := range commands {
				for more := true; more; {
					began := time.Now()
					result := r.must(c)
					longest, more = max(longest, time.Since(began)), result.More
					if job, ok := c.(*Copy); ok {
						job.Job = result.ID
					}
				}
			}
			b.ReportMetric(longest.Seconds()*1000, "ms-"+name)
		}
		measure("copy", &Copy{From: r.path("/all/few"), To: r.path("/copy"), Recursive: true, Limit: 1000})
		b.ReportMetric(float64(liveHeap()-before)/(files/10), "B/copy")
		measure("snapshot", &TakeSnapshot{r.path("/all"), "s"})
		measure("delete", &Delete{Path: r.path("/all/few"), Recursive: true}, &Delete{Path: r.path("/all/many"), Recursive: true}, &Purge{500})
		began, s := time.Now(), r.m.Freeze()
		if s.Miscounted() != 0 || s.store.Garbage.Len() != 0 {
			b.Fatal("the snapshot has lost chunks")
		}
		b.ReportMetric(time.Since(began).Seconds(), "s-recount")
		measure("release", &DeleteSnapshot{r.path("/all"), "s"}, &Delete{Path: r.path("/copy"), Recursive: true}, &Purge{500})
		if garbage := r.m.Freeze().store.Garbage.Len(); garbage != files {
			b.Fatalf("%d chunks have come back", garbage)
		}
	}
}
