//go:build linux

package test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/codes"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/controller"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/volumes"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

var errKilled = errors.New("the controller was killed")

// mortal is the client of a controller that is killed right after so many changes. It does not learn that the
// last has happened, makes no other, and releases no lock.
type mortal struct {
	*client.Client
	left int
}

func (m *mortal) step(change func() error) error {
	if m.left == 0 {
		return errKilled
	}
	err := change()
	m.left--
	if m.left == 0 {
		return errKilled
	}
	return err
}

func (m *mortal) Lock(ctx context.Context, name string, options client.LockOptions) (lease client.Lease, err error) {
	options.TTL = timeout
	err = m.step(func() (err error) {
		lease, err = m.Client.Lock(ctx, name, options)
		return err
	})
	return lease, err
}

func (m *mortal) Hold(ctx context.Context, _ client.Lease, work func(context.Context) error) error {
	return work(ctx)
}

func (m *mortal) MkdirWith(ctx context.Context, name string, options client.MkdirOptions) error {
	return m.step(func() error { return m.Client.MkdirWith(ctx, name, options) })
}

func (m *mortal) SetAttributes(ctx context.Context, name string, change client.AttributeChange) error {
	return m.step(func() error { return m.Client.SetAttributes(ctx, name, change) })
}

func (m *mortal) SetPolicy(ctx context.Context, dir string, change client.PolicyChange) (client.Policy, error) {
	return client.Policy{}, m.step(func() error { return failure(m.Client.SetPolicy(ctx, dir, change)) })
}

func (m *mortal) SetQuota(ctx context.Context, dir string, quota client.Quota) error {
	return m.step(func() error { return m.Client.SetQuota(ctx, dir, quota) })
}

func (m *mortal) CopyAll(ctx context.Context, from, to string, how client.Placing) error {
	return m.step(func() error { return m.Client.CopyAll(ctx, from, to, how) })
}

func (m *mortal) Delete(ctx context.Context, name string, options client.DeleteOptions) error {
	return m.step(func() error { return m.Client.Delete(ctx, name, options) })
}

func (m *mortal) TakeSnapshot(ctx context.Context, dir, name string) error {
	return m.step(func() error { return m.Client.TakeSnapshot(ctx, dir, name) })
}

func (m *mortal) DeleteSnapshot(ctx context.Context, dir, name string) error {
	return m.step(func() error { return m.Client.DeleteSnapshot(ctx, dir, name) })
}

func (s *site) controllerClient() *client.Client {
	c, err := client.New(client.Config{NameNodes: s.nameNodes, Credential: s.key, Timeout: timeout})
	check(s.t, err)
	s.t.Cleanup(c.Close)
	return c
}

// controllerCrashes takes a volume through its life, and kills the controller in each call after the n-th
// change, for every n. Another controller then repeats the call.
func controllerCrashes(s *site) {
	c := s.controllerClient()
	for n, killed := 1, true; killed; n++ {
		killed = false
		s.t.Run(fmt.Sprint(n), func(t *testing.T) {
			round := *s
			round.t, round.root = t, fmt.Sprintf("%s/%d", s.root, n)
			killed = crashRound(&round, c, n)
		})
		if !killed && n < 8 && !s.t.Failed() {
			s.t.Errorf("no call has %d steps", n)
		}
	}
}

