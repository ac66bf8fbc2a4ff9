package simulation

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/namenode/metadir"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/samestate"
	"github.com/dfs-go/dfs-go/test/testbed/scenario"
)

// reserve is the default for disks as small as these.
const reserve = 128 << 20

// scenarioBed is a scenario.Bed and a scenario.Simulator.
type scenarioBed struct {
	*Bed
	template Server
}

func newScenarioBed(t *testing.T, template Server, machines []scenario.Machine) *scenarioBed {
	b := &scenarioBed{Bed: New(t), template: template}
	for _, machine := range machines {
		b.Join(machine)
	}
	b.WaitReady()
	return b
}

func (b *scenarioBed) Join(machine scenario.Machine) string {
	server := b.template
	server.Rack = machine.Rack
	server.Flags = machine.Flags
	for _, freeSpace := range machine.Rooms {
		if machine.DefaultLayout {
			server.SystemDisk = reserve + freeSpace
		} else {
			server.Disks = append(server.Disks, reserve+freeSpace)
		}
	}
	return b.AddServer(server)
}

// Aim cannot stop goroutines. To the others, a stopped process is like one without a network.
func (b *scenarioBed) Aim(signal syscall.Signal, ids ...string) (fire func()) {
	return func() {
		if signal == syscall.SIGKILL {
			b.Crash(ids...)
			return
		}
		for _, id := range ids {
			b.Net.Unplug(id)
		}
	}
}

func (b *scenarioBed) Continue(ids ...string) {
	for _, id := range ids {
		b.Net.Plug(id)
	}
}

func (b *scenarioBed) Cut(one, other string) { b.Net.Cut(one, other) }

func (b *scenarioBed) CutOneWay(from, to string) { b.Net.CutOneWay(from, to) }

func (b *scenarioBed) Firewall(id string) (undo func()) { return b.Net.Firewall(id) }

func (b *scenarioBed) FirewallOutgoing(id string) (undo func()) { return b.Net.FirewallOutgoing(id) }

func (b *scenarioBed) Heal(one, other string) { b.Net.Restore(one, other) }

func (b *scenarioBed) Delay(id string, delay time.Duration) (undo func()) {
	b.Net.Delay(id, memnet.Any, delay)
	return func() { b.Net.Restore(id, memnet.Any) }
}

func (b *scenarioBed) BlockRaftPort(id string) (undo func()) {
	listener, err := b.Net.Host(id).Listen(b.t.Context(), b.Address(id, RaftPort))
	if errors.Is(err, syscall.EADDRINUSE) {
		return func() {}
	}
	b.must(err)
	return func() { b.must(listener.Close()) }
}

func (b *scenarioBed) Image(dirs ...string) (rollBack func()) {
	synctest.Wait() // nothing runs from now on until the copies are made
	for _, dir := range dirs {
		b.must(copyTree(dir, dir+".image"))
	}
	return func() {
		for _, dir := range dirs {
			b.must(errors.Join(os.RemoveAll(dir), os.Rename(dir+".image", dir)))
		}
	}
}

func (b *scenarioBed) SameState(c *client.Client) {
	samestate.Expect(b.t, c, func() (running []samestate.NameNode) {
		for _, id := range b.Servers() {
			dir := filepath.Join(b.Dir(id), "meta")
			if meta, err := metadir.ReadIdentity(dir); err == nil && meta.ClusterID != "" && !meta.Removed {
				running = append(running, samestate.NameNode{ID: id, URL: "https://" + b.Address(id, NameNodePort), MetaDir: dir})
			}
		}
		return running
	})
}

func (b *scenarioBed) NewDisk(id string, freeSpace int64) string {
	return b.Bed.NewDisk(id, reserve+freeSpace)
}

func (b *scenarioBed) FillDisk(dir string) func() { return b.Bed.FillDisk(dir, 0) }

func (b *scenarioBed) LeaveSpace(dir string, freeSpace int64) func() {
	return b.Bed.FillDisk(dir, reserve+freeSpace)
}

func (b *scenarioBed) Gateways(id string) scenario.Gateways {
	return scenario.Gateways{S3: b.Address(id, S3Port), WebDAV: b.Address(id, WebDAVPort), SFTP: b.Address(id, SFTPPort)}
}
