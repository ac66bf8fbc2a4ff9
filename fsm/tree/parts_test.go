package tree

import (
	"maps"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const dirA, dirB = 10, 11

// twoDirectories returns an index with /a and /a/b.
func twoDirectories() *index {
	ix := newIndex()
	ix.add(&Inode{ID: dirA, Parent: Root, Name: "a", Directory: true})
	ix.add(&Inode{ID: dirB, Parent: dirA, Name: "b", Directory: true})
	return &ix
}

func pathOf(t *testing.T, text string) dfs.Path {
	t.Helper()
	path, err := dfs.ParsePath(text)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func TestIndex(t *testing.T) {
	ix := twoDirectories()
	file := &Inode{ID: 12, Parent: dirB, Name: "file"}
	file.SetChunks([]dfs.ChunkID{1, 2})
	ix.add(file)
	frozen := ix.copy()
	ix.drop(file)

	if path, ok := ix.PathOf(dirB); !ok || path != "/a/b" {
		t.Errorf("PathOf = %q, %t; want /a/b", path, ok)
	}
	if ix.Child(dirB, "file") != nil || ix.Files() != 0 || ix.NameBytes() != 2 || ix.rareBytes != 0 {
		t.Errorf("the dropped file still counts: %+v", ix)
	}
	if frozen.Child(dirB, "file") != file || frozen.Files() != 1 || frozen.NameBytes() != 6 {
		t.Errorf("the copy has lost the file: %+v", frozen)
	}
}

func TestHistoryKeepsOnlyWhatSnapshotsShow(t *testing.T) {
	live, h := twoDirectories(), newHistory()
	s := &Snapshot{Name: "monday"}
	if err := h.endEpoch(Present(live.Child(Root, "a")), s); err != nil {
		t.Fatal(err)
	}
	h.add(s)
	shown := &Inode{ID: 12, Parent: dirB, Name: "shown"}
	for n, want := range map[*Inode]bool{
		shown:                                   true,
		{ID: 13, Parent: Root, Name: "outside"}: false,
		{ID: 14, Parent: dirB, Name: "later", born: h.epoch}: false,
	} {
		if kept := h.retire(live, new(newPageTable()), n); kept != want {
			t.Errorf("%s: kept = %t; want %t", n.Name, kept, want)
		}
	}
	if got := h.child(dirB, "shown", s.epoch); got != shown {
		t.Errorf("the snapshot shows %v", got)
	}
	h.drop(s)
	if unseen := h.sweep(live, 100); len(unseen) != 1 || unseen[0].Inode != shown || h.sweepDue() || h.bytes != 0 {
		t.Errorf("the sweep returns %v, and leaves %+v", unseen, h)
	}
}

func TestAccountsChargeTheTrashToQuotas(t *testing.T) {
	live, a, trash := twoDirectories(), newAccounts(), newTrashBin()
	if err := a.setQuota(dirA, pathOf(t, "/a"), dfs.Quota{Bytes: 100}); err != nil {
		t.Fatal(err)
	}
	item := &Trashed{ID: "1", payers: a.trashPayers(live, dirB)}
	if !slices.Equal(item.payers, []uint64{dirA, Root}) {
		t.Errorf("payers = %v; want the directory with the quota, and the root", item.payers)
	}
	trash.add(item)
	deleted, file := &Inode{Parent: Trash, Name: "1", Size: 60}, &Inode{Size: 60}
	a.add(live, &trash, deleted)
	if err := a.checkSpace(live, &trash, Location{deepest: dirB}, file, nil); dfs.CodeOf(err) != dfs.OverQuota {
		t.Errorf("beside the trash: %v; want over_quota", err)
	}
	a.remove(live, &trash, deleted)
	if err := a.checkSpace(live, &trash, Location{deepest: dirB}, file, nil); err != nil {
		t.Errorf("with an empty trash: %v", err)
	}
}

func TestTrashBin(t *testing.T) {
	b, item := newTrashBin(), &Trashed{ID: "1", Path: pathOf(t, "/a")}
	b.add(item)
	frozen := b.copy()
	if b.forget("1"); b.get("1") != nil || b.bytes != 0 || frozen.get("1") != item {
		t.Errorf("after forget: %+v, and its copy %+v", b, frozen)
	}
	if frozen.validate(twoDirectories()) == nil {
		t.Error("an item without an inode is valid")
	}
}

func TestCopyJobsAreNotChangedInPlace(t *testing.T) {
	jobs := newCopyJobs()
	jobs.set(&copyJob{id: 7, source: dirA, stack: []copyLevel{{from: dirA}}})
	frozen := jobs.copy()
	c := jobs.resume(7)
	c.stack[0].after = "x"
	c.stack = c.stack[:0]
	jobs.set(c)
	if !jobs.complete(7) || frozen.complete(7) || frozen.resume(7).stack[0].after != "" {
		t.Errorf("the job is %+v, and its copy %+v", jobs.resume(7), frozen.resume(7))
	}
	if s := jobs.end(7); s == nil || s.dir != dirA || jobs.end(7) != nil {
		t.Errorf("end returns %+v, or returns it twice", s)
	}
}

func TestPinsAddUpAndFollowTheFile(t *testing.T) {
	pins, file, moved := newPinTable(), &Inode{ID: 12}, &Inode{ID: 12, Name: "moved"}
	pins.add(file)
	pins.add(file)
	pins.follow(moved)
	pins.follow(&Inode{ID: 13})
	if first, last := pins.release(12), pins.release(12); first != nil || last != moved || pins.file(12) != nil || pins.file(13) != nil {
		t.Errorf("released %v, then %v", first, last)
	}
}

// counts is References for tests.
type counts map[dfs.ChunkID]int

func (c counts) Retain(ids []dfs.ChunkID) {
	for _, id := range ids {
		c[id]++
	}
}

func (c counts) Release(ids []dfs.ChunkID) {
	for _, id := range ids {
		if c[id]--; c[id] == 0 {
			delete(c, id)
		}
	}
}

func TestSupersedeDecidesTheFate(t *testing.T) {
	path := pathOf(t, "/dir/file")
	for _, test := range []struct {
		name   string
		pinned bool
		how    Supersession
		under  uint64 // the hidden root that has the old file afterwards; 0 for none
	}{
		{name: "released"},
		{name: "pinned", pinned: true, under: Unlinked},
		{name: "trash", how: Supersession{TrashAs: path}, under: Trash},
	} {
		t.Run(test.name, func(t *testing.T) {
			refs := counts{}
			tree := New(refs)
			write := func(chunk dfs.ChunkID, how Supersession) *Inode {
				at, err := tree.LocationOf(path, true)
				if err != nil {
					t.Fatal(err)
				}
				file := new(Inode)
				file.SetChunks([]dfs.ChunkID{chunk})
				refs.Retain(file.Chunks())
				tree.Supersede(at, file, how)
				return file
			}
			old := write(1, Supersession{})
			if test.pinned {
				tree.Pin(old)
			}
			next := write(2, test.how)

			want := counts{2: 1}
			if test.under != 0 {
				want[1] = 1
				if kept := tree.firstChild(test.under); kept == nil || kept.ID != old.ID {
					t.Errorf("the hidden root has %+v", kept)
				}
			}
			if got, _ := tree.Lookup(path); got != next || !maps.Equal(refs, want) {
				t.Errorf("the name has %+v, and the references are %v; want %v", got, refs, want)
			}
			if err := tree.Validate(func(*Inode) error { return nil }); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestModifyKeepsTheNameAndThePast(t *testing.T) {
	tree := New(counts{})
	file := tree.Link(&Inode{Parent: Root, Name: "file", Size: 1})
	if err := tree.TakeSnapshot(dfs.Root, "monday", 1); err != nil {
		t.Fatal(err)
	}
	tree.Modify(file, &Inode{Size: 5})
	for text, size := range map[string]int64{"/file": 5, "/.snapshot/monday/file": 1} {
		tree.Reserved = true
		if got, err := tree.Resolve(pathOf(t, text)); err != nil || got.ID != file.ID || got.Size != size {
			t.Errorf("%s: %+v, %v; want %d bytes", text, got.Inode, err, size)
		}
	}
	if held := tree.Held(); held.Bytes != 5 {
		t.Errorf("%d bytes are held; want 5", held.Bytes)
	}
}
