package fsm

import (
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (r *rig) down(nums ...NodeNum) {
	r.t.Helper()
	c := new(SetLiveness)
	for _, num := range nums {
		c.Nodes = append(c.Nodes, NodeLiveness{num, Down})
	}
	r.must(c)
}

// sweep goes on in steps of limit chunks until the row is gone.
func (r *rig) sweep(num NodeNum, limit int) {
	r.t.Helper()
	for steps, more := 0, true; more; steps++ {
		if steps > 1000 {
			r.t.Fatalf("DataNode number %d is not swept after %d steps", num, steps)
		}
		more = r.must(&SweepNode{Node: num, Limit: limit}).More
		r.check()
	}
}

func TestForgetNode(t *testing.T) {
	r := raised(t)
	r.nodes(3)
	kept := r.write("/f", 3)
	disk := newDisk(1)
	r.beat(disk.report(slices.Concat(kept[:2], []dfs.ChunkID{700}), nil)) // the last is an orphan
	for _, c := range []Command{&ForgetNode{Node: 9}, &ForgetNode{Node: 0}} {
		r.refused(dfs.NotFound, c)
	}
	r.refused(dfs.Conflict, &ForgetNode{Node: 1}) // it is up
	r.must(&SetLiveness{Nodes: []NodeLiveness{{1, Suspect}}})
	r.refused(dfs.Conflict, &ForgetNode{Node: 1}) // it is only slow
	r.down(1)
	first, err := r.applyAs("once", &ForgetNode{Node: 1})
	if err != nil || first.Node != 1 {
		t.Fatalf("%+v, %v", first, err)
	}
	if again, err := r.applyAs("once", &ForgetNode{Node: 1}); err != nil || again.Index != first.Index {
		t.Errorf("the same request again: %+v, %v", again, err)
	}
	r.refused(dfs.NotFound, &ForgetNode{Node: 1})
	s := r.m.Freeze()
	if _, known := s.Node("dn1"); known || len(s.Nodes()) != 2 || !slices.Equal(s.Forgotten(), []NodeNum{1}) {
		t.Errorf("it is still there: %+v", s.Nodes())
	}
	if _, known := s.NodeByNum(1); known {
		t.Error("it is still there by its number")
	}

	// Nothing wakes it up, and nothing begins to refer to it.
	before := content(t, s)
	r.beat(disk.report([]dfs.ChunkID{kept[2]}, nil))
	r.must(&SetLiveness{Nodes: []NodeLiveness{{1, Up}}})
	r.must(&SettleNode{Node: 1})
	if string(before) != string(content(t, r.m.Freeze())) {
		t.Error("a forgotten node was changed")
	}
	r.refused(dfs.NotFound, &SetService{Node: 1, Service: Draining})
	r.refused(dfs.Conflict, &BeginUpload{Path: r.path("/g"), Replication: 2, ChunkSize: testChunkSize, Targets: [][]NodeNum{{1, 2}}})
	u := opened(r.must(&BeginUpload{Path: r.path("/g"), Replication: 2, ChunkSize: testChunkSize, Targets: [][]NodeNum{{2, 3}}}))
	r.refused(dfs.Invalid, u.commit()) // it names the node

	// It comes back under another number, with what it has.
	if num := r.must(registration(1)).Node; num != 4 {
		t.Fatalf("it came back as number %d", num)
	}
	disk = newDisk(4)
	r.agrees(disk.report(kept, nil))
	r.wantReplicas(kept[0], 1, 2, 4) // not swept yet
	r.sweep(1, 1)
	for _, id := range kept {
		r.wantReplicas(id, 2, 4)
	}
	if _, orphans := r.m.Freeze().Reclaimable(); orphans != 0 {
		t.Errorf("%d orphans are left", orphans)
	}
}

// TestSweepNode takes everything that can refer to a node, in steps of every
// size, and on a machine that is restored between them.
func TestSweepNode(t *testing.T) {
	for _, limit := range []int{1, 2, 3, 5, storage.MaxSweep} {
		r := busyRig(t)
		r.raiseTo(2)
		r.must(&Heartbeats{Reports: []NodeReport{{Node: 1, Incarnation: 1, Seq: 9, Corrupt: []dfs.ChunkID{1}}}}) // a trace of a damaged replica
		var orphans []dfs.ChunkID                                                                                // more than there are chunks
		for id := range dfs.ChunkID(40) {
			orphans = append(orphans, 2_000_000+id)
		}
		r.must(&Heartbeats{Reports: []NodeReport{{Node: 1, Incarnation: 1, Seq: 10, Added: orphans}}})
		r.down(1)
		r.must(&ForgetNode{Node: 1})
		steps := 0
		for more := true; more; steps++ {
			r.m = restored(t, r.m)
			more = r.must(&SweepNode{Node: 1, Limit: limit}).More
			r.check()
		}
		s := r.m.Freeze()
		if len(s.Forgotten()) > 0 || limit == 1 && steps < 5 || limit == storage.MaxSweep && steps > 1 {
			t.Errorf("by %d: %d steps, and %v are left", limit, steps, s.Forgotten())
		}
		s.store.Chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
			if c.HeldBy(1) || slices.Contains(c.Damaged(), 1) {
				t.Errorf("by %d: chunk %s still refers to the node", limit, id)
			}
			return true
		})
		s.store.Orphans.Scan(func(o storage.OrphanReplica) bool {
			if o.Node == 1 {
				t.Errorf("by %d: orphan %s is still on the node", limit, o.Chunk)
			}
			return true
		})
		s.store.Unconfirmed.Scan(func(waiting storage.Replica) bool {
			if waiting.Node == 1 {
				t.Errorf("by %d: chunk %s is still waited for", limit, waiting.Chunk)
			}
			return true
		})
		if result := r.must(&SweepNode{Node: 1, Limit: limit}); result.More {
			t.Errorf("by %d: there is no end", limit)
		}
	}
}

