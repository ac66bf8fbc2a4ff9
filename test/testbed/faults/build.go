//go:build linux

package faults

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// product is the binary of this test process: there is one tree, so one is enough.
var product builds

// builds makes the binary when it is first asked for.
type builds struct {
	once sync.Once
	dir  string
	err  error
}

func (p *builds) path(t testing.TB) string {
	t.Helper()
	if Binary() != "" {
		return Binary()
	}
	p.once.Do(func() {
		if p.dir, p.err = makeTemp("bin"); p.err == nil {
			p.err = Build(filepath.Join(p.dir, "dfs"), "")
		}
	})
	if p.err != nil {
		t.Fatal(p.err)
	}
	return filepath.Join(p.dir, "dfs")
}

// Build builds dfs from this module into output. Overlay, when not empty, is a
// file for the -overlay flag of go build, which replaces sources.
func Build(output, overlay string) error {
	args := []string{"build", "-o", output}
	if overlay != "" {
		args = append(args, "-overlay", overlay)
	}
	out, err := exec.Command("go", append(args, "github.com/dfs-go/dfs-go/cmd/dfs")...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("build dfs: %w\n%s", err, out)
	}
	return nil
}

// Main is what TestMain returns with: it sweeps what killed runs have left,
// runs the tests, and removes the binary that they built.
func Main(m *testing.M) int {
	if err := sweepAll(); err != nil {
		fmt.Fprintln(os.Stderr, "testbed: what an earlier run has left could not be swept:", err)
	}
	code := m.Run()
	if err := os.RemoveAll(product.dir); err != nil {
		fmt.Fprintln(os.Stderr, "testbed:", err)
	}
	return code
}
