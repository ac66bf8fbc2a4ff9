package fsm

import (
	"math"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// renewed continues r from a snapshot as one NameNode would.
func (r *rig) renewed(generation uint64) {
	r.t.Helper()
	state := stateOf(r.t, snapshotOf(r.t, r.m.Freeze()))
	state.Renew(Renewal{Generation: generation, Member: Member{
		ID: "nn1", Instance: "new", URL: "http://new:8000", RaftAddr: "new:7000", Incarnation: Incarnation{Count: 1, Nonce: 77},
	}})
	r.m.Replace(state)
	r.check()
	r.m = restored(r.t, r.m)
	r.check()
}

func TestRenew(t *testing.T) {
	for name, r := range map[string]*rig{"from the first level": busyRig(t), "from level 2": leveledRig(t)} {
		t.Run(name, func(t *testing.T) {
			before := r.m.Freeze()
			nodes := make(map[NodeNum]fleet.Row)
			before.store.Nodes.Rows.Scan(func(num NodeNum, n *fleet.Row) bool { nodes[num] = *n; return true })
			var open []dfs.ChunkID
			before.store.Chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
				_, upload := before.store.Open.Uploads.Get(c.Upload)
				_, pool := before.store.Open.Pools.Get(c.Upload)
				if upload || pool {
					open = append(open, id)
				}
				return true
			})
			tree, content := r.tree(), r.file("/d/e/b")
			r.renewed(3)
			s := r.m.Freeze()
			if s.Level() != dfs.FloorLevel || s.Generation() != max(3, before.Generation()+1) || s.ClusterID() != before.ClusterID() || s.AppliedIndex() != before.AppliedIndex() {
				t.Errorf("level %d, generation %d", s.Level(), s.Generation())
			}
			if s.store.Open.Uploads.Len()+s.store.Open.Pools.Len() > 0 {
				t.Error("uploads or pools are open")
			}
			if s.store.NextChunk-before.store.NextChunk != counterJump || s.store.Open.Next-before.store.Open.Next != counterJump || s.tree.NextID-before.tree.NextID != counterJump || s.store.Nodes.Next != before.store.Nodes.Next {
				t.Errorf("the counters went from %d, %d, %d to %d, %d, %d", before.store.NextChunk, before.store.Open.Next, before.tree.NextID, s.store.NextChunk, s.store.Open.Next, s.tree.NextID)
			}
			if len(open) < 6 {
				t.Fatalf("only chunks %v were open", open)
			}
			for _, id := range slices.Concat(open, []dfs.ChunkID{before.store.NextChunk, s.store.NextChunk - 1}) {
				if !s.store.IsLost(id) {
					t.Errorf("chunk %s is not lost", id)
				}
			}
			if s.store.IsLost(s.store.NextChunk) || s.store.IsLost(content.Contents[0].ID) {
				t.Error("too much is lost")
			}
			r.wantTree(tree...)
			if again := r.file("/d/e/b"); !slices.EqualFunc(again.Contents, content.Contents, func(a, b Chunk) bool {
				return a.ID == b.ID && slices.Equal(a.Replicas, b.Replicas)
			}) {
				t.Errorf("the file is %+v and was %+v", again, content)
			}
			for _, n := range s.Nodes() {
				was := nodes[n.Num]
				if n.Liveness != Suspect || n.Inventoried || n.Healed || n.Seq != 0 || n.Incarnation != was.Incarnation || !n.LastHeartbeat.Equal(s.Clock()) {
					t.Errorf("%+v", n)
				}
				if now, _ := s.store.Nodes.Rows.Get(n.Num); now.Held != was.Held || now.Digest != was.Digest {
					t.Errorf("DataNode number %d held %d chunks (%s) and holds %d (%s)", n.Num, was.Held, was.Digest, now.Held, now.Digest)
				}
			}
			if !slices.Equal(s.Forgotten(), before.Forgotten()) {
				t.Errorf("forgotten are %v and were %v", s.Forgotten(), before.Forgotten())
			}
			for _, m := range s.Members() {
				if m.Removed != (m.ID != "nn1") || m.ID == "nn1" && m != (Member{ID: "nn1", Instance: "new", URL: "http://new:8000", RaftAddr: "new:7000", Incarnation: Incarnation{Count: 1, Nonce: 77}}) {
					t.Errorf("%+v", m)
				}
			}
		})
	}
}

