package compat

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

// TestOutside lets programs of another module use the cluster.
func TestOutside(t *testing.T) {
	needBinary(t)
	cluster, c := inproc.Run(t, 1, 2)
	key := inproc.NewKey(t, c, "outside", "admin")
	for _, test := range []struct{ command, want string }{
		{"test -count=1 -v .", "--- PASS: TestOutside"},
		{"run ./hello", "Hello, cluster!"},
	} {
		run := exec.CommandContext(t.Context(), "go", strings.Fields(test.command)...)
		run.Dir = "../outside"
		run.Env = append(os.Environ(), "DFS_NAMENODES="+strings.Join(cluster.URLs(), ","), "DFS_KEY="+key)
		if out, err := run.CombinedOutput(); err != nil || !strings.Contains(string(out), test.want) {
			t.Errorf("go %s: %v\n%s", test.command, err, out)
		}
	}
}
