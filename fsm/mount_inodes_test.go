package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/lease"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func mountCommands(t testing.TB) []Command {
	a, b, set := dfs.Ref{Dir: 1, Name: "ü b", Inode: 9}, dfs.Ref{Dir: 7, Name: "x"}, attributes(t, "mode", "640", "ü", "")
	return []Command{
		&MakeNode{a, true, "../x", set, 3, 2, nil}, &LinkName{a, b}, &RemoveName{a, true, Keeping{3, 9}}, &MoveName{a, b, true, Keeping{3, 9}},
		&ExchangeNames{a, b}, &ChangeNode{a, set, []string{"x"}}, &KeepOpen{3, []uint64{4}, []dfs.Ref{a, b}, nil}, &KeepOpen{3, []uint64{4}, []dfs.Ref{a}, new(uint64(5))},
		&LockFile{a, dfs.FileLock{Session: 3, Owner: 1 << 63, Kind: dfs.LockExclusive, Start: 1, End: dfs.MaxOffset, Flock: true, PID: 5}},
		&MakeNode{At: a, Session: 3, Unfinished: &Unfinished{}}, &Write{Target: Target{dfs.Root, 9}, Unfinished: &Unfinished{}},
		&FinishSave{Target{dfs.Root, 9}}, &ReclaimLocks{a, 2, 3},
	}
}

// mount makes a command of a mount.
func (d *driver) mount(s *State, session uint64) Command {
	ref := func(p dfs.Path) dfs.Ref {
		dir, _ := s.Stat(p.Parent())
		e, _ := s.Stat(p)
		return dfs.Ref{Dir: dir.Inode, Name: p.Name(), Inode: sometimes(d, 2, e.Inode)}
	}
	from, to, pinned := ref(d.existing(s)), ref(d.path(2)), append(s.open.PinnedBy(session), 0)
	if d.chance(4) {
		from.Inode = pinned[d.rng.IntN(len(pinned))]
	}
	keep, start := Keeping{session, from.Inode}, d.rng.Int64N(9)
	lock := dfs.FileLock{Session: session, Owner: d.rng.Uint64N(2), Kind: lockKinds[d.rng.IntN(3)], Start: start, End: start + d.rng.Int64N(9), Flock: d.chance(4)}
	all := []Command{
		&MakeNode{At: to, Directory: d.chance(2)}, &MakeNode{At: to, Session: session}, &MakeNode{At: dfs.Ref{Dir: to.Dir}, Session: session},
		&LinkName{from, to}, &RemoveName{from, d.chance(4), keep}, &MoveName{to, from, true, keep}, &MoveName{from, to, d.chance(2), keep},
		&ChangeNode{At: from, Set: d.conditions(s, dfs.Root).Attributes}, &KeepOpen{session, sometimes(d, 2, pinned[:1]), []dfs.Ref{from}, nil}, &LockFile{from, lock},
	}
	if s.level >= dfs.SavesLevel {
		file := Target{Path: d.existing(s)}
		all = append(all, &MakeNode{At: to, Unfinished: &Unfinished{}}, &FinishSave{file}, &ReclaimLocks{from, d.rng.Uint64N(s.tree.NextID), session},
			&Write{Target: file, Writer: 7, Edits: []dfs.Edit{{Op: dfs.OpResize, Offset: start / 4}}, Unfinished: &Unfinished{}})
	}
	if l, ok := s.leases.Get(session); ok && s.level >= dfs.Level012 {
		all = append(all, &ExpireLease{session, l.Renewals, new(uint64)},
			&Write{Target: Target{dfs.Root, pinned[0]}, Session: sometimes(d, 2, session), Edits: []dfs.Edit{{Op: dfs.OpResize, Offset: start / 4}}, Unfinished: &Unfinished{}})
	}
	if s.level >= PosixLevel {
		all = append(all, &ExchangeNames{from, ref(d.existing(s))}, &ExchangeNames{from, to})
	}
	return all[d.rng.IntN(len(all))]
}

var lockKinds = [...]dfs.LockKind{dfs.LockShared, dfs.LockExclusive, dfs.LockNone}

