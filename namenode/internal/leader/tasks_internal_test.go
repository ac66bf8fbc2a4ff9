package leader

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// A DataNode that falls silent is suspect, then down, and what it held is copied;
// when it comes back, what is too many goes.
func TestSilentDataNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, nil)
		nodes := l.start("dn1", "dn2", "dn3")
		chunk := l.put("/f", nodes[0], nodes[1])
		nodes[0].stop()
		time.Sleep(l.config.SuspectAfter + time.Second)
		if down := l.lost(); l.node("dn1").Liveness != fsm.Suspect || len(down) > 0 {
			t.Errorf("after %s: %+v; told of %v", l.config.SuspectAfter, l.node("dn1"), down)
		}
		time.Sleep(l.settings().Duration(clusterconfig.DownAfter) - l.config.SuspectAfter)
		if down := l.lost(); l.node("dn1").Liveness != fsm.Down || !slices.Equal(down, []dfs.NodeID{"dn1"}) {
			t.Errorf("after %s: %+v; told of %v", l.settings().Duration(clusterconfig.DownAfter), l.node("dn1"), down)
		}
		time.Sleep(5 * time.Second)
		if !nodes[2].holds(chunk) {
			t.Error("nobody was told to copy its chunk")
		}
		if !KnownNodes(l.fakeGroup, l.Leader)[0].Healed {
			t.Error("it is still missed")
		}
		l.resume(nodes[0])
		time.Sleep(time.Minute)
		held := 0
		for _, n := range nodes {
			if n.holds(chunk) {
				held++
			}
		}
		if held != 2 {
			t.Errorf("%d replicas are left; want 2", held)
		}
	})
}

// A new leader gives everybody the full time, however long they were silent.
func TestNewLeaderIsPatient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGroup(t)
		g.register("dn1")
		g.apply(&fsm.Heartbeats{Reports: []fsm.NodeReport{{Node: 1, Incarnation: 1, Seq: 1}}})
		time.Sleep(time.Hour)
		l := newLiveness(g.group(), DefaultConfig(), new(DataNodeContacts))
		l.evaluate()
		time.Sleep(6 * time.Second)
		if l.evaluate(); g.node("dn1").Liveness != fsm.Up {
			t.Error("it is judged by what an earlier leader saw")
		}
		time.Sleep(time.Millisecond)
		if l.evaluate(); g.node("dn1").Liveness != fsm.Suspect {
			t.Error("it is not judged at all")
		}
		l.forget(g.node("dn1").Num)
		time.Sleep(time.Hour)
		if l.evaluate(); g.node("dn1").Liveness != fsm.Suspect {
			t.Error("whoever gets the number of a forgotten one does not begin anew")
		}
	})
}

// What a task could not do is done by its next round.
func TestRefusedDutyIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGroup(t)
		g.register("dn1")
		l := newLiveness(g.group(), DefaultConfig(), new(DataNodeContacts))
		l.evaluate()
		time.Sleep(time.Minute)
		g.refuse = errors.New("no majority")
		l.evaluate()
		g.refuse = nil
		if l.evaluate(); g.node("dn1").Liveness != fsm.Down {
			t.Error("it was not tried again")
		}
	})
}

// What is deleted goes from the DataNodes after the grace, and is ordered only by
// who leads.
func TestDeletedChunks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, nil)
		nodes := l.start("dn1", "dn2")
		chunk := l.put("/f", nodes...)
		time.Sleep(5 * time.Second)
		l.apply(&fsm.Delete{Path: pathOf("/f")})
		time.Sleep(l.settings().Duration(clusterconfig.ReclaimGrace) - 2*time.Second)
		if !nodes[0].holds(chunk) || !nodes[1].holds(chunk) {
			t.Error("it was deleted before the grace was over")
		}
		l.depose(errors.New("another leads"))
		time.Sleep(time.Minute)
		if !nodes[0].holds(chunk) || !nodes[1].holds(chunk) {
			t.Error("a leader that was deposed has it deleted")
		}
		l.depose(nil)
		time.Sleep(10 * time.Second)
		if deleting := l.current.DeletedReplicas.Load(); nodes[0].holds(chunk) || nodes[1].holds(chunk) || deleting != 2 {
			t.Errorf("it is still there; %d deletions were counted", deleting)
		}
	})
}