// TestReportAfterRenewal: a DataNode goes on as the process that it was, with
// chunks that the state knows, that were being uploaded, and that came after.
func TestReportAfterRenewal(t *testing.T) {
	r := newRig(t)
	r.nodes(2)
	kept := r.write("/f", 2)
	u := r.begin("/open", 3)
	stock := r.reserve(2)
	disk := newDisk(1)
	r.beat(disk.report(slices.Concat(kept, u.chunks[:1], stock.chunks[:1]), nil))
	lost := r.m.Freeze().store.NextChunk // handed out after the copy was taken, as far as anybody knows
	r.renewed(0)
	if r.m.Freeze().Generation() != 1 {
		t.Errorf("generation %d", r.m.Freeze().Generation())
	}
	r.agrees(disk.report(nil, nil))                                                 // what it held before
	r.agrees(disk.report([]dfs.ChunkID{lost, lost + 1000}, []dfs.ChunkID{kept[1]})) // what it got afterwards
	aside := make(map[dfs.ChunkID]bool)
	r.m.Freeze().OrphansAfter(1, 0, func(o Orphan) bool {
		aside[o.ID] = !o.Issued
		return true
	})
	for _, id := range []dfs.ChunkID{u.chunks[0], stock.chunks[0], lost, lost + 1000} {
		if !aside[id] {
			t.Errorf("chunk %s is not kept aside", id)
		}
	}
	if len(aside) != 4 {
		t.Errorf("orphans: %v", aside)
	}
	// What was open is over, and its IDs belong to nobody.
	r.refused(dfs.NotFound, u.commit())
	r.refused(dfs.Conflict, stock.put("/small", stock.chunks[1]))
	fresh := r.write("/new", 1)
	if r.m.Freeze().store.IsLost(fresh[0]) || fresh[0] < lost+counterJump {
		t.Errorf("chunk %s was given out again", fresh[0])
	}
	// A second time nothing of the first is forgotten.
	r.renewed(0)
	if s := r.m.Freeze(); s.Generation() != 2 || !s.store.IsLost(lost+1000) || !s.store.IsLost(u.chunks[2]) || s.store.IsLost(fresh[0]) || !s.store.IsLost(fresh[0]+1) {
		t.Errorf("generation %d, lost %v", s.Generation(), s.Lost())
	}
	// A disk that had been started anew meanwhile is asked for its inventory.
	again := registration(1)
	again.Incarnation = 5
	r.must(again)
	disk.incarnation, disk.seq = 5, 0
	delete(disk.chunks, lost)
	if wanted := r.beat(disk.report(nil, nil)); !slices.Equal(wanted, []NodeNum{1}) {
		t.Errorf("inventories of %v are wanted", wanted)
	}
	r.agrees(disk.inventory(r.m.Freeze()))
}

// TestRenewTheSameCopyTwice: what the history that was begun first has given out
// is lost to the second, and not given out again.
func TestRenewTheSameCopyTwice(t *testing.T) {
	const begun = 1_790_000_000_000 // a time in milliseconds
	r := newRig(t)
	r.nodes(2)
	r.write("/f", 2)
	copied := snapshotOf(t, r.m.Freeze())
	renewed := func(generation uint64) *State {
		state := stateOf(t, copied)
		state.Renew(Renewal{Generation: generation, Member: Member{ID: "nn1", Instance: "new", URL: "http://new:8000", RaftAddr: "new:7000"}})
		return state
	}
	first, second := renewed(begun), renewed(begun+1000)
	for _, id := range []dfs.ChunkID{first.store.NextChunk, first.store.NextChunk + 1<<20} { // as many as it may give out in a second, and more
		if !second.store.IsLost(id) || id >= second.store.NextChunk {
			t.Errorf("chunk %s can be given out again", id)
		}
	}
	if second.store.Open.Next < first.store.Open.Next+1<<20 {
		t.Errorf("upload %s can be given out again", first.store.Open.Next)
	}
	if odd := renewed(math.MaxUint64); odd.store.NextChunk != r.m.Freeze().store.NextChunk+counterJump {
		t.Errorf("a generation that is no time goes on with chunk %s", odd.store.NextChunk)
	}
}

func TestUnreported(t *testing.T) {
	r := newRig(t)
	r.nodes(3)
	want := func(when string, nodes ...NodeNum) {
		t.Helper()
		if got := r.m.Freeze().Unreported(); !slices.Equal(got, nodes) {
			t.Errorf("%s: %v, want %v", when, got, nodes)
		}
	}
	chunks := r.write("/f", 1)
	one, two := newDisk(1), newDisk(2)
	r.beat(one.report(chunks, nil)) // the state knows of the other replica only from the commit
	want("without a restore")
	r.renewed(3)
	want("after a restore", 1, 2, 3)
	r.must(&SetLiveness{Nodes: []NodeLiveness{{Node: 3, Liveness: Down}}})
	r.beat(newDisk(1).report(nil, nil), two.report(nil, nil))
	want("they report that they are empty", 1, 2)
	r.beat(one.report(nil, nil))
	want("one has its chunk after all", 2)
	r.beat(two.report(chunks, nil))
	want("both have")
	r.write("/new", 1)
	want("a new file is not reported yet")
}
