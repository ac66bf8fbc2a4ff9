package inproc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// diskRegistry lets the disks of a DataNode change, as a server does. It remembers only a removal.
type diskRegistry struct{ removed atomic.Bool }

func (*diskRegistry) Prepare(string) error                         { return nil }
func (*diskRegistry) Add(context.Context, string, disk.Kind) error { return nil }
func (*diskRegistry) Drain(context.Context, string) error          { return nil }

func (r *diskRegistry) Remove(context.Context, string) error {
	r.removed.Store(true)
	return nil
}

func (r *diskRegistry) WasRemoved(context.Context, string) (bool, error) {
	return r.removed.Load(), nil
}

// withFullSecondDisk gives each DataNode another directory, which has no room for a chunk.
func withFullSecondDisk(config *datanode.Config) {
	second := config.DataDirs[0] + "-full"
	config.DataDirs = append(config.DataDirs, second)
	config.Disks.Registry = new(diskRegistry)
	config.DiskHook = func(op disk.Op, path string) error {
		if op == disk.OpAllocate && strings.HasPrefix(path, second) {
			return syscall.ENOSPC
		}
		return nil
	}
}

// diskBed is two such DataNodes with some files.
type diskBed struct {
	*inproc.Cluster
	t        *testing.T
	c        *client.Client
	operator *admin.Client
}

const diskBedFiles = 4

func newDiskBed(t *testing.T) *diskBed {
	cluster, c := inproc.Run(t, 1, 2, inproc.OnDataNodes(withFullSecondDisk))
	b := &diskBed{cluster, t, c, admin.New(c)}
	for i := range diskBedFiles {
		inproc.Put(t, c, fmt.Sprint("/", i), inproc.Content(1000, uint64(i)))
	}
	b.await("all replicas are reported", func(s *health.Status) bool {
		return s.DataNodes[0].Chunks+s.DataNodes[1].Chunks == 2*diskBedFiles
	})
	return b
}

func (b *diskBed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *diskBed) await(what string, done func(*health.Status) bool) {
	b.t.Helper()
	virtual.Eventually(b.t, what, func() bool {
		status, err := b.operator.Status(b.t.Context())
		return err == nil && done(&status)
	})
}

func (b *diskBed) unmount(id dfs.NodeID) { b.must(os.Rename(b.DataDir(id), b.DataDir(id)+".away")) }
func (b *diskBed) mount(id dfs.NodeID)   { b.must(os.Rename(b.DataDir(id)+".away", b.DataDir(id))) }

func (b *diskBed) expectFiles() {
	for i := range diskBedFiles {
		inproc.Expect(b.t, b.c, fmt.Sprint("/", i), inproc.Content(1000, uint64(i)))
	}
}

func TestDisksThatReturnBringTheLastReplicasBack(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		b := newDiskBed(t)
		b.unmount("dn1")
		b.unmount("dn2")
		b.await("all chunks are missing", func(s *health.Status) bool { return s.Chunks.Missing == diskBedFiles })
		b.mount("dn1")
		b.mount("dn2")
		b.await("the disks are back", func(s *health.Status) bool { return s.Chunks.Missing == 0 && !s.Has(health.DiskBroken) })
		b.expectFiles()
	})
}

func TestDiskLeavesWithoutRoomOnlyWhenOthersConfirmTheirReplicas(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		b := newDiskBed(t)
		dir := b.DataDir("dn1")
		b.unmount("dn2") // the leader still counts its replicas
		_, err := b.operator.RemoveDiskReducingRedundancy(t.Context(), "dn1", dir, false)
		b.must(err)
		time.Sleep(15 * time.Second)
		state, err := b.operator.DiskState(t.Context(), "dn1", dir)
		if err != nil || state.Chunks != diskBedFiles || !strings.Contains(state.Problem, "no other server confirms") {
			t.Fatalf("with the last replicas: %+v, %v", state, err)
		}
		b.mount("dn2")
		virtual.Eventually(t, "the disk is removed", func() bool {
			state, err := b.operator.DiskState(t.Context(), "dn1", dir)
			return err == nil && state.State == admin.DiskRemoved
		})
		b.expectFiles()
	})
}

