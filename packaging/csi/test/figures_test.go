//go:build linux

package test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	settling       = 5 * time.Second
	window         = 20 * time.Second // over which processor time is measured
	ticksPerSecond = 100              // of /proc/PID/stat
)

var volumesFlag = flag.Int("volumes", 0, "how many volumes TestFigures makes; 0 skips it")

// TestFigures reports how long a volume takes from its request to a working target, and what idle
// volumes cost. Every second one is exclusive. It asserts nothing about the figures.
func TestFigures(t *testing.T) {
	count := *volumesFlag
	if count == 0 {
		t.Skip("the figures are measured with 'make bench NAME=csi'")
	}
	s := newCluster(t, 3).newSite(t, "figures")
	k := s.newNode("n")
	leader := s.bed.Leader()
	node := func() []int {
		return append(k.mounter.children(), k.mounter.command.Process.Pid, k.plugin.command.Process.Pid)
	}
	idle := func() (ofLeader, ofNode float64) {
		time.Sleep(settling)
		server, processes := s.bed.PID(leader), node()
		leaderBefore, nodeBefore := processorTime(t, server), processorTime(t, processes...)
		time.Sleep(window)
		percent := func(used time.Duration) float64 { return 100 * used.Seconds() / window.Seconds() }
		return percent(processorTime(t, server) - leaderBefore), percent(processorTime(t, processes...) - nodeBefore)
	}
	leaderAlone, _ := idle()
	nodeAlone := memory(t, node())

	var creating, mounting, both []time.Duration
	for i := range count {
		mode := rwx
		if i%2 == 1 {
			mode = rwo
		}
		began := time.Now()
		id := s.create(fmt.Sprint("v", i), 1024*mib, nil)
		created := time.Now()
		_, target := k.mount(id, capability(mode))
		creating, mounting, both = append(creating, created.Sub(began)), append(mounting, time.Since(created)), append(both, time.Since(began))
		s.run(target, `echo hello > file; cat file`)
	}
	ofLeader, ofNode := idle()
	if now := s.bed.Leader(); now != leader {
		t.Fatalf("the leader has changed from %s to %s; measure again on a quiet machine", leader, now)
	}
	fmt.Printf("\n| %d volumes | result |\n|---|---|\n", count)
	fmt.Printf("| create | %s |\n| stage and publish | %s |\n| both | %s |\n", spread(creating), spread(mounting), spread(both))
	fmt.Printf("| memory of the node plugin, the mounter and all mounts (PSS) | %d MiB; %d MiB without volumes |\n", memory(t, node())/mib, nodeAlone/mib)
	fmt.Printf("| their processor time, idle | %.1f %% of a core |\n", ofNode)
	fmt.Printf("| processor time of the leader's server, idle | %.1f %% of a core; %.1f %% without volumes |\n\n", ofLeader, leaderAlone)
}

func spread(times []time.Duration) string {
	slices.Sort(times)
	return fmt.Sprintf("median %d ms, slowest %d ms", times[len(times)/2].Milliseconds(), times[len(times)-1].Milliseconds())
}

// fieldsAfter returns the numbers at some places behind a mark in a file of a process, added up.
func fieldsAfter(t *testing.T, pid int, file, mark string, places ...int) (sum int64) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	check(t, err)
	_, rest, _ := strings.Cut(string(text), mark)
	for _, place := range places {
		number, err := strconv.ParseInt(strings.Fields(rest)[place], 10, 64)
		check(t, err)
		sum += number
	}
	return sum
}

func processorTime(t *testing.T, pids ...int) (sum time.Duration) {
	for _, pid := range pids {
		sum += time.Duration(fieldsAfter(t, pid, "stat", ") ", 11, 12)) * time.Second / ticksPerSecond
	}
	return sum
}

func memory(t *testing.T, pids []int) (bytes int64) {
	for _, pid := range pids {
		bytes += fieldsAfter(t, pid, "smaps_rollup", "\nPss:", 0) << 10
	}
	return bytes
}
