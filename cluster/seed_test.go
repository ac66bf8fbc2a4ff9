package cluster

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const seedCluster = "0123456789abcdef0123456789abcdef"

func seedImage(n *node) raftdir.Image {
	state := journalSnapshot(`{"Cluster":"` + seedCluster + `","Entries":["old"]}`)
	return raftdir.Image{
		Index: 1000, Term: 50, ID: n.cfg.ID, RaftAddr: n.cfg.RaftAddr,
		Write: func(w io.Writer) error { _, err := w.Write(state); return err },
	}
}

// TestSeededMemberLeadsAlone: whatever it is told of peers, and across restarts.
func TestSeededMemberLeadsAlone(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newPeers(t, 3)
		n := nodes[0]
		if err := raftdir.Seed(n.cfg.Dir, seedImage(n)); err != nil {
			t.Fatal(err)
		}
		n.start()
		apply(t, nodes[:1], "new")
		if term := n.Term(); term <= 50 {
			t.Fatalf("it leads in term %d", term)
		}
		if index := n.AppliedIndex(); index <= 1000 {
			t.Fatalf("the new entry has index %d", index)
		}
		members, err := n.Members()
		if err != nil || len(members) != 1 || !members[0].Voter || members[0].RaftAddr != n.cfg.RaftAddr {
			t.Fatalf("%+v, %v", members, err)
		}
		n.stop()
		n.start()
		awaitEntry(t, n, "new")
		if got := n.machine.entries(); !slices.Equal(got, []string{"old", "new"}) {
			t.Fatal(got)
		}
		if _, err := n.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

func salvaged(t *testing.T, dir string) ([]string, raftdir.Remains) {
	t.Helper()
	machine := &journal{}
	remains, err := raftdir.Salvage(dir, machine)
	if err != nil {
		t.Fatal(err)
	}
	looked, err := raftdir.Look(dir)
	if err != nil || fmt.Sprint(looked) != fmt.Sprint(remains) {
		t.Fatalf("a look shows %+v, %v; salvaged was %+v", looked, err, remains)
	}
	return machine.entries(), remains
}

// TestSalvage finds everything that a member holds, with and without a snapshot,
// after a good stop and after one in which the journal was not emptied, as often
// as it is asked, and the member goes on after that.
func TestSalvage(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1")
		n.start()
		var want []string
		add := func() {
			t.Helper()
			entry := fmt.Sprint("entry ", len(want))
			want = append(want, entry)
			apply(t, []*node{n}, entry)
		}
		for _, step := range []func(){
			add,
			func() { add(); add() },
			func() { snapshot(t, n) },
			add,
			func() { // as after kill -9: the journal keeps what came last
				add()
				n.dir.StopWriting()
			},
			add,
		} {
			step()
			stopping, crashed := n.raft, n.dir.Broken()
			n.stop()
			index, term := stopping.LastIndex(), stopping.CurrentTerm()
			for range 2 {
				got, remains := salvaged(t, n.cfg.Dir)
				// A crash right after an election may leave the next term stored; see raftdir/vote.go.
				current := remains.Current == term || crashed && remains.Current == term+1
				if !slices.Equal(got, want) || remains.Index != index || remains.Term != term || !current {
					t.Fatalf("%v, %+v; want %v up to %d in term %d", got, remains, want, index, term)
				}
				if len(remains.Members) != 1 || remains.Members[0] != (member.Peer{ID: "nn1", RaftAddr: n.cfg.RaftAddr}) {
					t.Fatalf("%+v", remains.Members)
				}
			}
			n.start()
			virtual.Eventually(t, "it leads again", func() bool { return n.raft.State() == raft.Leader })
		}
	})
}

// TestSalvageTakesAnOlderSnapshot, when the newest is damaged: the log behind it
// is kept for that.
func TestSalvageTakesAnOlderSnapshot(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1")
		n.start()
		var want []string
		for _, entry := range []string{"a", "b"} {
			apply(t, []*node{n}, entry)
			want = append(want, entry)
			snapshot(t, n)
		}
		n.stop()
		states := n.snapshotStates(2)
		if err := os.WriteFile(states[1], []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, _ := salvaged(t, n.cfg.Dir); !slices.Equal(got, want) {
			t.Fatal(got)
		}
		if err := os.WriteFile(states[0], []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := raftdir.Salvage(n.cfg.Dir, &journal{})
		wantCode(t, err, dfs.Corrupt)
	})
}

func TestSalvageRefusals(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, err := raftdir.Salvage(filepath.Join(t.TempDir(), "raft"), &journal{})
		wantCode(t, err, dfs.NotFound)
		n := newNode(t, "nn1")
		n.start()
		apply(t, []*node{n}, "a")
		_, err = raftdir.Salvage(n.cfg.Dir, &journal{})
		wantCode(t, err, dfs.Conflict) // it runs
		n.stop()
		if err := os.Remove(filepath.Join(n.cfg.Dir, journalName)); err != nil {
			t.Fatal(err)
		}
		_, err = raftdir.Salvage(n.cfg.Dir, &journal{})
		wantCode(t, err, dfs.Corrupt)
	})
}

// TestSalvageLeavesOutOvertakenEntries: what follows a snapshot from a leader, and
// is of an earlier term, was never committed.
func TestSalvageLeavesOutOvertakenEntries(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1")
		if err := raftdir.Seed(n.cfg.Dir, seedImage(n)); err != nil {
			t.Fatal(err)
		}
		old := &raft.Log{Index: 1001, Term: 49, Type: raft.LogCommand, Data: []byte("overtaken")}
		n.editStore(func(s *raftdir.Store) error { return s.StoreLogs([]*raft.Log{old}) })
		got, remains := salvaged(t, n.cfg.Dir)
		if !slices.Equal(got, []string{"old"}) || remains.Index != 1000 || remains.Term != 50 {
			t.Fatalf("%v, %+v", got, remains)
		}
	})
}

func TestAsk(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1")
		n.start()
		apply(t, []*node{n}, "a")
		ctx := network.NewContext(t.Context(), n.cfg.Network)
		info, err := Ask(ctx, "nn1", n.cfg.RaftAddr) // the same ID is no reason to say nothing
		if err != nil || info.ID != "nn1" || info.ClusterID != n.machine.clusterID() || info.LastIndex == 0 {
			t.Fatalf("%+v, %v", info, err)
		}
		_, err = Ask(ctx, "nn1", memnet.For(t).Addr())
		wantCode(t, err, dfs.Unavailable)
	})
}
