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

func attributes(t testing.TB, pairs ...string) dfs.Attributes {
	t.Helper()
	all := make(map[string]string)
	for pair := range slices.Chunk(pairs, 2) {
		all[pair[0]] = pair[1]
	}
	packed, err := dfs.NewAttributes(all)
	if err != nil {
		t.Fatal(err)
	}
	return packed
}

// richRig is at level 4, with a secret and two DataNodes.
func richRig(t testing.TB) *rig {
	r := newRig(t)
	r.raiseTo(NamespaceLevel)
	r.must(&UseSecret{Fingerprint: "f1", Certificate: "c1"})
	r.nodes(2)
	return r
}

// crowdedRig has some of everything that came with level 4.
func crowdedRig(t testing.TB) *rig {
	r := richRig(t)
	for _, name := range []string{"/d/e/f", "/d/old", "/d/pinned", "/d/trashed", "/q/f", "/file"} {
		r.write(name, 2)
	}
	session := r.must(&TakeLease{Seconds: 60}).ID
	for _, c := range []Command{
		&SetAttributes{Path: dfs.Root, Set: attributes(t, "mode", "700")}, &Symlink{Path: r.path("/link"), To: "d"},
		&SetQuota{r.path("/q"), dfs.Quota{Bytes: 100, Raw: 50, Files: 1}}, &Mkdir{Path: r.path("/empty")},
		&TakeSnapshot{r.path("/d"), "s"}, &TakeSnapshot{r.path("/d"), "gone"}, &Pin{session, r.path("/d/pinned")},
		&Delete{Path: r.path("/d/pinned")}, &Delete{Path: r.path("/d/old")}, &Delete{r.path("/d/trashed"), false, &DeleteConditions{Trash: true}},
		&Rename{From: r.path("/d/e"), To: r.path("/e")}, &DeleteSnapshot{r.path("/d"), "gone"}, &Purge{1},
		&Copy{From: r.path("/d/.snapshot/s"), To: r.path("/copy"), Recursive: true, Limit: 1},
		&TakeLease{lease.Lock{Path: r.path("/e"), Owner: "me", Deep: true, Shared: true}, 60},
		r.small("/implicit/f", dfs.Conditions{Implicit: true}), r.small("/file", dfs.Conditions{Append: true}), r.adopt(r.late("/late"), 0, "/q/f"),
	} {
		if _, err := r.applyAs(dfs.RequestID(fmt.Sprint("r", r.index)), c); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

// small writes one chunk, over what is there.
func (r *rig) small(text string, conditions dfs.Conditions) *PutFile {
	pool := r.reserve(1)
	c := pool.put(text, pool.chunks[0])
	c.Overwrite, c.Conditions = true, &conditions
	return c
}

func (r *rig) late(text string) dfs.UploadID {
	return r.must(&BeginUpload{r.path(text), 2, testChunkSize, true, nil, new(dfs.Conditions)}).Upload
}

func (r *rig) adopt(upload dfs.UploadID, position int, source string) *Adopt {
	return &Adopt{upload, position, Target{Path: r.path(source)}, r.stat(source).Version, 0, r.stat(source).Chunks}
}

func (r *rig) stat(text string) Entry {
	r.t.Helper()
	e, err := r.m.Freeze().Stat(r.path(text))
	if err != nil {
		r.t.Fatal(err)
	}
	return e
}

func (r *rig) copyAll(from, to string) {
	c := &Copy{From: r.path(from), To: r.path(to), Recursive: true, Limit: 1000}
	for result := r.must(c); result.More; result = r.must(c) {
		c.Job = result.ID
	}
}

func (r *rig) purgeAll() {
	for r.must(&Purge{100}).More {
	}
}

func (r *rig) lastTrashed() (id string) {
	r.m.Freeze().TrashAfter("", func(item *Trashed) bool { id = item.ID; return true })
	return id
}

func (r *rig) wantRefs(want int, ids []dfs.ChunkID) {
	r.t.Helper()
	for _, id := range ids {
		if c, _ := r.m.Freeze().Chunk(id); c.Refs != want {
			r.t.Fatalf("chunk %s has %d references; want %d", id, c.Refs, want)
		}
	}
}

// wantNothingLeft makes sure that the tree is empty and all chunks are garbage.
func (r *rig) wantNothingLeft() {
	r.t.Helper()
	if s := r.m.Freeze(); s.tree.Len() != 0 || s.tree.RareBytes() != 0 || s.store.Garbage.Len() != s.store.Chunks.Len() {
		r.t.Errorf("%d names and %d bytes are left, and %d of %d chunks are garbage; want nothing left", s.tree.Len(), s.tree.RareBytes(), s.store.Garbage.Len(), s.store.Chunks.Len())
	}
}

func TestNothingOfLevel4BeforeIt(t *testing.T) {
	r := securedRig(t)
	for _, c := range namespaceCommands(t) {
		r.refused(dfs.Conflict, c)
	}
	r.mkdir("/t1/.snapshot/mine") // and stays what it is
	u := r.begin("/t12/.snapshot", 0)
	r.must(&RaiseLevel{Level: NamespaceLevel})
	r.refused(dfs.Invalid, u.commit())
	r.mkdir("/t1/.snapshot/mine/more")
	r.refused(dfs.Conflict, &TakeSnapshot{r.path("/t1"), "s"})
}

func TestRefusalsChangeNothing(t *testing.T) {
	r := crowdedRig(t)
	p, stale, unlocked := r.path, dfs.Condition{Version: r.stat("/file").Inode}, dfs.Condition{Unlocked: true}
	replace, all := &dfs.Placing{Replace: true}, &dfs.Placing{ReplaceAll: true}
	r.must(&SetAttributes{Path: p("/file"), Set: attributes(t, "a", strings.Repeat("\x01", dfs.MaxAttributeBytes-3))})
	twice, thin := r.late("/twice"), r.small("/file", dfs.Conditions{Append: true})
	thin.Replication = 1
	r.must(r.adopt(twice, 0, "/e/f"))
	r.must(r.adopt(twice, 2, "/e/f"))
	r.m = restored(t, r.m)
	for code, commands := range map[dfs.Code][]Command{
		dfs.Invalid: {
			&Copy{From: p("/e"), To: p("/e/x"), Recursive: true}, &Copy{From: p("/d/.snapshot"), To: p("/x"), Recursive: true}, &Rename{p("/e/f"), p("/e"), all},
			&TakeSnapshot{p("/d"), "a/b"}, &SetQuota{p("/e"), dfs.Quota{Bytes: 1}}, &SetQuota{p("/e"), dfs.Quota{Files: -1}},
			&Delete{Path: p("/d/.snapshot/s/old")}, &Mkdir{Path: p("/x/.snapshot"), Parents: true}, &Rename{p("/file"), p("/.snapshot"), nil}, r.small("/d/.snapshot/s/old", dfs.Conditions{}),
			&SetAttributes{Path: p("/link"), Remove: []string{dfs.AttrTarget}}, r.small("/x", dfs.Conditions{Attributes: attributes(t, dfs.AttrTarget, "y")}),
			&Commit{Upload: twice, Position: 4, Final: true, Conditions: new(dfs.Conditions)}, &Commit{Upload: twice, Final: true}, r.small("/e/x", dfs.Conditions{Consume: p("/e")}),
			&Adopt{twice, 0, Target{Path: p("/e/f")}, r.stat("/e/f").Version, 1, 2}, &TakeLease{}, &Symlink{Path: p("/x")},
		},
		dfs.Conflict: {
			r.small("/file", dfs.Conditions{If: stale}), r.small("/none", dfs.Conditions{If: stale}), r.small("/e/f", dfs.Conditions{Append: true, Inode: stale.Version}), thin,
			&Delete{p("/file"), false, &DeleteConditions{If: stale}}, &Rename{p("/file"), p("/x"), &dfs.Placing{If: stale}}, &Copy{From: p("/file"), To: p("/x"), If: stale},
			&SetAttributes{Path: p("/file"), If: stale}, &Adopt{twice, 0, Target{Path: p("/file")}, stale.Version, 0, 1},
			&Delete{Path: p("/d"), Recursive: true}, &Rename{p("/e"), p("/d"), replace}, r.small("/x", dfs.Conditions{Consume: p("/d")}),
			r.small("/x", dfs.Conditions{If: dfs.Condition{Tokens: []uint64{999}}}), &RenewLease{999}, &Copy{From: p("/e"), To: p("/copy"), Job: slices.Collect(r.m.Freeze().Leases)[1].Token}, &Copy{From: p("/e"), To: p("/x"), Job: 999},
		},
		dfs.OverQuota: {
			r.small("/q/new/f", dfs.Conditions{}), r.small("/q/f", dfs.Conditions{Append: true}), &Rename{p("/e"), p("/q/e"), nil}, &Copy{From: p("/file"), To: p("/q/x")},
			&Restore{r.lastTrashed(), p("/q/x")}, &SetReplication{p("/q/f"), 3}, &Symlink{Path: p("/q/l"), To: "x"}, begin(p("/q/x"), 1),
		},
		dfs.Locked: {
			r.small("/x", dfs.Conditions{If: unlocked, Consume: p("/e")}), &TakeLease{lease.Lock{Path: p("/e/f")}, 1}, &TakeLease{lease.Lock{Path: dfs.Root, Deep: true}, 1}, r.small("/e/f", dfs.Conditions{If: unlocked}),
			&Rename{p("/file"), p("/e/x"), &dfs.Placing{If: unlocked}}, &Delete{p("/e"), true, &DeleteConditions{If: unlocked}}, &Mkdir{p("/e/x"), false, &MkdirConditions{If: unlocked}},
		},
		dfs.Exists:       {&TakeSnapshot{p("/d"), "s"}, &Restore{r.lastTrashed(), p("/file")}, &Copy{From: p("/e/f"), To: p("/file")}},
		dfs.IsSymlink:    {r.small("/link/x", dfs.Conditions{}), r.small("/link", dfs.Conditions{Append: true}), &TakeSnapshot{p("/link"), "s"}},
		dfs.IsDirectory:  {&Rename{p("/file"), p("/empty"), replace}, &Copy{From: p("/e"), To: p("/x")}},
		dfs.NotDirectory: {&Rename{p("/e"), p("/file"), replace}},
		dfs.NotEmpty:     {&Rename{p("/empty"), p("/e"), replace}},
		dfs.NotFound:     {&DeleteSnapshot{p("/d"), "gone"}, &Restore{"1", p("/x")}},
		dfs.TooLarge:     {&SetAttributes{Path: p("/file"), Set: attributes(t, "b", "")}},
	} {
		for _, c := range commands {
			r.refused(code, c)
		}
	}
}

func TestEditsKeepTheIdentity(t *testing.T) {
	r := richRig(t)
	old := r.write("/f", tree.MaxDirectRelease+1)
	r.must(&SetAttributes{Path: r.path("/f"), Set: attributes(t, "etag", "x", "mode", "600")})
	before, replacing := r.stat("/f"), r.beginOver("/f", 1)
	made := r.must(r.small("/f", dfs.Conditions{Inode: before.Inode, If: dfs.Condition{Version: before.Version}}))
	if e := r.stat("/f"); e.Inode != before.Inode || e.Version == before.Version || e.Version != made.ID || e.Chunks != 1 || e.Attributes != attributes(t, "mode", "600") {
		t.Errorf("%+v became %+v", before, e)
	}
	r.refused(dfs.Conflict, replacing.commit())
	r.purgeAll()
	r.wantRefs(0, old)
}

func TestPartsAreAdoptedAndConsumed(t *testing.T) {
	r := richRig(t)
	chunks := append(r.write("/b/parts/1", 2), r.write("/b/parts/2", 1)...)
	r.must(&SetQuota{r.path("/b"), dfs.Quota{Bytes: r.stat("/b/parts/1").Size + r.stat("/b/parts/2").Size}})
	aborted, u := r.late("/x"), r.late("/b/made/for/it")
	r.absent("/b/made")
	for _, c := range []Command{r.adopt(aborted, 0, "/b/parts/1"), &AbortUpload{aborted}, r.adopt(u, 0, "/b/parts/2"), r.adopt(u, 0, "/b/parts/1"), r.adopt(u, 2, "/b/parts/2")} {
		r.must(c)
	}
	r.must(&Commit{Upload: u, Position: 3, Final: true, Conditions: &dfs.Conditions{Consume: r.path("/b/parts"), Implicit: true}})
	r.purgeAll()
	r.wantRefs(1, chunks)
	r.mkdir("/b/made") // on purpose
	r.must(&Delete{r.path("/b/made/for/it"), false, &DeleteConditions{Prune: true}})
	r.wantTree("/b", "/b/made")
}

func TestPinnedFileStays(t *testing.T) {
	r := richRig(t)
	chunks, k, other := r.write("/d/sub/f", 2), r.key("k", "read:/d"), r.key("other", "read:/d")
	session := r.as(k, "", &TakeLease{Seconds: 1}).ID
	file := Target{r.path("/d/sub/f"), r.as(k, "", &Pin{session, r.path("/d/sub/f")}).ID}
	reads := func(by access.Caller, want dfs.Code) {
		t.Helper()
		if _, err := r.view(by).File(file); dfs.CodeOf(err) != want {
			t.Errorf("%s reads by inode: %v; want %q", by.Key, err, want)
		}
	}
	r.must(&Rename{From: r.path("/d/sub"), To: r.path("/d/moved")})
	reads(k, "")
	r.must(&Rename{From: r.path("/d/moved"), To: r.path("/secret")})
	reads(k, dfs.Conflict)
	r.must(&Delete{Path: r.path("/secret"), Recursive: true})
	r.purgeAll()
	r.m = restored(t, r.m)
	reads(k, "")
	reads(other, dfs.Conflict)
	r.must(&ExpireLease{session, 0, nil}) // the pin was a sign of life
	r.purgeAll()
	r.wantRefs(1, chunks)
	r.must(&ExpireLease{session, 1, nil})
	r.purgeAll()
	r.wantRefs(0, chunks)
}

func TestTrashCountsForQuotas(t *testing.T) {
	r := richRig(t)
	r.write("/q/sub/f", 1)
	r.must(&SetQuota{r.path("/q"), dfs.Quota{Files: 1}})
	r.must(&SetQuota{r.path("/q/sub"), dfs.Quota{Files: 1}}) // does not take the trash along when it goes
	r.must(&Delete{r.path("/q/sub/f"), false, &DeleteConditions{Trash: true}})
	r.must(&Delete{Path: r.path("/q/sub")})
	r.refused(dfs.OverQuota, r.empty("/q/g", false))
	r.must(&Restore{r.lastTrashed(), r.path("/q/sub/f")})
	r.must(&Delete{r.path("/q/sub"), true, &DeleteConditions{Trash: true}})
	r.must(&EmptyTrash{[]string{r.lastTrashed()}})
	r.must(r.empty("/q/g", false))
}

func TestGrantsOfLevel4(t *testing.T) {
	r := crowdedRig(t)
	p, k := r.path, r.key("k", "write:/mine", "write:/q", "write:/d/trashed", "read:/e", "add:/link", "add:/implicit")
	upload := r.as(k, "", &BeginUpload{p("/mine/f"), 2, testChunkSize, false, nil, new(dfs.Conditions)}).Upload
	session, foreign := r.as(k, "", &TakeLease{Seconds: 9}).ID, slices.Collect(r.m.Freeze().Leases)
	r.must(&Pin{foreign[0].Token, p("/file")})
	for code, commands := range map[dfs.Code][]Command{
		dfs.NotFound: {
			&Copy{From: p("/file"), To: p("/mine/x")}, r.adopt(upload, 0, "/file"), &Pin{session, p("/file")}, &Restore{r.lastTrashed(), p("/mine/x")},
			&EmptyTrash{[]string{r.lastTrashed()}}, &DeleteSnapshot{p("/d"), "s"}, r.adopt(r.late("/mine/theirs"), 0, "/e/f"),
		},
		dfs.Forbidden: {
			&Copy{From: p("/q/f"), To: p("/e/x")}, &Copy{From: p("/e/f"), To: p("/implicit/f"), Replace: true}, r.empty("/link", true),
			&PutFile{Path: p("/implicit/f"), Replication: 2, ChunkSize: testChunkSize, Conditions: &dfs.Conditions{Append: true}}, &Symlink{Path: p("/implicit/f"), To: "x", Overwrite: true},
			&Commit{Upload: upload, Final: true, Conditions: &dfs.Conditions{Consume: p("/e")}}, &SetAttributes{Path: p("/e/f")}, &TakeSnapshot{p("/e"), "s"},
			&SetQuota{Path: p("/q")}, &Delete{Path: p("/q"), Recursive: true}, &Rename{From: p("/q"), To: p("/mine/q")}, &TakeLease{lease.Lock{Path: p("/e/f")}, 1}, &ExpireLease{},
		},
		dfs.Conflict: {
			r.small("/mine/x", dfs.Conditions{Inode: r.stat("/file").Inode}), &SetAttributes{Target: Target{p("/mine"), r.stat("/d").Inode}},
			&EndLease{foreign[0].Token}, &RenewLease{foreign[0].Token}, &Unpin{foreign[0].Token, r.stat("/file").Inode},
			&Copy{From: p("/e"), To: p("/mine/x"), Job: foreign[1].Token}, r.small("/mine/x", dfs.Conditions{If: dfs.Condition{Tokens: []uint64{foreign[2].Token}}}),
		},
		"": {&Copy{From: p("/e/f"), To: p("/implicit/g")}, r.adopt(upload, 0, "/e/f"), &TakeSnapshot{p("/mine"), "s"}, &TakeLease{lease.Lock{Path: p("/mine")}, 1}},
	} {
		for _, c := range commands {
			r.as(k, code, c)
		}
	}
	_, _, _, usage := r.view(k).Usage(p("/d"))
	if keys := r.view(k).Keys(dfs.Root, "", "", false, func(Entry) bool { return true }); usage == nil || keys == nil {
		t.Errorf("usage: %v, keys: %v; want refusals", usage, keys)
	}
}

func TestWatchersAreTooLateAfterARenewal(t *testing.T) {
	s := restored(t, crowdedRig(t).m).Freeze()
	last := s.Events().Last()
	s.Renew(Renewal{Generation: uint64(epoch.UnixMilli()), Member: Member{ID: "nn1"}})
	if _, err := s.Events().Since(last, 1); dfs.CodeOf(err) != dfs.TooLate || s.Events().Last() >= 1<<53 {
		t.Errorf("%v, at %d", err, s.Events().Last())
	}
	if err := checkInvariants(s); err != nil {
		t.Fatal(err)
	}
}

func TestPinShowsNothingThatWasWrittenOutOfSight(t *testing.T) {
	r := richRig(t)
	chunks, k := r.write("/pub/f", 1), r.key("k", "read:/pub")
	file := Target{r.path("/pub/f"), r.as(k, "", &Pin{r.as(k, "", &TakeLease{Seconds: 1}).ID, r.path("/pub/f")}).ID}
	r.must(&Rename{From: file.Path, To: r.path("/secret")})
	r.must(r.small("/secret", dfs.Conditions{Append: true}))
	r.must(&Delete{Path: r.path("/secret")})
	if _, err := r.view(k).File(file); err == nil {
		t.Error("it is read; want a refusal")
	}
	r.must(&RemoveKey{k.Key})
	r.purgeAll()
	r.wantRefs(0, chunks)
}

func TestLeasesAreSharedOut(t *testing.T) {
	r := richRig(t)
	owner, session := r.key("owner", "own:/a"), &TakeLease{Seconds: 1}
	made := access.Caller{Key: "made", Generation: r.as(owner, "", &AddKey{"made", sealed, dfs.Root, grants(t, "read:/a")}).Index}
	for range lease.Max / 4 {
		r.as(owner, "", session)
	}
	r.as(made, dfs.OverLimit, session)
	r.as(r.key("other", "read:/"), "", session)
}

// A file that lies deep below a snapshot takes a long search, and that counts as work.
func TestPurgeCountsItsSearches(t *testing.T) {
	r := richRig(t)
	deep := strings.Repeat("/d", 200)
	for i := range 50 {
		r.must(r.empty(fmt.Sprint(deep, "/", i), false))
	}
	r.must(&TakeSnapshot{dfs.Root, "s"})
	r.must(&Delete{Path: r.path(deep), Recursive: true})
	if !r.must(&Purge{100}).More {
		t.Error("10,000 searches were made in one step of 100")
	}
}
