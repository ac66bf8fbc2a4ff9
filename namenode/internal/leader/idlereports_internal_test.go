package leader

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (f *fakeGroup) entries() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.proposed)
}

func TestIdleDataNodesShareFewEntries(t *testing.T) {
	for _, count := range []int{3, 20} {
		synctest.Test(t, func(t *testing.T) {
			l := lead(t, nil)
			for i := range count {
				l.start(dfs.NodeID(fmt.Sprint("dn", i))) // a second after the previous one
				time.Sleep(170 * time.Millisecond)
			}
			time.Sleep(time.Minute)
			before := l.entries()
			time.Sleep(time.Minute)
			// One entry in 30 seconds, and a second for a report that arrives while the first is committed.
			if entries := l.entries() - before; entries < 2 || entries > 4 {
				t.Errorf("%d DataNodes: %d entries in an idle minute; want 2 to 4", count, entries)
			}
			for _, node := range KnownNodes(l.fakeGroup, l.Leader) {
				if age := time.Since(node.LastHeartbeat); node.Liveness != fsm.Up || age > 3*time.Second {
					t.Errorf("%s is shown as %v, with a heartbeat %s ago", node.ID, node.Liveness, age)
				}
			}
		})
	}
}

func TestNewsIsLoggedAtOnce(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*fsm.NodeReport)
		logged bool
	}{
		"nothing":              {func(*fsm.NodeReport) {}, false},
		"a little less space":  {func(r *fsm.NodeReport) { r.Free -= 30 }, false},
		"much less space":      {func(r *fsm.NodeReport) { r.Free -= 50 }, true},
		"another disk":         {func(r *fsm.NodeReport) { r.Capacity *= 2 }, true},
		"it takes no chunks":   {func(r *fsm.NodeReport) { r.Writable = false }, true},
		"a chunk":              {func(r *fsm.NodeReport) { r.Added = []dfs.ChunkID{7} }, true},
		"a corrupt chunk":      {func(r *fsm.NodeReport) { r.Corrupt = []dfs.ChunkID{7} }, true},
		"a count that differs": {func(r *fsm.NodeReport) { r.Count++ }, true},
		"another digest":       {func(r *fsm.NodeReport) { r.Digest++ }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newFakeGroup(t)
			g.register("dn1")
			r := newReports(g.group(), newLiveness(g.group(), DefaultConfig(), nil), DefaultConfig().HeartbeatInterval)
			go func() { _ = r.collect() }()
			report := Report{Instance: "dn1", Node: 1, Incarnation: 1, Capacity: 2000, Free: 1000, Writable: true}
			if _, err := r.Take(t.Context(), report); err != nil {
				t.Fatal(err)
			}
			test.change(&report.NodeReport)
			before := g.entries()
			if _, err := r.Take(t.Context(), report); err != nil || (g.entries() > before) != test.logged {
				t.Errorf("%s: %d entries, %v; want logged: %t", name, g.entries()-before, err, test.logged)
			}
			if g.depose(notLeader()); !test.logged {
				if _, err := r.Take(t.Context(), report); err == nil {
					t.Errorf("%s: a deposed leader accepts the report", name)
				}
			}
		})
	}
}
