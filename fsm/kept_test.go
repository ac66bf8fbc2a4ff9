package fsm

import (
	"bytes"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/snapshot"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// lostRig is a state that was renewed, and whose DataNodes then report chunks of
// the history before: those of an open upload, one beyond what was given out, and
// one that the counter of the new history has not come to.
func lostRig(t *testing.T) (r *rig, upload dfs.ChunkID, later, beyond dfs.ChunkID) {
	r = newRig(t)
	r.nodes(2)
	r.write("/f", 1)
	upload = r.begin("/open", 1).chunks[0]
	s := r.m.Freeze()
	later = s.store.NextChunk + 5
	s.Renew(Renewal{Generation: 7, Member: Member{ID: "nn1", Instance: "i", URL: "http://x", RaftAddr: "x:1"}})
	r.m.Replace(s)
	beyond = s.store.NextChunk + 5
	for _, num := range []NodeNum{1, 2} {
		n := r.node(num)
		report := NodeReport{Node: num, Incarnation: n.Incarnation, Seq: 100, Added: []dfs.ChunkID{upload, later, beyond}, Count: n.Chunks}
		r.beat(report)
	}
	return r, upload, later, beyond
}

func keptIDs(s *State) (ids []dfs.ChunkID) {
	s.KeptAfter(0, func(k KeptChunk) bool {
		ids = append(ids, k.ID)
		return true
	})
	return ids
}

func issued(s *State, num NodeNum) (ids []dfs.ChunkID) {
	s.OrphansAfter(num, 0, func(o Orphan) bool {
		if o.Issued {
			ids = append(ids, o.ID)
		}
		return true
	})
	return ids
}

// TestDropLost: what a lost history has left is kept until somebody lets go of
// it, and only that, and what comes later is kept again.
func TestDropLost(t *testing.T) {
	r, upload, later, beyond := lostRig(t)
	s := r.m.Freeze()
	if all, droppable := s.KeptAside(); all != 3 || droppable != 2 {
		t.Fatalf("%d are kept and %d can be let go; want 3 and 2", all, droppable)
	}
	if got := keptIDs(s); !slices.Equal(got, []dfs.ChunkID{upload, later, beyond}) || s.LastKept() != beyond {
		t.Fatalf("kept are %v, the last is %v", got, s.LastKept())
	}
	if got := issued(s, 1); len(got) > 0 {
		t.Fatalf("%v may be deleted", got)
	}
	r.refused(dfs.Invalid, &DropLost{Through: beyond})
	r.refused(dfs.Invalid, &DropLost{Through: beyond, Limit: storage.MaxSweep + 1})
	if got := r.must(&DropLost{Through: beyond, Limit: 1}); got.First != upload || !got.More {
		t.Fatalf("the first step: %+v", got)
	}
	if got := r.must(&DropLost{After: upload, Through: beyond, Limit: 9}); got.First != later || got.More {
		t.Fatalf("the second step: %+v", got)
	}
	s = r.m.Freeze()
	if got := issued(s, 2); !slices.Equal(got, []dfs.ChunkID{upload, later}) {
		t.Fatalf("%v may be deleted", got)
	}
	if got := keptIDs(s); !slices.Equal(got, []dfs.ChunkID{beyond}) {
		t.Fatalf("kept are %v", got)
	}
	compare(t, s, restored(t, r.m).Freeze())
	r.beat(NodeReport{Node: 1, Incarnation: r.node(1).Incarnation, Seq: 101, Added: []dfs.ChunkID{later + 1}})
	if got := keptIDs(r.m.Freeze()); !slices.Equal(got, []dfs.ChunkID{later + 1, beyond}) {
		t.Fatalf("kept are %v", got)
	}
}

func TestVerifyDocument(t *testing.T) {
	r := newRig(t)
	r.nodes(2)
	r.write("/f", 2)
	files, _ := documents(t, r.m.Freeze())
	if err := snapshot.VerifyDocument(bytes.NewReader(files), int64(len(files))); err != nil {
		t.Fatal(err)
	}
	for i := range files {
		damaged := slices.Clone(files)
		damaged[i] ^= 1
		if err := snapshot.VerifyDocument(bytes.NewReader(damaged), int64(len(damaged))); dfs.CodeOf(err) != dfs.Corrupt {
			t.Fatalf("byte %d: %v", i, err)
		}
	}
	for _, size := range []int64{0, 3, int64(len(files)) - 1, int64(len(files)) + 1, document.MaxSize + 1} {
		if err := snapshot.VerifyDocument(bytes.NewReader(files), size); dfs.CodeOf(err) != dfs.Corrupt {
			t.Fatalf("%d bytes: %v", size, err)
		}
	}
}
