package fsm

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/fsm/request"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// applyAsked applies the next entry for a request of which a digest is known.
func (r *rig) applyAsked(request RequestInfo, c Command) (Result, error) {
	r.t.Helper()
	r.now = r.now.Add(1)
	return r.applyEntry(EncodeRequest(c, request, r.now))
}

// One request ID is for one request: what was asked with it first.
func TestRequestIDOfAnotherBody(t *testing.T) {
	for _, test := range []struct {
		name          string
		level         uint64
		first, second uint64 // digests
		refused       bool
	}{
		{"the same again", 2, 7, 7, false},
		{"another body", 2, 7, 8, true},
		{"another body at level 1", 1, 7, 8, false},
		{"first asked through a NameNode of before", 2, 0, 8, false},
		{"asked again through a NameNode of before", 2, 7, 0, false},
	} {
		for _, afterSnapshot := range []bool{false, true} {
			t.Run(fmt.Sprint(test.name, afterSnapshot), func(t *testing.T) {
				r := newRig(t)
				if test.level > 1 {
					r.raiseTo(2)
				}
				first, err := r.applyAsked(RequestInfo{ID: "once", Digest: test.first}, &Mkdir{Path: r.path("/a")})
				if err != nil {
					t.Fatal(err)
				}
				if afterSnapshot {
					r.m = restored(t, r.m)
				}
				other := &Mkdir{Path: r.path("/b")}
				result, err := r.applyAsked(RequestInfo{ID: "once", Digest: test.second}, other)
				if refused := dfs.CodeOf(err) == dfs.Invalid; refused != test.refused || !refused && result.Index != first.Index {
					t.Fatalf("the second is answered %+v, %v; want a refusal: %t", result, err, test.refused)
				}
				if _, response, known := r.m.Freeze().Response(RequestInfo{ID: "once", Digest: test.second}, other); !known || (response != nil) != test.refused {
					t.Fatalf("it is remembered as %v, %t", response, known)
				}
				r.wantTree("/a")
			})
		}
	}
}

// A digest of zero says that there is none: an entry cannot have it twice.
func TestEntryWithDigest(t *testing.T) {
	c := &Mkdir{Path: path(t, "/a/b"), Parents: true}
	entry := EncodeRequest(c, RequestInfo{ID: "abc", Digest: 0x0123456789abcdef}, epoch)
	if want := "\x03\x02\x80\xd0\xad\xac\x9b\x6e\x03abc\xef\xcd\xab\x89\x67\x45\x23\x01\x04/a/b\x01"; string(entry) != want {
		t.Errorf("%q; want %q: it lies on disks", entry, want)
	}
	e, err := decodeEntry(entry)
	if err != nil || e.Digest != 0x0123456789abcdef || e.Request != "abc" {
		t.Errorf("%+v, %v", e, err)
	}
	for i := range 8 {
		entry[11+i] = 0
	}
	if _, err := decodeEntry(entry); err == nil {
		t.Error("a digest of zero is taken")
	}
}

// What is remembered of a request does not grow with paths and sentences.
func TestRememberedAnswersAreSmall(t *testing.T) {
	r := raised(t)
	r.nodes(2)
	deep := "/" + strings.Repeat(strings.Repeat("é", 120)+"/", 16) + "x"
	r.mkdir(path(t, deep).Parent().String())
	u := r.begin(deep, 1)
	first, err := r.applyAs("commit", u.commit())
	if err != nil || first.Path != deep || first.Parent != 0 {
		t.Fatalf("%+v, %v", first, err)
	}
	_, rejection := r.applyAs("mkdir", &Mkdir{Path: r.path(deep)})
	if _, err := r.applyAs("beat", &Heartbeats{Reports: []NodeReport{{Node: 1, Incarnation: 1, Seq: 1, Count: 5}}}); err != nil {
		t.Fatal(err)
	}
	check := func() {
		t.Helper()
		r.m.Read(func(s *State) {
			s.requests.Scan(func(known *request.Response) bool {
				size := len(known.Result.Path) + 8*len(known.Result.NeedInventory)
				if known.Err != nil {
					size += len(known.Err.Message)
				}
				if size > dfs.MaxNameLength {
					t.Errorf("%d bytes are remembered of %s", size, known.ID)
				}
				return true
			})
		})
	}
	check()
	r.m = restored(t, r.m)
	check()
	if again, err := r.applyAs("commit", u.commit()); err != nil || again.Path != first.Path || again.Size != first.Size || again.Index != first.Index {
		t.Errorf("the commit is answered %+v again, %v; first %+v", again, err, first)
	}
	_, again := r.applyAs("mkdir", &Mkdir{Path: r.path(deep)})
	message := dfs.MessageOf(again)
	if whole := dfs.MessageOf(rejection); dfs.CodeOf(again) != dfs.CodeOf(rejection) || len(message) > request.MaxSentence || !utf8.ValidString(message) ||
		!strings.HasPrefix(whole, message[:40]) || !strings.HasSuffix(whole, message[len(message)-40:]) {
		t.Errorf("the refusal is %q again, first %q", message, whole)
	}
	// Where the file is by then is what the retry is told.
	r.must(&Rename{From: r.path(deep).Parent(), To: r.path("/moved")})
	if again, err := r.applyAs("commit", u.commit()); err != nil || again.Path != "/moved/x" {
		t.Errorf("after a rename: %+v, %v", again, err)
	}
	r.must(&Delete{Path: r.path("/moved"), Recursive: true})
	r.must(&Purge{Limit: 100})
	if again, err := r.applyAs("commit", u.commit()); err != nil || again.Path != "" || again.Size != first.Size {
		t.Errorf("when it is deleted: %+v, %v", again, err)
	}
}

