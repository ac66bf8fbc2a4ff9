//go:build linux

package protocols

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// bash runs a script in a directory, and returns what it has printed.
func bash(t testing.TB, dir, script string, args ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-euo", "pipefail", "-c", `cd "$0"; ` + script, dir}, args...)...)
	output, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", script, err, output[max(0, len(output)-4000):])
	}
	return string(output), err
}

// whileKilling runs workers, and restarts the leader and a DataNode by turns, kills times or until
// they have ended. Each kill waits until progress has risen.
func (s *site) whileKilling(kills int, progress func() int64, workers ...func() error) {
	var running sync.WaitGroup
	var ended atomic.Int64
	for _, work := range workers {
		running.Go(func() {
			defer ended.Add(1)
			if err := work(); err != nil {
				s.t.Error(err)
			}
		})
	}
	defer running.Wait()
	over := func() bool { return ended.Load() == int64(len(workers)) }
	for kill := range kills {
		before := progress()
		if s.WaitUntil("the work goes on", func() bool { return progress() > before || over() }); over() {
			return
		}
		victim := s.DataNodes()[kill/2%len(s.DataNodes())]
		if kill%2 == 0 {
			victim = s.Leader()
		}
		s.t.Logf("killing %s", victim)
		s.Restart(victim)
		s.WaitReady()
	}
}

// TestMountsShareUnderKills has two mounts count under a lock and append without one. Each number
// is handed out once and none is left out, which for a counter is linearizability.
func TestMountsShareUnderKills(t *testing.T) {
	need(t, "flock")
	const rounds = 30
	site := newSite(t, faults.Options{NameNodes: 3, DataNodes: 4})
	mounts := []*mount{site.mount(), site.mount()}
	check(t, os.WriteFile(mounts[0].dir+"/counter", []byte("0\n"), 0o644))
	var done atomic.Int64
	var workers []func() error
	for _, m := range mounts {
		workers = append(workers, func() error {
			for range rounds {
				if _, err := bash(t, m.dir, `n=$(flock counter sh -ec 'read n <counter; echo $((n + 1)) >counter; echo $n'); echo "$n" >>log`); err != nil {
					return err
				}
				done.Add(1)
			}
			return nil
		})
	}
	site.whileKilling(3, done.Load, workers...)
	got, err := bash(t, mounts[1].dir, `sort -n log | diff - <(seq 0 "$1"); cat counter`, strconv.Itoa(2*rounds-1))
	if check(t, err); got != fmt.Sprintln(2*rounds) {
		t.Errorf("the counter is at %q", got)
	}
}

// TestMountWaitsCanBeInterrupted ends programs that wait for a lock, and for a cluster that is down.
func TestMountWaitsCanBeInterrupted(t *testing.T) {
	need(t, "flock")
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 3})
	m := site.mount("--timeout", "1h")
	holder := exec.CommandContext(t.Context(), "bash", "-c", `exec 3>"$0/f" && flock 3 && echo locked && read -r && echo more >&3 && echo written && read -r`, m.dir)
	input, err := holder.StdinPipe()
	output, other := holder.StdoutPipe()
	check(t, errors.Join(err, other, holder.Start()))
	said := bufio.NewScanner(output)
	said.Scan()
	endsBySignal := func(script string) {
		t.Helper()
		if got, _ := bash(t, "/", `timeout 0.3 `+script+` || echo "exit $?"`, m.dir); !strings.HasSuffix(got, "exit 124\n") {
			t.Errorf("%s: %q", script, got)
		}
	}
	endsBySignal(`flock "$1/f" true`)
	_, err = fmt.Fprintln(input)
	check(t, err)
	said.Scan()
	site.Kill(site.NameNodes()...)
	endsBySignal(`stat "$1/other"`)
	check(t, holder.Process.Signal(syscall.SIGTERM))
	_ = holder.Wait() // its close waits for the cluster, and it does not
	site.Start(site.NameNodes()...)
	site.WaitUntil("what it has written is stored", func() bool {
		got, _ := site.Command("cat", "/f").Output()
		return string(got) == "more\n"
	})
}