func TestSweepRefusals(t *testing.T) {
	r := raised(t)
	r.nodes(2)
	kept := r.write("/f", 1)
	for _, limit := range []int{0, -1, storage.MaxSweep + 1} {
		r.refused(dfs.Invalid, &SweepNode{Node: 1, Limit: limit})
	}
	before := content(t, r.m.Freeze())
	for _, num := range []NodeNum{0, 1, 7} { // none of them is forgotten
		if result := r.must(&SweepNode{Node: num, Limit: 10}); result.More {
			t.Errorf("DataNode number %d: %+v", num, result)
		}
	}
	if string(before) != string(content(t, r.m.Freeze())) || len(r.replicas(kept[0])) != 2 {
		t.Error("a node that is not forgotten was swept")
	}
}

func TestSettleNode(t *testing.T) {
	r := raised(t)
	r.nodes(2)
	disk := newDisk(1)
	r.beat(disk.report(nil, nil))
	r.must(&SettleNode{Node: 1}) // it is up
	r.must(&SettleNode{Node: 7})
	if r.node(1).Healed {
		t.Error("a node that is up was healed")
	}
	heal := func() {
		t.Helper()
		r.down(1)
		r.must(&SettleNode{Node: 1})
		if !r.node(1).Healed {
			t.Error("it is not healed")
		}
	}
	heal()
	r.down(1) // again: no news
	if !r.node(1).Healed {
		t.Error("it is not healed any more")
	}
	r.beat(disk.report(nil, nil))
	if r.node(1).Healed {
		t.Error("it answers and counts as healed")
	}
	heal()
	r.must(&SetLiveness{Nodes: []NodeLiveness{{1, Suspect}}})
	if r.node(1).Healed {
		t.Error("it is suspect and counts as healed")
	}
}

