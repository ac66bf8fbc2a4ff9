package inproc_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// chunksOnLiveNodes waits until repair has had its chance, and counts what the DataNodes hold that are up.
func chunksOnLiveNodes(t *testing.T, c *client.Client, after time.Duration) (status health.Status, chunks map[string]int64) {
	t.Helper()
	time.Sleep(after)
	status, err := admin.New(c).Status(t.Context())
	must(t, err)
	chunks = make(map[string]int64)
	for _, n := range status.DataNodes {
		if n.State == admin.StateUp {
			chunks[n.ID] = n.Chunks
		}
	}
	return status, chunks
}

func expectNoCopies(t *testing.T, c *client.Client, before map[string]int64) {
	t.Helper()
	status, now := chunksOnLiveNodes(t, c, 45*time.Second)
	for id, count := range now {
		if count != before[id] {
			t.Errorf("%s had %d chunks and has %d", id, before[id], count)
		}
	}
	if chunks := status.Chunks; chunks.Delayed == 0 || chunks.Delayed != chunks.UnderReplicated || chunks.Stuck || !status.Has(health.Maintenance) {
		t.Errorf("the status has %+v and %+v", chunks, status.Findings)
	}
}

// holdersOf returns the DataNodes with the first chunk of a file. Their order differs from call to call.
func holdersOf(t *testing.T, c *client.Client, path string) (ids []dfs.NodeID) {
	t.Helper()
	file, err := c.Layout(t.Context(), path)
	must(t, err)
	for _, at := range file.Chunks[0].Locations {
		ids = append(ids, dfs.NodeID(at.ID))
	}
	return ids
}

func TestMaintenanceDelaysRepairThroughAnElectionUntilItsEnd(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 4)
		inproc.Put(t, c, "/f", inproc.Content(512<<10, 1))
		_, before := chunksOnLiveNodes(t, c, 5*time.Second)
		away := holdersOf(t, c, "/f")[0]
		_, err := admin.New(c).StartMaintenance(t.Context(), string(away), 80*time.Second)
		must(t, err, cluster.Stop(away), cluster.Stop(inproc.LeaderID(t, c)))
		expectNoCopies(t, c, before)
		waitFsck(t, c, "fsck says why it waits", func(r admin.Report) bool {
			return len(r.Problems) > 0 && strings.Contains(r.Problems[0].Action, "maintenance of "+string(away))
		})
		waitFsck(t, c, "repair begins when the time is over", healthy)
	})
}

func TestMaintenanceLeavesNoChunkWithoutAMargin(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 5)
		inproc.Put(t, c, "/f", inproc.Content(1000, 1))
		away := holdersOf(t, c, "/f")[:2]
		for _, id := range away {
			_, err := admin.New(c).StartMaintenance(t.Context(), string(id), time.Hour)
			must(t, err, cluster.Stop(id))
		}
		status, _ := chunksOnLiveNodes(t, c, 45*time.Second)
		if *status.Margin != 1 || status.Chunks.Delayed != 1 || status.Chunks.Partition {
			t.Errorf("want one copy and no more: the margin is %d, with %+v", *status.Margin, status.Chunks)
		}
		for _, id := range away {
			must(t, admin.New(c).EndMaintenance(t.Context(), string(id)), cluster.Start(t.Context(), id))
		}
		waitFsck(t, c, "all is well", healthy)
	})
}

func TestARestartDelaysRepairOnlyOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 4)
		inproc.Put(t, c, "/f", inproc.Content(512<<10, 1))
		_, before := chunksOnLiveNodes(t, c, 5*time.Second)
		away := holdersOf(t, c, "/f")[0]
		request := protocol.MaintenanceRequest{ID: away, Seconds: 600, Restart: true}
		must(t, clientcore.Of(c).Call(t.Context(), protocol.SetMaintenance, leader.Request{Body: request}))
		time.Sleep(3 * time.Second) // its last heartbeats do not end the wait
		must(t, cluster.Stop(away))
		expectNoCopies(t, c, before)
		must(t, cluster.Start(t.Context(), away), cluster.WaitReady(t.Context()), cluster.Crash(away))
		waitFsck(t, c, "the crash is seen", func(r admin.Report) bool { return r.UnderReplicated > 0 })
		waitFsck(t, c, "it is repaired at once", healthy)
	})
}

func TestMaintenanceDelaysTheRepairOfStripesThatHaveAMargin(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		k := runCoded(t, 6, "2+2")
		k.put("/c/f", 2*codedChunk)
		k.settled()
		waitFsck(t, k.c, "each shard has one replica", func(r admin.Report) bool { return r.Healthy && r.OverReplicated == 0 })
		_, before := chunksOnLiveNodes(t, k.c, 5*time.Second)
		var holders []string
		for id, count := range before {
			if count > 0 {
				holders = append(holders, id)
			}
		}
		leave := func(id string) {
			_, err := admin.New(k.c).StartMaintenance(t.Context(), id, time.Hour)
			must(t, err, k.Stop(dfs.NodeID(id)))
		}
		leave(holders[0])
		expectNoCopies(t, k.c, before)
		leave(holders[1])
		status, _ := chunksOnLiveNodes(t, k.c, 45*time.Second)
		if *status.Margin < 1 {
			t.Errorf("the stripe is left with the margin %d", *status.Margin)
		}
	})
}

func TestMaintenanceRefusals(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 2)
		_, err := admin.New(c).Drain(t.Context(), "dn2")
		must(t, err)
		for _, test := range []struct {
			name   string
			period time.Duration
			want   error
		}{
			{"nobody", time.Hour, client.ErrNotFound},
			{"dn2", time.Hour, client.ErrConflict},
			{"dn1", 0, client.ErrInvalid},
			{"dn1", 8 * 24 * time.Hour, client.ErrInvalid},
		} {
			if _, err := admin.New(c).StartMaintenance(t.Context(), test.name, test.period); !errors.Is(err, test.want) {
				t.Errorf("%s for %s: %v, want %v", test.name, test.period, err, test.want)
			}
		}
	})
}