func TestNoRemovalTrustsAReplicaThatHasJustBeenLost(t *testing.T) {
	type removal struct {
		lose   func(*diskBed)
		lost   health.Cause
		remove func(*diskBed) error
	}
	removals := map[string]removal{
		"a disk": {func(b *diskBed) { b.unmount("dn1") }, health.DiskBroken, func(b *diskBed) error {
			_, err := b.operator.RemoveDisk(b.t.Context(), "dn1", b.DataDir("dn1"), false)
			return err
		}},
		"a DataNode": {func(b *diskBed) { b.must(b.Crash("dn1")) }, health.DataNodeDown, func(b *diskBed) error {
			return b.operator.Forget(b.t.Context(), "dn1", nil)
		}},
	}
	type fault struct{ bring, undo func(*diskBed) }
	faults := map[string]fault{
		"nothing fails":  {},
		"the other disk": {func(b *diskBed) { b.unmount("dn2") }, func(b *diskBed) { b.mount("dn2") }},
		"the other DataNode": {
			func(b *diskBed) { b.must(b.Crash("dn2")) },
			func(b *diskBed) { b.must(b.Start(b.t.Context(), "dn2")) },
		},
	}
	for what, removal := range removals {
		for name, fault := range faults {
			t.Run(what+"/"+name, func(t *testing.T) {
				virtual.Run(t, func(t *testing.T) {
					b := newDiskBed(t)
					removal.lose(b)
					b.await("the loss is known", func(s *health.Status) bool { return s.Has(removal.lost) })
					time.Sleep(3 * time.Second) // the loss is reported in full
					if fault.bring == nil {
						b.must(removal.remove(b))
						return
					}
					fault.bring(b)
					if err := removal.remove(b); !errors.Is(err, client.ErrConflict) {
						t.Errorf("the removal of the last replicas: %v", err)
					}
					fault.undo(b)
					b.await("dn2 has its replicas", func(s *health.Status) bool {
						return s.DataNodes[1].Chunks == diskBedFiles && s.DataNodes[1].State == admin.StateUp
					})
				})
			})
		}
	}
}

// Read-only disks cannot count the starts, so each start claims the number of an earlier one.
func TestEachStartOnReadOnlyDisksIsANewIncarnation(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		var readOnly atomic.Bool
		cluster, c := inproc.Run(t, 1, 1, inproc.OnDataNodes(func(config *datanode.Config) {
			config.DiskHook = func(op disk.Op, _ string) error {
				if op == disk.OpCreate && readOnly.Load() {
					return syscall.EROFS
				}
				return nil
			}
		}))
		b := &diskBed{cluster, t, c, admin.New(c)}
		_, err := c.Upload(t.Context(), "/f", bytes.NewReader(inproc.Content(1000, 1)), client.UploadOptions{Size: 1000, Replication: new(1)})
		b.must(err)
		readOnly.Store(true)
		incarnation := func() uint64 {
			nodes, err := b.operator.Nodes(t.Context())
			b.must(err)
			return nodes[0].Incarnation
		}
		for start, withoutLeader := range []time.Duration{0, time.Minute, 0} {
			before := incarnation()
			b.must(b.Stop("dn1"))
			b.must(b.Stop("nn1"))
			b.must(b.Start(t.Context(), "dn1"))
			time.Sleep(withoutLeader)
			b.must(b.Start(t.Context(), "nn1"))
			time.Sleep(5 * time.Second)
			if after := incarnation(); after <= before {
				t.Errorf("start %d has the incarnation %d, after %d", start+1, after, before)
			}
			inproc.Expect(t, c, "/f", inproc.Content(1000, 1))
		}
	})
}

// TestPatienceIsForDisksThatAreAway has a client wait as a mount with --hard does.
func TestPatienceIsForDisksThatAreAway(t *testing.T) {
	for name, bringBack := range map[string]func(*diskBed){
		"it is mounted": func(b *diskBed) { b.mount("dn1") },
		"its DataNode is off for the repair": func(b *diskBed) {
			b.must(b.Stop("dn1"))
			b.mount("dn2")
			b.must(b.Stop("dn2"))
			time.Sleep(2 * time.Minute)
			b.must(b.Start(b.t.Context(), "dn2"))
			b.mount("dn1")
			b.must(b.Start(b.t.Context(), "dn1"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				b := newDiskBed(t)
				b.unmount("dn1")
				b.unmount("dn2")
				b.await("all chunks are missing", func(s *health.Status) bool { return s.Chunks.Missing == diskBedFiles })
				read := func(timeout time.Duration) error {
					c := inproc.NewClient(t, client.Config{NameNodes: b.URLs(), Credential: b.Credential(), Patience: timeout})
					_, err := c.Download(t.Context(), "/0", io.Discard, client.DownloadOptions{})
					return err
				}
				patient := make(chan error, 1)
				go func() { patient <- read(time.Hour) }()
				if err := read(2 * time.Minute); !errors.Is(err, client.ErrUnavailable) {
					t.Errorf("a read that gives up first: %v", err)
				}
				bringBack(b)
				b.must(<-patient)
			})
		})
	}
}
