package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func referencedBytes(s *State) (bytes int64) {
	for _, c := range s.store.Chunks.Scan {
		if c.Refs > 0 {
			bytes += int64(c.Size)
		}
	}
	return bytes
}

// checkSizes deletes the snapshots of a copy of the state, and compares what each frees with its size.
func (r *rig) checkSizes() (total int64) {
	r.t.Helper()
	c := &rig{t: r.t, m: machineOf(r.m.Freeze()), index: r.index, now: r.now}
	purge := func() {
		for c.m.Freeze().Purgeable() {
			c.must(&Purge{Limit: 1000})
		}
	}
	unpurged := c.m.Freeze()
	purge()
	state := c.m.Freeze()
	sizes := state.SnapshotSizes()
	discarded := false
	unpurged.tree.Children(tree.Discarded, "", func(*tree.Inode) bool { discarded = true; return false })
	if early := unpurged.SnapshotSizes().Total; early != sizes.Total && !discarded { // that holds chunks, and may hold snapshots
		r.t.Fatalf("snapshots hold %d bytes before Purge, and %d after it", early, sizes.Total)
	}
	type named struct {
		*tree.Snapshot
		dir uint64
	}
	var all []named
	state.tree.DirectoriesWithSnapshots(0, func(dir uint64, _ string) bool {
		for _, s := range state.tree.Snapshots(dir) {
			all = append(all, named{s, dir})
		}
		return true
	})
	slices.SortFunc(all, func(a, b named) int { return cmp.Compare(a.ID(), b.ID()) })
	for _, s := range slices.Backward(state.tree.UndoSnapshots()) {
		all = slices.Insert(all, 0, named{s, tree.Root})
	}
	for _, s := range all {
		dir, reachable := state.tree.PathOf(s.dir)
		if !reachable { // no command deletes one in the trash
			return 0
		}
		before := referencedBytes(c.m.Freeze())
		c.must(&DeleteSnapshot{r.path(cmp.Or(dir, "/")), s.Name})
		purge()
		freed := before - referencedBytes(c.m.Freeze())
		if !s.Undo {
			total += freed
		}
		if freed != sizes.bySnapshot[s.ID()] {
			r.t.Fatalf("snapshot %s of %q has freed %d bytes, and held %d", s.Name, dir, freed, sizes.bySnapshot[s.ID()])
		}
	}
	if total != sizes.Total || total != sizes.byDirectory[tree.Root] {
		r.t.Fatalf("%d bytes were freed; the total was %d, and the root had %d", total, sizes.Total, sizes.byDirectory[tree.Root])
	}
	return total
}

func TestASnapshotHoldsWhatItsDeletionFrees(t *testing.T) {
	t.Run("moves, copies of trees and the trash", func(t *testing.T) {
		r := richRig(t)
		h := &historian{rig: r, d: newDriver(t, r.m), snapshots: make(map[snapshotName]picture)}
		for i := range *stepsFlag / 2 {
			if h.step(); i%10 == 0 {
				r.checkSizes()
			}
		}
	})
	t.Run("versions, hard links, edits and pages", func(t *testing.T) {
		r := sharingRig(t, MaxLevel)
		rng := newDriver(t, nil).rng
		r.write("/d/f", 80)
		r.must(&TakeSnapshot{dfs.Root, "first"})
		r.must(&Delete{Path: r.path("/d/f")})
		for i := range *stepsFlag / 5 {
			command := r.randomChange(rng)
			if i%40 == 39 {
				command = &TakeSnapshot{r.path([]string{"/", "/d", "/s3/b"}[rng.IntN(3)]), fmt.Sprint(i)}
			}
			if i%40 == 9 {
				command = &TakeSnapshot{dfs.Root, r.now.UTC().Add(time.Duration(i) * time.Hour).Format(dfs.UndoSnapshotLayout)}
			}
			_, _ = r.apply(command) // it may be refused
			if i%20 == 0 && r.checkSizes() == 0 {
				t.Fatal("the snapshots hold nothing")
			}
		}
	})
	t.Run("all commands, with dedup", func(t *testing.T) {
		r := richRig(t)
		r.raiseTo(MaxLevel)
		d := newDriver(t, r.m)
		for i := range *stepsFlag {
			if _, _ = r.apply(d.command()); i%50 == 0 {
				r.checkSizes()
			}
		}
	})
}

