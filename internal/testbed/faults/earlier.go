//go:build linux

package faults

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// earlier is the binaries of earlier revisions that this test process has built.
var earlier releases

type releases struct {
	mu    sync.Mutex
	dir   string
	built map[string]string // by revision
}

// Earlier returns a dfs that is built from a revision of the repository that the
// test runs in. The test is skipped when the history is not there.
func Earlier(t testing.TB, revision string) string {
	t.Helper()
	// Asked for once: the commit may be there and its files may not.
	if out, err := exec.Command("git", "archive", "--format=tar", "-o", os.DevNull, revision).CombinedOutput(); err != nil {
		t.Skipf("the history does not reach back to %s, which this test builds: %v: %s; fetch all of it with 'git fetch --unshallow'", revision, err, bytes.TrimSpace(out))
	}
	binary, err := earlier.build(revision)
	if err != nil {
		t.Fatal(err)
	}
	return binary
}

func (r *releases) build(revision string) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if binary := r.built[revision]; binary != "" {
		return binary, nil
	}
	if r.dir == "" {
		dir, err := makeTemp("earlier")
		if err != nil {
			return "", err
		}
		r.dir, r.built = dir, make(map[string]string)
	}
	source := filepath.Join(r.dir, revision)
	if err := extract(revision, source); err != nil {
		return "", err
	}
	binary := filepath.Join(r.dir, revision+"-dfs")
	build := exec.Command("go", "build", "-o", binary, "./cmd/dfs")
	build.Dir = source
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build dfs of %s: %w\n%s", revision, err, out)
	}
	r.built[revision] = binary
	return binary, nil
}

// extract writes the files of a revision into a new directory.
func extract(revision, dir string) error {
	top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		return fmt.Errorf("find the repository: %w", err)
	}
	archive := dir + ".tar"
	git := exec.Command("git", "archive", "--format=tar", "-o", archive, revision)
	git.Dir = strings.TrimSpace(string(top)) // in a directory below, it would archive that one alone
	if out, err := git.CombinedOutput(); err != nil {
		return fmt.Errorf("extract %s: %w\n%s", revision, err, out)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if out, err := exec.Command("tar", "-xf", archive, "-C", dir).CombinedOutput(); err != nil {
		return fmt.Errorf("extract %s: %w\n%s", revision, err, out)
	}
	return os.Remove(archive)
}