// names returns a path of count names of length bytes each.
func names(count, length int) string {
	return strings.Repeat("/"+strings.Repeat("n", length), count)
}

// A rename is refused when no path would lead to all that it moves.
func TestRenameBeyondReach(t *testing.T) {
	for _, test := range []struct {
		name     string
		made     string // directories below /from
		to       string // its parent is made
		gone     string // below /from, deleted again before
		accepted bool
	}{
		{"256 names", names(155, 1), names(101, 1), "", true},
		{"257 names", names(156, 1), names(101, 1), "", false},
		{"4096 bytes", names(15, 255), "/" + strings.Repeat("t", 255), "", true},
		{"4097 bytes", names(15, 255), names(1, 1) + "/" + strings.Repeat("t", 254), "", false},
		{"what was deep is deleted", names(156, 1), names(101, 1), names(155, 1), true},
		{"what was long is deleted", names(15, 255), names(1, 1) + "/" + strings.Repeat("t", 254), names(14, 255), true},
	} {
		t.Run(test.name, func(t *testing.T) {
			for _, afterSnapshot := range []bool{false, true} {
				r := raised(t)
				r.mkdir("/from" + test.made)
				r.mkdir(path(t, test.to).Parent().String())
				if test.gone != "" {
					r.must(&Delete{Path: r.path("/from" + test.gone), Recursive: true})
				}
				if afterSnapshot {
					r.m = restored(t, r.m)
				}
				rename := &Rename{From: r.path("/from"), To: r.path(test.to)}
				if !test.accepted {
					r.refused(dfs.Invalid, rename)
					continue
				}
				r.must(rename)
				if _, err := r.m.Freeze().Stat(r.path(test.to + strings.TrimSuffix(test.made, test.gone))); test.gone == "" && err != nil {
					t.Errorf("what was moved is not found: %v", err)
				}
			}
		})
	}
}

// Files count like directories, also those that are committed into a tree that has
// been moved meanwhile.
func TestFileBeyondReach(t *testing.T) {
	r := raised(t)
	r.nodes(2)
	long := strings.Repeat("f", 255)
	r.write("/d/"+long, 1)
	u := r.begin("/e/"+long, 1)
	far := names(15, 250) // 3765 bytes
	r.mkdir(far)
	r.must(&Rename{From: r.path("/e"), To: r.path(far + "/" + strings.Repeat("e", 75))}) // with nothing in it yet
	r.refused(dfs.Invalid, &Rename{From: r.path("/d"), To: r.path(far + "/" + strings.Repeat("d", 75))})
	r.must(&Rename{From: r.path("/d"), To: r.path(far + "/" + strings.Repeat("d", 74))})
	r.refused(dfs.Conflict, u.commit())
	r.must(&Rename{From: r.path(far + "/" + strings.Repeat("e", 75)), To: r.path("/e")})
	r.must(u.commit())
}

// What lies beyond reach from before level 2 can be brought nearer and deleted.
func TestBeyondReachBefore(t *testing.T) {
	r := newRig(t)
	r.mkdir("/a" + names(200, 1))
	r.mkdir("/far" + names(120, 1))
	at := "/far" + names(120, 1) + "/a"
	r.must(&Rename{From: r.path("/a"), To: r.path(at)}) // as the first release did
	r.raiseTo(2)
	r.mkdir("/x")
	r.refused(dfs.Invalid, &Rename{From: r.path("/far"), To: r.path("/x/far")})
	r.must(&Rename{From: r.path(at), To: r.path("/far" + names(119, 1) + "/b")}) // nearer, though not near enough
	r.refused(dfs.Invalid, &Rename{From: r.path("/far" + names(119, 1) + "/b"), To: r.path(at)})
	r.must(&Rename{From: r.path("/far" + names(119, 1) + "/b"), To: r.path("/a")})
	if _, err := r.m.Freeze().Stat(r.path("/a" + names(200, 1))); err != nil {
		t.Error(err)
	}
	r.must(&Delete{Path: r.path("/far"), Recursive: true})
}