// checkMounts counts subdirectories again, and looks for the files and sessions of pins.
func checkMounts(s *State) error {
	counts := make(map[uint64]int)
	for n := range s.tree.Scan {
		if n.Directory {
			counts[n.Parent]++
		}
	}
	for dir := range s.tree.Directories {
		if got := s.tree.Subdirectories(dir.ID); got != counts[dir.ID] {
			return fmt.Errorf("directory %d has %d subdirectories, not %d", dir.ID, counts[dir.ID], got)
		}
	}
	for p := range s.open.Pins {
		if _, ok := s.leases.Get(p.Session); !ok || s.tree.Pinned(p.Inode) == nil {
			return fmt.Errorf("the pin %+v lacks its session or its file", p)
		}
	}
	return nil
}

// ref names a path by its directory.
func (r *rig) ref(text string) dfs.Ref {
	r.t.Helper()
	dir, err := r.m.Freeze().Stat(r.path(text).Parent())
	if err != nil {
		r.t.Fatal(err)
	}
	return dfs.Ref{Dir: dir.Inode, Name: r.path(text).Name()}
}

func (r *rig) inode(ref dfs.Ref) Inode {
	r.t.Helper()
	n, err := r.view(access.Caller{}).Inode(ref)
	if err != nil {
		r.t.Fatal(err)
	}
	return n
}

func TestChangesByInodeFollowTheDirectory(t *testing.T) {
	r, k := detourRig(t, GrantsLevel)
	r.mkdir("/shared/a")
	r.mkdir("/secret")
	f, g, hidden := r.ref("/shared/a/f"), r.ref("/shared/a/g"), r.ref("/secret/x")
	r.must(&Rename{From: r.path("/shared/a"), To: r.path("/shared/b")})
	r.mkdir("/shared/a")
	r.as(k, "", &MakeNode{At: f})
	r.as(k, dfs.Exists, &MakeNode{At: f, Directory: true})
	r.as(k, "", &MoveName{From: f, To: g})
	r.file("/shared/b/g")
	r.as(k, dfs.NotDirectory, &RemoveName{At: g, Directory: true})
	r.as(k, dfs.IsDirectory, &RemoveName{At: r.ref("/shared/a")})
	r.as(k, dfs.Conflict, &RemoveName{At: dfs.Ref{Dir: g.Dir, Name: g.Name, Inode: 1 << 40}})
	for _, name := range []string{"", ".", "..", "a/b", dfs.SnapshotDir} {
		r.refused(dfs.Invalid, &MakeNode{At: dfs.Ref{Dir: g.Dir, Name: name}})
	}

	r.must(&Rename{From: r.path("/shared/b"), To: r.path("/secret/b")})
	for _, c := range []Command{&MakeNode{At: f}, &MakeNode{At: hidden}, &RemoveName{At: g}, &MoveName{From: g, To: r.ref("/shared/g")}, &ChangeNode{At: g}, &LinkName{g, r.ref("/shared/g")}} {
		if _, err := r.applyAsked(RequestInfo{By: k}, c); dfs.CodeOf(err) != dfs.Conflict || strings.Contains(err.Error(), "secret") {
			t.Errorf("%T where the key has no grant: %v", c, err)
		}
	}
	r.must(&Delete{Path: r.path("/secret"), Recursive: true})
	r.refused(dfs.Conflict, &MakeNode{At: f})
}

func TestTimesOfChanges(t *testing.T) {
	r, _ := detourRig(t, GrantsLevel)
	r.mkdir("/d")
	dir, f, g := r.ref("/d"), r.ref("/d/f"), r.ref("/d/g")
	later := func(c Command) int64 {
		r.m.state.clock += 1000
		r.must(c)
		return r.m.state.clock
	}
	born := later(&MakeNode{At: f})
	for _, step := range []struct {
		command Command
		file    dfs.Ref
		names   bool
	}{
		{&ChangeNode{At: f}, f, false},
		{&MoveName{From: f, To: g}, g, true},
		{&LinkName{g, f}, g, true},
		{&RemoveName{At: f}, g, true},
		{r.set("/d/g", "mode", "600"), g, false},
	} {
		now := later(step.command)
		r.m = restored(t, r.m)
		if n := r.inode(step.file); n.Changed != now || n.MTime.UnixMilli() != born {
			t.Errorf("after %T at %d the file was changed at %d and modified at %v", step.command, now, n.Changed, n.MTime)
		}
		if d := r.inode(dir); (d.Modified == now) != step.names || (d.Changed == now) != step.names {
			t.Errorf("after %T at %d the directory is %+v", step.command, now, d)
		}
	}
	now := later(r.set("/d", "mtime", "2020-01-01T00:00:00Z"))
	if d := r.inode(dir); d.Modified != 0 || d.Changed != now {
		t.Errorf("after its time was set the directory is %+v", d)
	}
	for _, days := range []int64{13, 400, 20_000} {
		r.m.state.clock += days * 24 * 60 * 60 * 1000
		if now, got := later(&ChangeNode{At: g}), r.inode(g).Changed; got < now || got > now+4096 {
			t.Errorf("%d days later, a change at %d has the ctime %d", days, now, got)
		}
	}
}

