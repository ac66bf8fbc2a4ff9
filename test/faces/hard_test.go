//go:build linux

package faces

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

// TestHardMountWaitsThroughAnOutage measures the outage by a mount with the same timeout, which gives up.
func TestHardMountWaitsThroughAnOutage(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	hard, soft := site.mount("--hard", "--timeout", "3s"), site.mount("--timeout", "3s")
	// Each program has its own directory: Linux may not let one be killed that waits for the directory's lock.
	check(t, errors.Join(os.WriteFile(hard.dir+"/old", []byte("old"), 0o644), os.Mkdir(hard.dir+"/a", 0o755), os.Mkdir(hard.dir+"/b", 0o755)))
	start := func(script string) *exec.Cmd {
		program := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", hard.dir)
		check(t, program.Start())
		return program
	}
	site.Pause("nn1")
	patient := start(`mkdir "$1/a/dir" && cat "$1/old" > "$1/a/dir/copy"`)
	killed := start(`exec cat "$1/b/missing"`)
	for range 2 {
		if _, err := os.Stat(soft.dir + "/missing"); err == nil || os.IsNotExist(err) {
			t.Errorf("a lookup without a NameNode: %v", err)
		}
	}
	check(t, killed.Process.Kill())
	if err := killed.Wait(); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Errorf("the program that was killed while it waited: %v", err)
	}
	site.Continue("nn1")
	check(t, patient.Wait())
	hard.shows("/a/dir/copy", "old")
}
