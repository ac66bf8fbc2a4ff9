//go:build linux

package system

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/scenario"
)

// bed is a scenario.Bed of real processes.
type bed struct {
	*faults.Bed
	settings []string // of each server
}

func newBed(t *testing.T, site scenario.Site) *bed {
	b := &bed{settings: slices.Clone(serverSettings)}
	if !site.TrueDays {
		b.settings = append(b.settings, "DFS_TEST_DAY="+day.String())
	}
	options := faults.Options{Network: faults.Namespaces, Timeout: 2 * time.Second, Encrypted: *encryptedFlag}
	for _, machine := range site.Machines {
		options.Servers = append(options.Servers, b.serverOf(machine))
	}
	b.Bed = faults.New(t, options)
	return b
}

func diskWith(freeSpace int64) faults.Disk {
	return faults.Disk{Kind: faults.Ext4, Size: reserve + freeSpace}
}

func (b *bed) serverOf(machine scenario.Machine) faults.Server {
	server := faults.Server{SystemDisk: faults.Disk{Kind: faults.Ext4, Size: 1 << 30}, Flags: machine.Flags, Env: slices.Clone(b.settings)}
	for _, freeSpace := range machine.Rooms {
		server.DataDisks = append(server.DataDisks, diskWith(freeSpace))
	}
	if machine.Rack != "" {
		server.Env = append(server.Env, "DFS_DATANODE_RACK="+machine.Rack)
	}
	return server
}

func (b *bed) Join(machine scenario.Machine) string { return b.AddServer(b.serverOf(machine)) }

func (b *bed) Start(ids ...string) {
	if len(ids) == 0 {
		b.StartAll()
	}
	b.Bed.Start(ids...)
}

func (b *bed) Aim(signal syscall.Signal, ids ...string) (fire func()) {
	var pids []int
	for _, id := range ids {
		if b.Running(id) {
			pids = append(pids, b.PID(id))
		}
	}
	return func() {
		for _, pid := range pids {
			_ = syscall.Kill(pid, signal) // it may have exited
		}
	}
}

func (b *bed) SetClock(id string, offset time.Duration) {
	b.SetEnv(id, "DFS_TEST_CLOCK_OFFSET="+offset.String())
}

func (b *bed) NewDisk(id string, freeSpace int64) string {
	return b.AttachDataDisk(id, diskWith(freeSpace))
}

func (b *bed) ForgetDisk(id, dir string) { b.ForgetDataDisk(id, dir) }

func (b *bed) BreakDisk(dir string) { b.BreakDiskOf(dir) }

func (b *bed) LeaveSpace(dir string, freeSpace int64) func() {
	return b.LeaveFree(dir, reserve+freeSpace)
}

func (b *bed) Command(key string, args ...string) scenario.Command {
	cmd := b.Bed.Command(args...)
	if key != "" {
		cmd = b.CommandAs(key, args...)
	}
	return func(ctx context.Context, input string) (string, string, error) {
		var stdout, stderr strings.Builder
		cmd.Stdin = strings.NewReader(input)
		cmd.Stdout, cmd.Stderr = &stdout, &stderr
		if err := cmd.Start(); err != nil {
			return "", "", err
		}
		defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })() // it may just have ended
		err := cmd.Wait()
		return stdout.String(), stderr.String(), err
	}
}

func (b *bed) Gateways(id string) scenario.Gateways {
	return scenario.Gateways{
		S3: strings.TrimPrefix(b.S3URL(id), "https://"), WebDAV: strings.TrimPrefix(b.WebDAVURL(id), "https://"), SFTP: b.SFTPAddress(id),
	}
}

func (b *bed) Dial(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// Mount limits the uplink of all clients, since they share one link.
func (b *bed) Mount(key string, options scenario.MountOptions) (scenario.FileSystem, func()) {
	var flags []string
	if options.Root != "" {
		flags = append(flags, "--root", options.Root)
	}
	if options.Mode != "" {
		flags = append(flags, options.Mode)
	}
	if options.Uplink == 0 {
		dir, kill := b.Bed.Mount(key, append(flags, "--timeout", mountTimeout.String())...)
		return mountPoint(dir), kill
	}
	dir, kill := b.Bed.Mount(key, flags...)
	unlimit := b.LimitClients(options.Uplink)
	return mountPoint(dir), sync.OnceFunc(func() {
		kill()
		unlimit()
	})
}