// TestAllNumbersAreUsed fills the node table as far as the first level lets it.
func TestAllNumbersAreUsed(t *testing.T) {
	if testing.Short() {
		t.Skip("65,535 DataNodes")
	}
	r := newRig(t)
	for i := range chunk.MaxNodes - 1 {
		if num := r.must(registration(i + 1)).Node; num != NodeNum(i+1) {
			t.Fatalf("DataNode %d has number %d", i+1, num)
		}
	}
	r.refused(dfs.OverLimit, registration(chunk.MaxNodes))
	r.raiseTo(2)
	r.refused(dfs.OverLimit, registration(chunk.MaxNodes))
	r.m = restored(t, r.m)
	r.refused(dfs.OverLimit, registration(chunk.MaxNodes))
}

// A number is used again only when all were used, the lowest to which nothing refers,
// and by one who shares nothing with the one before.
func TestNumbersAreUsedAgain(t *testing.T) {
	r := raised(t)
	r.nodes(8)
	r.m.state.store.Nodes.Next = chunk.MaxNodes - 1 // as if there had been so many
	const edge = chunk.MaxNodes - 1
	if num := r.must(registration(edge)).Node; num != edge {
		t.Fatalf("the last number is %d", num)
	}
	r.m = restored(t, r.m)
	u := opened(r.must(&BeginUpload{Path: r.path("/f"), Replication: 2, ChunkSize: testChunkSize, Targets: [][]NodeNum{{7, edge}, {7, edge}}}))
	commit := u.commit()
	for i := range commit.Chunks {
		commit.Chunks[i].Nodes = []NodeNum{7, edge}
	}
	r.must(commit)
	r.down(7)
	r.must(&ForgetNode{Node: 7})
	if num := r.must(registration(100)).Node; num != 9 {
		t.Fatalf("while 7 is swept, %d was given", num)
	}
	r.down(edge)
	r.must(&ForgetNode{Node: edge})
	r.sweep(edge, 1)
	r.sweep(7, 1)
	for i, want := range []NodeNum{7, 10} {
		if got := r.must(registration(101 + i)).Node; got != want {
			t.Fatalf("number %d is free, and %d was given", want, got)
		}
	}
	if n := r.node(7); n.Chunks != 0 || n.Inventoried || !r.m.Freeze().Empty(7) || n.Liveness != Suspect {
		t.Errorf("it begins as %+v", n)
	}
	if got := r.replicas(u.chunks[0]); got != nil {
		t.Errorf("the chunk is still on %v", got)
	}
	r.m = restored(t, r.m)
}

// TestSweepingMeanwhile lets a cluster live on while a node is swept.
func TestSweepingMeanwhile(t *testing.T) {
	m := New(nil)
	d := newDriver(t, m)
	index := uint64(0)
	apply := func(entry []byte) {
		index++
		_, _ = m.ApplyGroup(index, entry) // rejections are fine
	}
	apply(Encode(&RaiseLevel{Level: MaxLevel, Needs: "0.2.0"}, "", epoch))
	swept := 0
	for range *stepsFlag / 60 {
		for range 30 {
			apply(d.next())
		}
		nodes := m.Freeze().Nodes()
		if len(nodes) == 0 {
			continue
		}
		num := nodes[d.rng.IntN(len(nodes))].Num
		apply(Encode(&SetLiveness{Nodes: []NodeLiveness{{num, Down}}}, "", d.now))
		apply(Encode(&ForgetNode{Node: num}, "", d.now))
		for gone := false; !gone; {
			apply(Encode(&SweepNode{Node: num, Limit: 1 + d.rng.IntN(20)}, "", d.now))
			apply(d.next())
			_, there := m.Freeze().store.Nodes.Rows.Get(num)
			gone = !there
		}
		swept++
		if err := checkInvariants(m.Freeze()); err != nil { // whatever refers to a node finds it
			t.Fatal(err)
		}
		restored(t, m)
	}
	t.Logf("%d nodes were swept", swept)
}
