//go:build linux

package faults

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// Syncs is strace, attached to the fsync and fdatasync calls of running nodes.
type Syncs struct {
	b        *Bed
	prefixes []string // for each node, of its files: one for each thread
	stop     func()
}

// SlowSyncs delays every fsync of running nodes, or of all, until Stop or the end of the
// test. All their other system calls get slower, too, so measure no rates meanwhile.
func (b *Bed) SlowSyncs(delay time.Duration, ids ...string) *Syncs {
	b.t.Helper()
	return b.traceSyncs(b.some(ids), "-e", fmt.Sprintf("inject=fsync,fdatasync:delay_enter=%d", delay.Microseconds()))
}

// FailSyncs makes every fsync of a running node fail with EIO: of these files, or of all.
func (b *Bed) FailSyncs(id string, paths ...string) *Syncs {
	b.t.Helper()
	flags := []string{"-e", "inject=fsync,fdatasync:error=EIO"}
	for _, path := range paths {
		flags = append(flags, "-P", path)
	}
	return b.traceSyncs([]*node{b.node(id)}, flags...)
}

func (b *Bed) traceSyncs(nodes []*node, flags ...string) *Syncs {
	b.t.Helper()
	strace, err := exec.LookPath("strace")
	if err != nil && os.Getenv("CI") == "true" {
		b.t.Fatal(err)
	} else if err != nil {
		b.t.Skip("without strace no system call can be delayed")
	}
	var tracers []*exec.Cmd
	s := &Syncs{b: b}
	s.stop = sync.OnceFunc(func() {
		for _, tracer := range tracers {
			_ = tracer.Process.Signal(syscall.SIGTERM) // it has ended with a node that was killed
			_ = tracer.Wait()                          // reports the signal
		}
	})
	b.t.Cleanup(s.stop)
	for _, n := range nodes {
		b.copies++
		prefix := b.Path(fmt.Sprintf("%s-%d.syncs", n.id, b.copies))
		s.prefixes = append(s.prefixes, prefix)
		messages, err := os.Create(prefix)
		if err != nil {
			b.t.Fatal(err)
		}
		common := []string{"-ff", "-o", prefix, "-ttt", "-T", "-y", "-e", "trace=fsync,fdatasync", "-e", "signal=none", "-p", strconv.Itoa(b.PID(n.id))}
		tracer := exec.Command(strace, append(common, flags...)...)
		tracer.Stderr, tracer.SysProcAttr = messages, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		err = tracer.Start()
		messages.Close() // the process has its own descriptor
		if err != nil {
			b.t.Fatal(err)
		}
		tracers = append(tracers, tracer)
	}
	b.WaitUntil("strace is attached", func() bool {
		if s.allSay("Operation not permitted") {
			b.t.Skip("strace may not attach to processes here")
		}
		return s.allSay("attached")
	})
	return s
}

// Stop lets the nodes sync as before.
func (s *Syncs) Stop() { s.stop() }

// AllDelayed tells whether each of the nodes has completed a delayed fsync.
func (s *Syncs) AllDelayed() bool { return s.allSay("DELAYED") }

func (s *Syncs) allSay(text string) bool {
	for _, prefix := range s.prefixes {
		if !bytes.Contains(s.output(prefix), []byte(text)) {
			return false
		}
	}
	return true
}

// output is all that strace has written about one node.
func (s *Syncs) output(prefix string) (all []byte) {
	paths, err := filepath.Glob(prefix + "*")
	if err != nil {
		s.b.t.Fatal(err)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			s.b.t.Fatal(err)
		}
		all = append(append(all, text...), '\n')
	}
	return all
}

// Serial runs an operation, and returns the longest chain of fsyncs, on any of the nodes, that
// ran one after the other meanwhile. That is never fewer than the operation waited for in a row.
// Background work and a busy machine can add to it, so take the least of several runs. With a
// delay of 50 ms, fsyncs that do not wait for each other overlap in most.
func (s *Syncs) Serial(operation func()) int {
	s.b.t.Helper()
	window := span{begin: time.Now()}
	operation()
	window.end = time.Now()
	var calls []span
	for _, prefix := range s.prefixes {
		calls = append(calls, parseSyncs(s.output(prefix))...)
	}
	return longestChain(calls, window)
}

type span struct{ begin, end time.Time }

// syncLine matches a completed call: its start and its duration, in seconds and microseconds.
var syncLine = regexp.MustCompile(`(?m)^(\d+)\.(\d{6}) f(?:data)?sync\(.* <(\d+)\.(\d{6})>$`)

func parseSyncs(trace []byte) (calls []span) {
	for _, match := range syncLine.FindAllSubmatch(trace, -1) {
		var numbers [4]int64
		for i := range numbers {
			numbers[i], _ = strconv.ParseInt(string(match[i+1]), 10, 64) // they are digits
		}
		begin := time.Unix(numbers[0], numbers[1]*1000)
		took := time.Duration(numbers[2])*time.Second + time.Duration(numbers[3])*time.Microsecond
		calls = append(calls, span{begin, begin.Add(took)})
	}
	return calls
}

// longestChain counts the most calls within window of which no two overlap.
func longestChain(calls []span, window span) (count int) {
	slices.SortFunc(calls, func(a, b span) int { return a.end.Compare(b.end) })
	free := window.begin
	for _, call := range calls {
		if !call.begin.Before(free) && !call.end.After(window.end) {
			count++
			free = call.end
		}
	}
	return count
}