// However large a tree is, a rename looks at few names of it.
func TestMeasureIsBounded(t *testing.T) {
	r := raised(t)
	for i := range tree.MaxMeasure {
		r.must(&Mkdir{Path: r.path(fmt.Sprintf("/from/%d", i)), Parents: true})
	}
	r.mkdir("/from" + names(156, 1))
	r.must(&Delete{Path: r.path("/from/n"), Recursive: true})
	r.mkdir(names(100, 1))
	rename := &Rename{From: r.path("/from"), To: r.path(names(101, 1))}
	r.must(rename)
	r.must(&Rename{From: rename.To, To: rename.From})
	r.must(&Mkdir{Path: r.path("/from/one more")})
	r.mkdir("/from" + names(156, 1))
	r.must(&Delete{Path: r.path("/from/n"), Recursive: true})
	r.refused(dfs.Invalid, rename) // it may be too deep: that was not looked at to the end
	r.must(&Delete{Path: r.path("/from/0")})
	r.must(rename)
}

func TestExtentOfOldTrees(t *testing.T) {
	r := newRig(t)
	for i := range 300 { // 20 names deeper with each
		r.mkdir(fmt.Sprintf("/%d%s", i+1, names(15, 250)))
		if i > 0 {
			r.must(&Rename{From: r.path(fmt.Sprintf("/%d", i)), To: r.path(fmt.Sprintf("/%d%s/t", i+1, names(15, 250)))})
		}
	}
	r.raiseTo(2)
	r.check()
	top, _ := r.m.Freeze().tree.Lookup(r.path("/300"))
	if top.Below != (tree.Extent{Names: 300*16 - 1, Bytes: math.MaxUint16}) {
		t.Errorf("the tree reaches %+v", top.Below)
	}
	r.refused(dfs.Invalid, &Rename{From: r.path("/300"), To: r.path("/1000")})
	r.must(&Rename{From: r.path("/300"), To: r.path("/3")})
}

// ask begins an upload that asks for count chunks.
func (r *rig) ask(count int) (Result, error) {
	r.index++
	return r.m.Apply(r.index, Encode(begin(path(r.t, fmt.Sprintf("/u%d", r.index)), count), "", r.now))
}

// Whoever begins uploads and stores nothing comes to an end, and others still get the
// few chunks that they need.
func TestPromisedChunksAreBounded(t *testing.T) {
	r := raised(t)
	r.nodes(2)
	const most = dfs.MaxChunksPerAllocation
	for range upload.MaxPromised / 2 / most {
		if _, err := r.ask(most); err != nil {
			t.Fatal(err)
		}
	}
	r.m = restored(t, r.m)
	r.refused(dfs.OverLimit, begin(r.path("/x"), upload.FewPromised+1))
	if err := r.m.Freeze().MayAllocate(0, upload.FewPromised+1); dfs.CodeOf(err) != dfs.OverLimit {
		t.Errorf("before it is proposed: %v", err)
	}
	few := opened(r.must(begin(r.path("/x"), upload.FewPromised)))
	r.refused(dfs.OverLimit, &AddChunks{Upload: few.id, Targets: [][]NodeNum{{1}}})
	r.must(&AddChunks{Upload: few.id}) // a sign of life
	disk1 := newDisk(1)
	r.beat(disk1.report(few.chunks[:1], nil))
	r.must(&AddChunks{Upload: few.id, Targets: [][]NodeNum{{1}}}) // one was stored
	r.beat(disk1.report(nil, few.chunks[:1]))
	r.refused(dfs.OverLimit, &AddChunks{Upload: few.id, Targets: [][]NodeNum{{1}}})
	r.must(&AbortUpload{Upload: 1})
	r.must(begin(r.path("/y"), upload.FewPromised+1))
	for _, test := range []struct{ each, most int }{{upload.FewPromised, upload.MaxPromised / 4 * 3}, {upload.FewestPromised, upload.MaxPromised}} {
		for err := error(nil); err == nil; _, err = r.ask(test.each) {
		}
		if s := r.m.Freeze(); s.store.Open.Promised > test.most || s.store.Open.Promised <= test.most-test.each {
			t.Errorf("%d chunks are promised by %d each; %d can be", s.store.Open.Promised, test.each, test.most)
		}
	}
	if !r.m.Freeze().UploadsCrowded() {
		t.Error("uploads that store nothing are given their full time")
	}
}