// A DataNode that is drained is emptied, drained when nothing is on its way to it
// any more, and forgotten when it is switched off.
func TestDrainedDataNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, nil)
		nodes := l.start("dn1", "dn2", "dn3")
		l.put("/f", nodes[0], nodes[1])
		if _, err := l.Services.Change(t.Context(), "dn9", nil, fsm.RequestInfo{}); dfs.CodeOf(err) != dfs.NotFound {
			t.Errorf("one that is not there: %v", err)
		}
		node, err := l.Services.Change(t.Context(), "dn1", func(fsm.Service) fsm.Service { return fsm.Draining }, fsm.RequestInfo{})
		if err != nil || node.Service != fsm.Draining {
			t.Fatalf("%+v, %v", node, err)
		}
		time.Sleep(time.Minute)
		if got := l.node("dn1").Service; got != fsm.Drained {
			t.Fatalf("after a minute it is %s", ServiceOf(got))
		}
		if err := l.Services.Forget(t.Context(), "dn1", nil, fsm.RequestInfo{}); dfs.CodeOf(err) != dfs.Conflict {
			t.Errorf("one that is up: %v", err)
		}
		nodes[0].stop()
		time.Sleep(l.settings().Duration(clusterconfig.DownAfter) + l.config.ForgetDrained + 5*time.Second)
		if got := l.node("dn1"); got.ID != "" {
			t.Errorf("it is not forgotten: %+v", got)
		}
	})
}

// A DataNode that never comes back is forgotten after a while, but for one that is
// needed.
func TestLostDataNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, func(c *setup) { c.set(clusterconfig.ForgetAfter, "3m") })
		nodes := l.start("dn1", "dn2", "dn3", "dn4")
		l.put("/f", nodes[0], nodes[1])
		nodes[0].stop()
		time.Sleep(time.Minute)
		l.put("/only", nodes[2])
		nodes[2].stop()
		time.Sleep(l.settings().Duration(clusterconfig.ForgetAfter) - time.Minute)
		if l.node("dn1").ID == "" {
			t.Error("it was forgotten too early")
		}
		time.Sleep(2 * l.settings().Duration(clusterconfig.ForgetAfter))
		if l.node("dn1").ID != "" || l.node("dn3").ID == "" {
			t.Errorf("left are %+v; want all but dn1: dn3 alone holds a chunk", KnownNodes(l.fakeGroup, l.Leader))
		}
	})
}

// Small files are given chunks without a log entry each.
func TestStockIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, nil)
		l.start("dn1")
		take := func() (ok bool) {
			l.fakeGroup.Read(func(s *fsm.State) { _, _, ok = l.Stock.Take(s, []fsm.NodeNum{1}, 1000) })
			return ok
		}
		if take() {
			t.Fatal("there was a chunk before anybody asked")
		}
		time.Sleep(time.Second)
		for i := range 3 * stockBatch {
			if !take() {
				t.Fatalf("the stock ends after %d chunks", i)
			}
			synctest.Wait()
		}
	})
}

// An upload ends when it gives no sign of life, and what is promised to it keeps no
// room any more.
func TestAbandonedUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, nil)
		l.start("dn1")
		synctest.Wait() // a round at this instant would count the upload before it is there
		targets, err := l.Flights.Place(plan.PlaceRequest{Chunks: 1, Replication: 1, ChunkSize: 1 << 20}, false)
		if err != nil {
			t.Fatal(err)
		}
		l.apply(&fsm.BeginUpload{Path: pathOf("/a"), Replication: 1, ChunkSize: 1 << 20, Targets: targets})
		open := func() (count int) {
			l.fakeGroup.Read(func(s *fsm.State) { _, _, count = s.Counts() })
			return count
		}
		kept := func() int64 { return l.Flights.placeable()[0].InFlight }
		if open() != 1 || kept() != 1<<20 {
			t.Fatalf("%d uploads are open, and %d bytes are kept for them", open(), kept())
		}
		time.Sleep(firstByte - time.Second)
		if open() != 1 {
			t.Error("it was given up too early")
		}
		time.Sleep(2 * expiryTick)
		if open() != 0 || kept() != 0 {
			t.Errorf("%d uploads are open, and %d bytes are kept for them", open(), kept())
		}
	})
}

// Reports that come at the same time share an entry; a DataNode whose ID another has
// taken meanwhile is refused alone.
func TestReportsShareAnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGroup(t)
		g.register("dn1", "dn2", "dn3")
		r := newReports(g.group(), newLiveness(g.group(), DefaultConfig(), nil), DefaultConfig().HeartbeatInterval)
		go func() { _ = r.collect() }()
		before := len(g.proposed)
		responses := make([]error, 5)
		for i := range responses {
			go func() {
				report := Report{Node: fsm.NodeNum(i), Incarnation: 1, Seq: 1, Instance: "dn" + string(rune('0'+i))}
				if i == 3 {
					report.Instance = "another"
				}
				_, responses[i] = r.Take(t.Context(), report)
			}()
		}
		time.Sleep(reportWindow)
		synctest.Wait()
		for i, want := range []dfs.Code{dfs.Unavailable, "", "", dfs.Conflict, dfs.Unavailable} {
			if responses[i] == nil && want == "" {
				continue
			}
			if got := dfs.CodeOf(responses[i]); got != want {
				t.Errorf("report of number %d: %v; want %q", i, responses[i], want)
			}
		}
		if entries := g.proposed[before:]; len(entries) != 1 || len(entries[0].(*fsm.Heartbeats).Reports) != 2 {
			t.Errorf("%d entries: %+v", len(entries), entries)
		}
	})
}