func TestReplacingKeepsOwnerAndMode(t *testing.T) {
	atBothLevels(t, "an upload and a copy", func(t *testing.T, level uint64) {
		r, _ := detourRig(t, level)
		for _, replace := range []Command{r.empty("/f", true), &Copy{From: r.path("/scratch/d/sub/deep/file"), To: r.path("/f"), Replace: true}} {
			r.must(r.empty("/f", true))
			r.must(&SetAttributes{Path: r.path("/f"), Set: attributes(t, "mode", "4750", "uid", "7", "gid", "8", "color", "red")})
			r.must(replace)
			want := attributes(t, "mode", "750", "uid", "7", "gid", "8")
			if level < GrantsLevel {
				want = ""
			}
			if got := r.file("/f").Attributes; got != want {
				t.Errorf("after %T the file has %q", replace, got)
			}
		}
	})
}

func TestOpenFilesOutliveTheirNames(t *testing.T) {
	r, k := detourRig(t, GrantsLevel)
	other := r.key("other", "write:/shared")
	r.mkdir("/shared")
	session, f := r.as(k, "", &TakeLease{Seconds: 30}).ID, r.ref("/shared/f")
	r.as(other, dfs.Conflict, &MakeNode{At: f, Session: session})
	f.Inode = r.as(k, "", &MakeNode{At: f}).ID
	r.as(k, "", &RemoveName{At: f, Keep: Keeping{session, f.Inode}})
	r.m = restored(t, r.m)
	r.as(k, "", &ChangeNode{At: f, Set: attributes(t, "mode", "600")})
	r.as(other, dfs.Conflict, &ChangeNode{At: f})
	if n, err := r.view(k).Inode(f); err != nil || !n.Deleted || n.Attributes != attributes(t, "mode", "600") {
		t.Errorf("the deleted file is %+v: %v", n, err)
	}
	unnamed := dfs.Ref{Dir: f.Dir, Inode: r.as(k, "", &MakeNode{At: dfs.Ref{Dir: f.Dir}, Session: session}).ID}
	r.as(k, "", &LinkName{unnamed, r.ref("/shared/named")})
	if got := r.as(k, "", &KeepOpen{session, []uint64{f.Inode}, []dfs.Ref{f, r.ref("/shared/named"), r.ref("/shared")}, nil}).Count; got != 1 {
		t.Errorf("%d files are pinned", got)
	}
	r.as(k, dfs.Conflict, &ChangeNode{At: f})
	r.as(k, "", &EndLease{session})
	if left := r.m.state.open.Len(); left != 0 || r.file("/shared/named").Inode != unnamed.Inode {
		t.Errorf("%d pins are left", left)
	}
}

func TestWhoMayLock(t *testing.T) {
	r, _ := detourRig(t, GrantsLevel)
	reader := r.key("reader", "read:/scratch")
	session, f := r.as(reader, "", &TakeLease{Seconds: 30}).ID, r.ref("/scratch/d/sub/deep/file")
	path := r.must(&TakeLease{lease.Lock{Path: r.path("/x")}, 30}).ID
	r.as(reader, dfs.Forbidden, &LockFile{f, dfs.FileLock{Session: session, Kind: dfs.LockExclusive}})
	r.as(reader, "", &LockFile{f, dfs.FileLock{Session: session, Kind: dfs.LockShared}})
	r.as(reader, dfs.IsDirectory, &LockFile{r.ref("/scratch/d"), dfs.FileLock{Session: session, Kind: dfs.LockShared}})
	r.as(reader, dfs.Invalid, &LockFile{f, dfs.FileLock{Session: session, Kind: "odd"}})
	r.as(reader, dfs.Invalid, &LockFile{f, dfs.FileLock{Session: session, Kind: dfs.LockShared, Start: 2, End: 1}})
	r.refused(dfs.Conflict, &LockFile{f, dfs.FileLock{Session: session, Kind: dfs.LockNone}})
	r.refused(dfs.Conflict, &LockFile{f, dfs.FileLock{Session: path, Kind: dfs.LockShared}})
}