func TestPromisedChunksOfOneUpload(t *testing.T) {
	r := raised(t)
	r.nodes(2)
	u := r.begin("/f", dfs.MaxChunksPerAllocation)
	more := &AddChunks{Upload: u.id, Targets: begin(r.path("/f"), dfs.MaxChunksPerAllocation).Targets}
	u.chunks = append(u.chunks, opened(r.must(more)).chunks...)
	one := &AddChunks{Upload: u.id, Targets: [][]NodeNum{{1, 2}}}
	r.refused(dfs.OverLimit, one)
	r.must(&Commit{Upload: u.id, Chunks: stored(u.chunks[:1]...)}) // what a commit names is stored
	r.must(one)
	r.refused(dfs.OverLimit, one)
}

// At the first level all versions judge alike, and the first knew no such bounds.
func TestNoBoundsAtTheFirstLevel(t *testing.T) {
	r := newRig(t)
	r.nodes(2)
	for range upload.MaxPromised/dfs.MaxChunksPerAllocation + 1 {
		if _, err := r.ask(dfs.MaxChunksPerAllocation); err != nil {
			t.Fatal(err)
		}
	}
	for range upload.MaxPooled/dfs.MaxChunksPerAllocation + 1 {
		r.must(&ReserveChunks{Count: dfs.MaxChunksPerAllocation})
	}
	r.raiseTo(2)
	r.refused(dfs.OverLimit, begin(r.path("/x"), 1))
	r.refused(dfs.OverLimit, &ReserveChunks{Count: 1})
}

func TestOpenUploadsAreBounded(t *testing.T) {
	r := raised(t)
	r.nodes(2)
	for range upload.Max {
		if _, err := r.ask(0); err != nil {
			t.Fatal(err)
		}
	}
	r.refused(dfs.OverLimit, begin(r.path("/x"), 0))
	if !r.m.Freeze().UploadsCrowded() {
		t.Error("it is not crowded")
	}
	// What was refused for want of room is done when it is asked again.
	if _, err := r.applyAs("again", begin(r.path("/x"), 0)); dfs.CodeOf(err) != dfs.OverLimit {
		t.Fatal(err)
	}
	r.must(&AbortUpload{Upload: 1})
	if _, err := r.applyAs("again", begin(r.path("/x"), 0)); err != nil {
		t.Errorf("the refusal is remembered: %v", err)
	}
}

func TestPooledChunksAreBounded(t *testing.T) {
	r := raised(t)
	r.nodes(2)
	var first stock
	for i := range upload.MaxPooled / 4096 {
		if stock := r.reserve(4096); i == 0 {
			first = stock
		}
	}
	r.refused(dfs.OverLimit, &ReserveChunks{Count: 1})
	r.must(first.put("/f", first.chunks[0]))
	r.m = restored(t, r.m)
	r.must(&ReserveChunks{Count: 1})
	r.refused(dfs.OverLimit, &ReserveChunks{Count: 1})
	r.must(&ExpireUploads{Uploads: []ExpiredUpload{{first.pool, r.now.UnixMilli()}}})
	r.must(&ReserveChunks{Count: 4095})
}

// A DataNode that makes chunks up is believed so many and no more.
func TestOrphansAreBounded(t *testing.T) {
	r := raised(t)
	r.nodes(1)
	s := r.m.state
	claim := func(orphans, id int) (taken bool) {
		n, _ := s.store.Nodes.Rows.Get(1)
		full := *n
		full.Orphans = orphans
		s.store.Nodes.Rows.Set(1, &full)
		seq := n.Seq + 1
		wanted := r.beat(NodeReport{Node: 1, Incarnation: 1, Seq: seq, Count: n.Held + 1, Digest: n.Digest.Add(dfs.ChunkID(id)), Added: []dfs.ChunkID{dfs.ChunkID(id)}})
		return len(wanted) == 0
	}
	if !claim(storage.MaxOrphansEach-1, 1000) {
		t.Error("the last one that may be is not taken")
	}
	if claim(storage.MaxOrphansEach, 1001) {
		t.Error("one too many is taken")
	}
	if _, known := s.store.Orphans.Get(storage.OrphanReplica{Node: 1, Chunk: 1001}); known {
		t.Error("one too many is kept")
	}
	s.store.Recount()
}