func crashRound(s *site, c *client.Client, n int) (killed bool) {
	successor := controller.New(volumes.New(c, s.root, "successor"), hclog.NewNullLogger())
	defer successor.Close()
	crash := func(call func(*controller.Service) error) {
		s.t.Helper()
		victim := controller.New(volumes.New(&mortal{Client: c, left: n}, s.root, "victim"), hclog.NewNullLogger())
		defer victim.Close()
		if err := call(victim); errors.Is(err, errKilled) {
			killed = true
		} else {
			check(s.t, err)
		}
		s.expectOnlyWhole(successor)
		s.refused(plugin.Status(call(successor)).Err(), codes.Aborted, "")
		locks, err := c.Locks(s.ctx, s.root)
		check(s.t, err)
		for _, lock := range locks { // as time would
			if lock.Owner == "victim" {
				check(s.t, c.Release(s.ctx, lock.Token))
			}
		}
		check(s.t, call(successor))
	}
	create := func(name string, bytes int64, source *csi.VolumeContentSource) {
		s.t.Helper()
		r := request(name, bytes, source)
		r.Parameters = map[string]string{"compression": "zstd", "maxFiles": "10"}
		crash(func(c *controller.Service) error { return failure(c.CreateVolume(s.ctx, r)) })
		s.expectQuota(name, client.Quota{Bytes: bytes, Files: 10})
		entry, err := c.Stat(s.ctx, s.root+"/volumes/"+name)
		check(s.t, err)
		if policy, _ := entry.Attributes.Get("storage-policy"); policy != "compression=zstd" {
			s.t.Errorf("%s has the policy %q", name, policy)
		}
	}
	remove := func(id string) {
		s.t.Helper()
		crash(func(c *controller.Service) error {
			return failure(c.DeleteVolume(s.ctx, &csi.DeleteVolumeRequest{VolumeId: id}))
		})
	}

	create("v", mib, nil)
	s.put(s.data("v")+"/file", "content")
	crash(func(c *controller.Service) error {
		return failure(c.ControllerExpandVolume(s.ctx, expansion("v", 2*mib)))
	})
	s.expectQuota("v", client.Quota{Bytes: 2 * mib, Files: 10})
	crash(func(c *controller.Service) error {
		return failure(c.CreateSnapshot(s.ctx, &csi.CreateSnapshotRequest{Name: "snap", SourceVolumeId: "v"}))
	})
	create("clone", 2*mib, fromVolume("v"))
	s.expectFile(s.data("clone")+"/file", "content")
	remove("clone")
	remove("v")
	create("restored", 3*mib, fromSnapshot("snap"))
	s.expectFile(s.data("restored")+"/file", "content")
	crash(func(c *controller.Service) error {
		return failure(c.DeleteSnapshot(s.ctx, &csi.DeleteSnapshotRequest{SnapshotId: "snap"}))
	})
	s.expectTree(s.root, "volumes/restored/", "volumes/restored/data/", "volumes/restored/data/file")
	if trash := s.trash(s.root); len(trash) != 2 {
		s.t.Errorf("the trash has %v; want the data of two volumes", trash)
	}
	return killed
}

// expectOnlyWhole fails if a volume or snapshot is listed that is half made or half deleted.
func (s *site) expectOnlyWhole(c *controller.Service) {
	s.t.Helper()
	listed, err := c.ListVolumes(s.ctx, &csi.ListVolumesRequest{})
	check(s.t, err)
	for _, entry := range listed.Entries {
		if entry.Volume.CapacityBytes == 0 {
			s.t.Errorf("%v is listed without a quota", entry.Volume)
		}
	}
	snapshots, err := c.ListSnapshots(s.ctx, &csi.ListSnapshotsRequest{})
	check(s.t, err)
	for _, entry := range snapshots.Entries {
		s.expectFile(client.SnapshotPath(s.root+"/volumes/"+entry.Snapshot.SourceVolumeId, entry.Snapshot.SnapshotId)+"/data/file", "content")
	}
}

func (s *site) expectQuota(id string, want client.Quota) {
	s.t.Helper()
	usage, err := s.admin.Usage(s.ctx, s.data(id))
	check(s.t, err)
	if usage.Quota != want {
		s.t.Errorf("%s has the quota %+v; want %+v", id, usage.Quota, want)
	}
}

// slowCopier holds a copy back between two calls of its own.
type slowCopier struct {
	*client.Client
	begin, wait func()
}

func (c slowCopier) CopyAll(ctx context.Context, from, to string, how client.Placing) error {
	c.begin()
	c.wait()
	return c.Client.CopyAll(ctx, from, to, how)
}

// longCopy goes on after its caller has given up. Meanwhile the volume can be neither changed nor mounted.
func longCopy(s *site) {
	s.create("source", mib, nil)
	s.put(s.data("source")+"/file", "content")
	k := s.newNode("n")
	call, giveUp := context.WithCancel(s.ctx)
	defer giveUp()
	resumed := make(chan struct{})
	resume := sync.OnceFunc(func() { close(resumed) })
	slow := controller.New(volumes.New(slowCopier{s.controllerClient(), giveUp, func() { <-resumed }}, s.root, "slow"), hclog.NewNullLogger())
	defer slow.Close()
	defer resume()
	r := request("clone", mib, fromVolume("source"))
	s.refused(failure(slow.CreateVolume(call, r)), codes.Canceled, "")
	s.refused(failure(s.CreateVolume(s.ctx, r)), codes.Aborted, "")
	s.refused(failure(s.DeleteVolume(s.ctx, &csi.DeleteVolumeRequest{VolumeId: "clone"})), codes.Aborted, "")
	clone := k.volume("clone", capability(rwx))
	s.refused(clone.stage(), codes.NotFound, "clone")
	resume()
	virtual.Eventually(s.t, "the clone gets ready without another call", func() bool { return clone.stage() == nil })
	s.expectFile(s.data("clone")+"/file", "content")
}
