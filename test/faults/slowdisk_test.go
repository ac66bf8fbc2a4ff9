//go:build linux

package faults

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

// slowSyncs delays every fsync of running nodes until restore is called. delayed tells
// whether each of them has completed such an fsync.
func slowSyncs(t *testing.T, b *faults.Bed, delay time.Duration, ids ...string) (delayed func() bool, restore func()) {
	t.Helper()
	strace, err := exec.LookPath("strace")
	if err != nil && os.Getenv("CI") == "true" {
		t.Fatal(err)
	} else if err != nil {
		t.Skip("without strace no system call can be delayed")
	}
	var tracers []*exec.Cmd
	restore = sync.OnceFunc(func() {
		for _, tracer := range tracers {
			_ = tracer.Process.Signal(syscall.SIGTERM) // it has ended with a node that was killed
			_ = tracer.Wait()                          // reports the signal
		}
	})
	t.Cleanup(restore)
	allSay := func(text string) bool {
		for _, id := range ids {
			if trace, err := os.ReadFile(b.Path(id + ".syncs")); err != nil || !bytes.Contains(trace, []byte(text)) {
				return false
			}
		}
		return true
	}
	for _, id := range ids {
		trace, err := os.Create(b.Path(id + ".syncs"))
		if err != nil {
			t.Fatal(err)
		}
		tracer := exec.Command(strace, "-f", "-e", "trace=fsync,fdatasync", "-e", "signal=none",
			"-e", fmt.Sprintf("inject=fsync,fdatasync:delay_enter=%d", delay.Microseconds()), "-p", strconv.Itoa(b.PID(id)))
		tracer.Stderr, tracer.SysProcAttr = trace, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		err = tracer.Start()
		trace.Close() // the process has its own descriptor
		if err != nil {
			t.Fatal(err)
		}
		tracers = append(tracers, tracer)
	}
	b.WaitUntil("strace is attached", func() bool {
		if allSay("Operation not permitted") {
			t.Skip("strace may not attach to processes here")
		}
		return allSay("attached")
	})
	return func() bool { return allSay("DELAYED") }, restore
}

// TestElectionOnSlowDisks: with 100 ms for every fsync, a leader that is killed gets a successor.
func TestElectionOnSlowDisks(t *testing.T) {
	b := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 3})
	h := record(t, b, faults.Random(t), "slow")
	delayed, _ := slowSyncs(t, b, 100*time.Millisecond, b.NameNodes()...)
	b.WaitUntil("the disks are slow", delayed)
	c := b.Client()
	change := func(name string) { // several times, so that the histories have changes too
		for i := range 5 {
			if err := c.Mkdir(t.Context(), fmt.Sprint(name, i)); err != nil {
				t.Fatal(err)
			}
		}
	}
	change("/before")
	leader := b.LeaderAmong(b.NameNodes()...)
	b.Kill(leader)
	b.LeaderAmong(b.Others(leader)...)
	change("/after")
	b.Start(leader) // the only one with a fast disk
	b.WaitReady()
	change("/again")
	h.check()
	b.SameState(c)
}

// TestLeaderStaysThroughStalls: fsyncs of 2 s delay changes, and depose nobody.
func TestLeaderStaysThroughStalls(t *testing.T) {
	// The lease is well below a stall, and above the hiccups of a busy machine.
	b := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 3, NameNodeFlags: []string{"-heartbeat-timeout", "1500ms", "-election-timeout", "1500ms"}})
	h := record(t, b, faults.Random(t), "stalls")
	term := func() (highest uint64) {
		status, err := admin.New(b.Client()).Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range status.NameNodes {
			highest = max(highest, n.Term)
		}
		return highest
	}
	leader, before := b.LeaderAmong(b.NameNodes()...), term()
	for _, stalled := range [][]string{b.Others(leader), {leader}, b.NameNodes()} {
		delayed, restore := slowSyncs(t, b, 2*time.Second, stalled...)
		b.WaitUntil("each has stalled", delayed)
		restore()
		h.goOn()
		if now := term(); now != before {
			t.Fatalf("a stall of %v deposed %s: term %d became %d", stalled, leader, before, now)
		}
	}
	h.check()
	b.SameState(b.Client())
}
