package inproc_test

import (
	"io"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestOnlyWhatABackupNamesIsHeldBack(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const size, collection = 1000, 90 * time.Second
		_, c := inproc.Run(t, 1, 3)
		ctx, operator := t.Context(), admin.New(c)
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		backUp := func() {
			must(operator.Backup(ctx, "", func(r io.Reader) error {
				_, err := io.Copy(io.Discard, r)
				return err
			}))
		}
		statusAfter := func(pause time.Duration) health.Status {
			time.Sleep(pause)
			status, err := operator.Status(ctx)
			must(err)
			return status
		}
		rewrite := func() {
			inproc.Put(t, c, "/f", inproc.Content(size, 1))
			must(c.Delete(ctx, "/f", client.DeleteOptions{Permanent: true}))
		}
		inproc.Put(t, c, "/named", inproc.Content(size, 2))
		backUp()
		must(c.Delete(ctx, "/named", client.DeleteOptions{Permanent: true}))
		for range 5 {
			rewrite()
		}
		if status := statusAfter(collection); status.Capacity.HeldBack != 3*size || status.Totals.Bytes != 0 || status.Has(health.BackupIncomplete) {
			t.Errorf("%d bytes are held back: %+v", status.Capacity.HeldBack, status.Findings)
		}
		_, err := operator.ReleaseGarbage(ctx)
		must(err)
		if status := statusAfter(10 * time.Second); !status.Has(health.BackupIncomplete) || status.BackupLoss.Chunks != 1 {
			t.Errorf("after the release, the loss is %+v", status.BackupLoss)
		}
		backUp()
		if status := statusAfter(5 * time.Second); status.Has(health.BackupIncomplete) || status.BackupLoss.Until.IsZero() {
			t.Errorf("after a new backup, the loss is %+v", status.BackupLoss)
		}
	})
}

func TestFreeSpaceFollowsPolicyAndQuota(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 3)
		ctx := t.Context()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		setPolicy := func(dir string, settings map[string]string) {
			must(c.MkdirAll(ctx, dir))
			_, err := c.SetPolicy(ctx, dir, client.PolicyChange{Set: settings, AllowWeaker: true})
			must(err)
		}
		// The disk is that of the test, and changes. So each figure is compared with one of the same moment.
		near := func(got, atThreeReplicas int64, times float64) bool {
			ratio := float64(got) / float64(atThreeReplicas) / times
			return ratio > 0.9 && ratio < 1.1
		}
		setPolicy("/one", map[string]string{"redundancy": "1"})
		setPolicy("/coded", map[string]string{"redundancy": "4+1"})
		setPolicy("/late", map[string]string{"redundancy": "2+1", "encode-after": "1h"})
		for dir, times := range map[string]float64{"/": 1, "/one": 3, "/coded": 2, "/late": 1.5} {
			if freeSpace, err := c.Room(ctx, dir); err != nil || !near(freeSpace.FreeBytes, freeSpace.ClusterBytes, times) {
				t.Errorf("%s: %+v, %v", dir, freeSpace, err)
			}
		}

		must(c.SetQuota(ctx, "/one", client.Quota{Raw: 9000}))
		inproc.Put(t, c, "/one/d/sparse", inproc.Content(1000, 1))
		must(c.Truncate(ctx, "/one/d/sparse", 1<<30))
		if freeSpace, err := c.Room(ctx, "/one"); err != nil || freeSpace.UsedBytes != 1000 || freeSpace.FreeBytes != 8000 {
			t.Errorf("with a hole, under a quota: %+v, %v", freeSpace, err)
		}

		inproc.Put(t, c, "/dense", inproc.Content(100_000, 2))
		status, err := admin.New(c).Status(ctx)
		must(err)
		if space := status.Capacity; space.Redundancy != "3" || !near(space.Fits, space.RawFree/3, 1) {
			t.Errorf("with a hole, the status has %+v", space)
		}

		setPolicy("/", map[string]string{"redundancy": "2+1"})
		status, err = admin.New(c).Status(ctx)
		must(err)
		if space := status.Capacity; space.Redundancy != "2+1" || !near(space.Fits, space.RawFree/3, 2) {
			t.Errorf("the status has %+v", space)
		}
	})
}
