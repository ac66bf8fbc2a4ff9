//go:build linux

package troubles

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

var isolated = flag.Bool("isolated", false, "this process has a network namespace of its own")

// isolate runs the body of a test in a process with a network namespace of its own: a browser drops
// its requests whenever it sees a link come or go.
func isolate(t *testing.T, body func(*testing.T)) {
	if *isolated {
		if output, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
			t.Fatalf("bring up the loopback device: %v: %s", err, output)
		}
		body(t)
		return
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	child := exec.CommandContext(t.Context(), self, "-isolated", "-test.v", "-test.run", "^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	child.Args = append(child.Args, faults.Flags()...)
	child.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	output, err := child.CombinedOutput()
	if errors.Is(err, syscall.EPERM) {
		t.Skip("network namespaces need root")
	}
	t.Logf("%s", output)
	if err == nil && strings.Contains(string(output), "--- SKIP: "+t.Name()) {
		t.SkipNow()
	}
	if err != nil || !strings.Contains(string(output), "--- PASS: "+t.Name()) {
		t.Errorf("the isolated test has not passed: %v", err)
	}
}