// TestLocksAgainstAModel keeps the kind of each holder's lock for each byte.
func TestLocksAgainstAModel(t *testing.T) {
	const bytes = 12
	type holder struct {
		session, owner uint64
		flock          bool
	}
	rng := newDriver(t, nil).rng
	r, _ := detourRig(t, GrantsLevel)
	f := r.ref("/scratch/d/sub/deep/file")
	inode := r.inode(f).Inode
	sessions := []uint64{r.must(&TakeLease{Seconds: 30}).ID, r.must(&TakeLease{Seconds: 30}).ID}
	model := make(map[holder][bytes]dfs.LockKind)
	for step := range 600 {
		if step%50 == 49 { // shared locks, too, end with their session
			r.must(&EndLease{sessions[0]})
			for h := range model {
				if h.session == sessions[0] {
					delete(model, h)
				}
			}
			sessions, r.m = []uint64{sessions[1], r.must(&TakeLease{Seconds: 30}).ID}, restored(t, r.m)
		}
		h, start, kind := holder{sessions[rng.IntN(2)], rng.Uint64N(2), rng.IntN(4) == 0}, rng.Int64N(bytes), lockKinds[rng.IntN(3)]
		end, want, own := start+rng.Int64N(bytes-start), dfs.Code(""), model[h]
		for at := start; at <= end; at++ {
			for other, held := range model {
				if other != h && other.flock == h.flock && held[at] != "" && kind != dfs.LockNone && (held[at] == dfs.LockExclusive || kind == dfs.LockExclusive) {
					want = dfs.Locked
				}
			}
			if own[at] = kind; kind == dfs.LockNone {
				own[at] = ""
			}
		}
		if r.as(access.Caller{}, want, &LockFile{f, dfs.FileLock{Session: h.session, Owner: h.owner, Flock: h.flock, Kind: kind, Start: start, End: end}}); want == "" {
			model[h] = own
		}
		got := make(map[holder][bytes]dfs.LockKind)
		for _, l := range r.m.state.open.LocksOf(inode) {
			held := got[holder{l.Session, l.Owner, l.Flock}]
			if l.Start > 0 && held[l.Start-1] == l.Kind {
				t.Fatalf("step %d: %+v is not merged with the lock before it", step, l)
			}
			for at := l.Start; at <= l.End; at++ {
				held[at] = l.Kind
			}
			got[holder{l.Session, l.Owner, l.Flock}] = held
		}
		for h, held := range model {
			if got[h] != held {
				t.Fatalf("step %d: %+v holds %q, want %q", step, h, got[h], held)
			}
		}
	}
}

func TestInvalidations(t *testing.T) {
	r, _ := detourRig(t, GrantsLevel)
	f := r.ref("/scratch/d/sub/deep/file")
	changed := func(c Command) (inodes []uint64) {
		since := r.index
		r.must(c)
		all, through, _, err := r.m.Invalidations(since)
		if err != nil || through != r.index {
			t.Fatal(through, err)
		}
		for _, i := range all {
			inodes = append(inodes, i.Inode)
		}
		slices.Sort(inodes)
		return slices.Compact(inodes)
	}
	file, d := r.inode(f).Inode, r.inode(r.ref("/scratch/d")).Inode
	for _, step := range []struct {
		command Command
		want    []uint64
	}{
		{&ChangeNode{At: f}, []uint64{file}},
		{r.empty("/scratch/d/sub/deep/file", true), []uint64{f.Dir, file}},
		{&TakeLease{Seconds: 9}, nil},
		{&Rename{From: r.path("/scratch/d"), To: r.path("/e")}, []uint64{0, tree.Root, r.ref("/scratch/d").Dir, d}},
	} {
		if got := changed(step.command); !slices.Equal(got, step.want) {
			t.Errorf("%T has invalidated %v, want %v", step.command, got, step.want)
		}
	}
	if _, _, _, err := restored(t, r.m).Invalidations(r.index - 1); dfs.CodeOf(err) != dfs.TooLate {
		t.Errorf("from before a snapshot: %v", err)
	}
}
