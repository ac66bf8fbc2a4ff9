package daemon_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/server/daemon"
)

// crashVariable has this test program crash: "stalled" when its standard error
// has led nowhere for want of a reader, "read" at once.
const crashVariable = "DFS_LOGSINK_CRASH"

func crash() {
	s, err := daemon.NewLogSink(os.Stderr, daemon.DefaultLogLimit)
	if err != nil {
		os.Exit(3)
	}
	if os.Getenv(crashVariable) == "stalled" {
		for range 1000 {
			fmt.Fprintln(s, strings.Repeat("x", 1000))
		}
		for target := ""; target != os.DevNull; time.Sleep(time.Millisecond) {
			if target, err = os.Readlink("/proc/self/fd/2"); err != nil {
				os.Exit(3)
			}
		}
	}
	panic("the crash")
}

// TestCrashWaitsForNobody: a process that crashes while nobody reads its log ends
// all the same, and one whose log is read says why.
func TestCrashWaitsForNobody(t *testing.T) {
	for _, how := range []string{"stalled", "read"} {
		r, w := pipe(t)
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, os.Args[0])
		cmd.Env = append(os.Environ(), crashVariable+"="+how)
		cmd.Stderr = w
		var exit *exec.ExitError
		if err := cmd.Run(); !errors.As(err, &exit) || exit.ExitCode() != 2 { // it is killed if it does not end
			t.Errorf("%s: it ends with %v", how, err)
		}
		w.Close()
		said, err := io.ReadAll(r)
		if err != nil || how == "read" && !strings.Contains(string(said), "panic: the crash") {
			t.Errorf("%s: it says %.200q, %v", how, said, err)
		}
	}
}
