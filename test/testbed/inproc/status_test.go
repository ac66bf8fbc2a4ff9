package inproc_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestStatusAndEventsOutliveNameNodes: a follower tells what the leader knows, the last NameNode
// tells that there is no quorum, and nothing that was told is lost when all are started again.
func TestStatusAndEventsOutliveNameNodes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 3)
		ctx, operator := t.Context(), admin.New(c)
		putWhole(t, c, "/f", []byte("content"))
		var status health.Status
		waitStatus := func(of *admin.Client, what string, is func() bool) {
			t.Helper()
			virtual.Eventually(t, what, func() (ok bool) {
				var err error
				status, err = of.Status(ctx)
				return err == nil && is()
			})
		}
		waitEvent := func(of *admin.Client, kind, words string) {
			t.Helper()
			virtual.Eventually(t, "an event says "+words, func() bool {
				history, _ := of.History(ctx, time.Time{})
				return slices.ContainsFunc(history.Events, func(e health.Event) bool { return e.Kind == kind && strings.Contains(e.Message, words) })
			})
		}
		stop := func(id string) {
			t.Helper()
			if err := cluster.Stop(dfs.NodeID(id)); err != nil {
				t.Fatal(err)
			}
		}
		waitStatus(operator, "all is well", func() bool { return status.State == health.Healthy })
		leader := status.Leader
		followers := slices.DeleteFunc(status.NameNodes, func(n health.NameNode) bool { return n.ID == leader })
		viewer := inproc.NewClient(t, client.Config{NameNodes: []string{followers[0].URL}, Credential: inproc.NewKey(t, c, "viewer", "metrics")})
		last := admin.New(viewer)
		waitStatus(last, "a follower tells the vitals", func() bool {
			return status.Leader != "" && status.AnsweredBy == followers[0].ID && status.Totals.Bytes == 7 &&
				!slices.ContainsFunc(status.DataNodes, func(n health.DataNode) bool { return len(n.Disks) != 1 || n.Disks[0].Used != 7 || n.WrittenBytes != 7 })
		})
		waitEvent(operator, health.Ordered, "created the key viewer")
		if history, err := last.History(ctx, time.Time{}); err != nil || slices.ContainsFunc(history.Events, func(e health.Event) bool { return e.Kind == health.Ordered }) {
			t.Errorf("who is no admin is told %+v, %v", history.Events, err)
		}

		stop(leader)
		stop(followers[1].ID)
		waitStatus(last, "there is no quorum", func() bool { return status.Has(health.MajorityDown) })
		waitEvent(last, health.Began, "There is no leader")
		stop(followers[0].ID)
		for _, id := range []dfs.NodeID{"nn1", "nn2", "nn3"} {
			if err := cluster.StartNameNode(ctx, id); err != nil {
				t.Fatal(err)
			}
		}
		waitEvent(operator, health.Ended, "There is no leader")
		waitEvent(operator, health.Ordered, "created the key viewer")
	})
}