// However many DataNodes say that they hold a chunk, so many are believed.
func TestReplicasAreBounded(t *testing.T) {
	r := raised(t)
	r.nodes(storage.MaxReplicas + 2)
	id := r.begin("/f", 1).chunks[0]
	for i := range storage.MaxReplicas + 2 {
		num := NodeNum(i + 1)
		wanted := r.beat(newDisk(num).report([]dfs.ChunkID{id}, nil))
		if taken := len(wanted) == 0; taken != (i < storage.MaxReplicas) {
			t.Errorf("replica %d is taken: %t", i+1, taken)
		}
	}
	again := newDisk(1)
	again.chunks[id] = true
	r.agrees(again.inventory(r.m.Freeze())) // one of the first is still believed
}

func TestRegisteredDataNodesAreBounded(t *testing.T) {
	r := raised(t)
	for i := range fleet.MaxUnaddressed {
		unaddressed := registration(i + 1)
		unaddressed.URL = ""
		r.must(unaddressed)
	}
	unaddressed := registration(fleet.MaxUnaddressed + 1)
	unaddressed.URL = ""
	r.refused(dfs.OverLimit, unaddressed)
	for i := fleet.MaxUnaddressed; i < fleet.Max; i++ {
		r.must(registration(i + 1))
	}
	r.refused(dfs.OverLimit, registration(fleet.Max+1))
	r.must(registration(fleet.Max)) // one that is known
	r.down(1)
	r.must(&ForgetNode{Node: 1})
	r.refused(dfs.OverLimit, registration(fleet.Max+1)) // its row stands for what may refer to it
	r.must(&SweepNode{Node: 1, Limit: 1})
	r.must(registration(fleet.Max + 1))
}

func TestMembersAreBounded(t *testing.T) {
	r := raised(t)
	for i := range fleet.MaxMembers {
		r.must(&RemoveMember{ID: dfs.NodeID(fmt.Sprint("nn", i))})
	}
	r.refused(dfs.OverLimit, &RemoveMember{ID: "another"})
	r.refused(dfs.OverLimit, &SetMember{ID: "another", Instance: "i", URL: "http://x", RaftAddr: "x:1"})
	r.refused(dfs.OverLimit, &SeatMember{ID: "another", Instance: "i", Incarnation: Incarnation{Count: 1, Nonce: 1}, URL: "http://x", RaftAddr: "x:1"})
	r.must(&SetMember{ID: "nn7", Instance: "i", URL: "http://x", RaftAddr: "x:1"})
}

// Room is kept for what comes next of an upload, not for all that was asked for.
func TestInFlightWindow(t *testing.T) {
	r := newRig(t)
	r.nodes(2)
	u := r.begin("/f", 100)
	seen := func(window int) (targets int) {
		r.m.Freeze().InFlight(func(Open) int { return window }, func(NodeNum, int64) { targets++ })
		return targets
	}
	disk1 := newDisk(1)
	for _, test := range []struct{ window, stored, want int }{
		{0, 0, 0}, {4, 0, 8}, {1000, 0, 200},
		{4, 50, 8 + 7}, // of the four before, node 1 holds the last
		{4, 100, 7}, {1000, 0, 198},
	} {
		if test.stored > 0 {
			r.beat(disk1.report(u.chunks[test.stored-1:test.stored], nil))
		}
		if got := seen(test.window); got != test.want {
			t.Errorf("%d chunks, up to %d stored: %d targets; want %d", test.window, test.stored, got, test.want)
		}
	}
}

// What the state is said to weigh grows with what is in it, and goes again.
func TestWeight(t *testing.T) {
	r := raised(t)
	r.nodes(2)
	empty := r.m.Freeze().Weight()
	for i := range 100 {
		r.write(fmt.Sprintf("/d/%d", i), 2)
	}
	full := r.m.Freeze().Weight()
	if full < empty+100*(inodeWeight+2*80) {
		t.Errorf("from %d to %d", empty, full)
	}
	r.must(&Delete{Path: r.path("/d"), Recursive: true})
	r.must(&Purge{Limit: 1000})
	if names := r.m.Freeze().tree.NameBytes(); names != 0 {
		t.Errorf("%d bytes of names are left", names)
	}
	for _, c := range everyCommand(t) {
		switch c.(type) {
		case *Mkdir, *BeginUpload, *AddChunks, *PutFile:
			if !Grows(c) {
				t.Errorf("%T does not grow the namespace", c)
			}
		case *Delete, *Rename, *RenameWithTrash, *AbortUpload, *Purge, *ExpireUploads, *Heartbeats:
			if Grows(c) {
				t.Errorf("%T is refused when memory is short", c)
			}
		}
	}
}