func TestWhoSeesTheSizesOfSnapshots(t *testing.T) {
	r := richRig(t)
	r.raiseTo(MaxLevel)
	r.m.state.config.values = nil // with self-service, as in a new cluster
	for _, dir := range []string{"/home/alice/old", "/home/bob", "/bin"} {
		r.mkdir(dir)
	}
	r.write("/home/alice/old/f", 1)
	size := r.file("/home/alice/old/f").Size
	r.must(&TakeSnapshot{r.path("/home"), "all"})
	r.must(&TakeSnapshot{r.path("/home/bob"), "bobs"})
	r.must(&TakeSnapshot{r.path("/bin"), "trashed"})
	r.must(&Delete{Path: r.path("/home/alice/old"), Recursive: true})
	r.must(&Delete{r.path("/bin"), true, &DeleteConditions{Trash: true}})
	r.purgeAll()
	alice := r.key("alice", "write:/home/alice")
	bob := r.key("bob", "read:/home/bob")
	state := r.m.Freeze()
	sizes := state.SnapshotSizes()
	for _, c := range []struct {
		by   access.Caller
		want []string
		home int64 // of alice; -1 for a rejection
	}{
		{access.Caller{}, []string{fmt.Sprint("all ", size), "bobs 0", "trashed 0"}, size},
		{alice, []string{"all"}, size},
		{bob, []string{"bobs 0"}, -1},
	} {
		v, err := state.As(c.by)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		v.AllSnapshots(dfs.Root, 0, sizes, func(_ uint64, _ string, all []SizedSnapshot) bool {
			for _, s := range all {
				if s.Holds != nil {
					s.Name += fmt.Sprint(" ", *s.Holds)
				}
				got = append(got, s.Name)
			}
			return true
		})
		home, _, err := v.SnapshotBytes(r.path("/home/alice"), sizes)
		if err != nil {
			home = -1
		}
		if slices.Sort(got); !slices.Equal(got, c.want) || home != c.home {
			t.Errorf("key %q sees %q and %d bytes; want %q and %d", c.by.Key, got, home, c.want, c.home)
		}
	}
}

// BenchmarkSnapshotSizes counts a million deleted files under 24 snapshots, and writes meanwhile.
func BenchmarkSnapshotSizes(b *testing.B) {
	const snapshots = 24
	r := millionRig(b, million)
	r.raiseTo(MaxLevel)
	for hour := range snapshots {
		r.must(&TakeSnapshot{dfs.Root, fmt.Sprint(hour)})
		for i := hour; i < million; i += snapshots {
			if _, err := r.apply(&Delete{Path: path(b, fmt.Sprintf("/albums/%04d/photo-%06d.jpg", i/1000, i))}); err != nil {
				b.Fatal(err)
			}
		}
	}
	var slowest time.Duration
	for b.Loop() {
		counted := make(chan *SnapshotSizes, 1)
		go func() { counted <- r.m.Freeze().SnapshotSizes() }()
		for ; len(counted) == 0; time.Sleep(time.Millisecond) {
			began := time.Now()
			if _, err := r.apply(&Mkdir{Path: path(b, fmt.Sprint("/", r.index))}); err != nil {
				b.Fatal(err)
			}
			slowest = max(slowest, time.Since(began))
		}
		if sizes := <-counted; sizes.Total != referencedBytes(r.m.Freeze()) {
			b.Fatalf("the snapshots hold %d bytes", sizes.Total)
		}
	}
	b.ReportMetric(slowest.Seconds()*1000, "ms/slowest-write")
}
