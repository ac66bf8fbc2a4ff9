package cli_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

const slackThreads = 16

func init() { programs["slack"] = printTimerSlack }

// printTimerSlack prints the slack of several threads, old and new ones.
func printTimerSlack(_ context.Context, _ []string, _ io.Reader, stdout, _ io.Writer) int {
	var pinned, done sync.WaitGroup
	pinned.Add(slackThreads)
	for range slackThreads {
		done.Go(func() {
			runtime.LockOSThread()
			pinned.Done()
			pinned.Wait()
			slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
			fmt.Fprintln(stdout, slack, err)
		})
	}
	done.Wait()
	return 0
}

func TestDaemonsRelaxTheirTimersWithoutPrivileges(t *testing.T) {
	script := `exec "$0" "$@"`
	if os.Geteuid() == 0 {
		if _, err := exec.LookPath("setpriv"); err != nil {
			t.Skip("root needs setpriv to give up CAP_SYS_NICE")
		}
		script = `exec setpriv --bounding-set -sys_nice --inh-caps -sys_nice "$0" "$@"`
	}
	for _, subcommand := range []string{"server", "mount"} {
		got, err := process(t, "slack", script, subcommand).Output()
		if want := strings.Repeat("2000000 <nil>\n", slackThreads); err != nil || string(got) != want {
			t.Errorf("the threads of dfs %s have %q, %v; want 2 ms each", subcommand, got, err)
		}
	}
}
