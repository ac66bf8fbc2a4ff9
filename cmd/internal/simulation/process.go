package simulation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	chunkdisk "github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/server/daemon"
	"github.com/dfs-go/dfs-go/server/machine"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
)

// syncTime is how long an fsync takes on a sound disk. A crash can fall into it.
const syncTime = 200 * time.Microsecond

// process is one run of a server.
type process struct {
	host       *host
	loaded     time.Time       // when its NameNode has loaded its namespace
	stateBytes int64           // Server.StateBytes at its start
	lifetime   context.Context // ends with SIGTERM or a crash

	plug  *plug              // its network connection; pulling it simulates the death of the process
	stop  context.CancelFunc // is SIGTERM
	ended chan struct{}
	code  int    // the exit code; set before ended is closed
	image string // the copy of --dir from the instant of its crash; "" until then
}

func (p *process) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// Running reports whether a server was started and has not ended.
func (b *Bed) Running(id string) bool {
	p := b.host(id).process
	return p != nil && !p.hasEnded()
}

func (b *Bed) expectRunning(h *host) {
	b.t.Helper()
	if h.process.hasEnded() {
		b.t.Fatalf("%s has ended by itself, with the exit code %d", h.id, h.process.code)
	}
}

// Start starts servers, or all. One that runs is left alone.
func (b *Bed) Start(ids ...string) {
	b.t.Helper()
	for _, h := range b.some(ids) {
		b.StartServer(h.id)
	}
}

// StartServer starts a server with additional arguments for this one start. It does not wait.
func (b *Bed) StartServer(id string, args ...string) {
	b.t.Helper()
	if b.Running(id) {
		return
	}
	h := b.host(id)
	b.reap(h)
	b.must(h.system.boot())
	for _, d := range h.disks {
		b.must(d.boot())
	}
	b.Net.Plug(id)
	p := &process{
		host: h, loaded: time.Now().Add(time.Duration(h.loadDelay.Load())), stateBytes: h.StateBytes,
		plug: &plug{net: b.Net, host: id, beforeListen: h.loadHook()}, ended: make(chan struct{}),
	}
	ctx := machine.NewContext(context.Background(), b.machineOf(h, p))
	ctx, p.stop = context.WithCancel(ctx)
	p.lifetime = ctx
	h.process = p
	b.started.Store(id, p)
	args = slices.Concat([]string{"server", "--dir", h.dir}, args)
	go func() {
		defer close(p.ended)
		p.code = cli.Main(ctx, args, strings.NewReader(""), io.Discard, b.log.writer(id))
	}()
	b.t.Cleanup(func() {
		if !p.hasEnded() {
			p.plug.pull()
			p.stop()
			<-p.ended
		}
	})
}

// SlowLoad has each start of a server's NameNode take that long, as with a large namespace.
func (b *Bed) SlowLoad(id string, delay time.Duration) { b.host(id).loadDelay.Store(int64(delay)) }

// loadHook returns a hook that simulates SlowLoad by delaying the opening of the Raft port, which a NameNode opens
// when it begins to load. The first opening is not delayed: with it the server only checks that the port is free.
func (h *host) loadHook() func(ctx context.Context, address string) error {
	var opened atomic.Int64
	return func(ctx context.Context, address string) error {
		delay := time.Duration(h.loadDelay.Load())
		if delay > 0 && strings.HasSuffix(address, fmt.Sprint(":", h.port(RaftPort))) && opened.Add(1) > 1 {
			return dfs.Sleep(ctx, delay)
		}
		return nil
	}
}

// machineOf returns what a process sees of its machine: the network, the clock, and disks with their delays and
// faults.
func (b *Bed) machineOf(h *host, p *process) *machine.Machine {
	sync := func() { time.Sleep(syncTime + time.Duration(h.syncDelay.Load())) }
	return &machine.Machine{
		Name: h.id, Network: p.plug, Now: h.now, Day: h.Day, StateBytes: h.StateBytes,
		DiskHook: func(op chunkdisk.Op, path string) error {
			if op == chunkdisk.OpSyncFile || op == chunkdisk.OpSyncData || op == chunkdisk.OpSyncDir {
				sync()
			}
			if p.plug.isPulled() {
				return syscall.EIO // its data disks stay as they were at the crash
			}
			return beforeDiskOp(op, path)
		},
		LogSync: func(committedEarly func() bool) {
			sync()
			if committedEarly() {
				b.t.Errorf("%s has committed an entry before its own fsync", h.id)
			}
		},
	}
}

// Stop stops servers gracefully, or all, one after the other.
func (b *Bed) Stop(ids ...string) {
	b.t.Helper()
	for _, h := range b.some(ids) {
		if h.process != nil {
			h.process.stop()
			b.reap(h)
		}
	}
}

// Crash kills servers, or all, at this instant. Their directories keep what was written until
// then. Kill or PowerCut must follow. Any one goroutine may call it.
func (b *Bed) Crash(ids ...string) {
	synctest.Wait() // nothing runs from now on until the copies are made
	var dying []*process
	for _, h := range b.some(ids) {
		p := h.process
		if p == nil || p.image != "" || p.hasEnded() { // not running, or crashed already
			continue
		}
		p.image = h.dir + ".crashed"
		if err := copyTree(h.dir, p.image); err != nil {
			b.t.Error(err)
		}
		dying = append(dying, p)
	}
	for _, p := range dying {
		p.plug.pull()
	}
	for _, p := range dying {
		p.stop()
	}
}

// Kill is SIGKILL for servers, or for all. It returns when they can be started again.
func (b *Bed) Kill(ids ...string) {
	b.t.Helper()
	b.Crash(ids...)
	for _, h := range b.some(ids) {
		b.reap(h)
	}
}

// PowerCut is Kill, except that the machines fall silent until they are started again. No
// written byte is lost, whether it was synced or not.
func (b *Bed) PowerCut(ids ...string) {
	b.t.Helper()
	for _, h := range b.some(ids) {
		b.Net.Unplug(h.id)
	}
	b.Kill(ids...)
}

// reap waits for the end of a host's process. After a crash it restores --dir from the copy made at the crash,
// which discards what the process has written while it shut down.
func (b *Bed) reap(h *host) {
	b.t.Helper()
	p := h.process
	if p == nil {
		return
	}
	<-p.ended
	p.plug.pull()
	h.process = nil
	if p.image != "" {
		b.awaitUnlocked(h)
		b.must(errors.Join(os.RemoveAll(h.dir), os.Rename(p.image, h.dir)))
	}
}

// awaitUnlocked waits until a crashed server has closed its data directories. 'dfs server' may return before a
// slow shutdown is complete, and rely on the exit of the process, which does not happen in a simulation.
func (b *Bed) awaitUnlocked(h *host) {
	b.t.Helper()
	deadline := time.Now().Add(daemon.StopTimeout + 5*time.Second)
	for slices.ContainsFunc(b.Dirs(h.id), isLocked) {
		if time.Now().After(deadline) {
			b.t.Fatalf("%s has not closed its data directories after a crash", h.id)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// Isolate cuts all links of a machine, until the function that it returns is called.
func (b *Bed) Isolate(id string) (reconnect func()) {
	b.Net.Cut(id, memnet.Any)
	return func() { b.Net.Restore(id, memnet.Any) }
}
