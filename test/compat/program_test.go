package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	module       = "github.com/dfs-go/dfs-go"
	firstRelease = "a0d1aec"
)

// TestProgram compiles testdata/program, as a module of its own, against the first release
// and against this tree. It runs the second build.
func TestProgram(t *testing.T) {
	needBinary(t)
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	first := t.TempDir()
	archive := filepath.Join(t.TempDir(), "source.tar")
	output(t, exec.Command("git", "-C", root, "archive", "-o", archive, firstRelease))
	output(t, exec.Command("tar", "-xf", archive, "-C", first))
	buildProgram(t, first)
	program := buildProgram(t, root)

	c := start(t, t.TempDir())
	got := output(t, exec.CommandContext(t.Context(), program, c.nameNode))
	const want = `Nodes: dn1 up
Fsck: 0 files
Leader: nn1
Members: nn1 sees nn1 <nil>
Drain: true
Undrain: in_service
Snapshot: true
Transfer: refused
RemoveMember: refused
Join: refused
OpenLocal: true
Config: 2m0s
`
	if got != want {
		t.Errorf("the program prints\n%s\nwant\n%s", got, want)
	}
}

// buildProgram builds the program with the library in dir, and the dependencies that it pins.
func buildProgram(t *testing.T, dir string) string {
	read := func(name ...string) string {
		data, err := os.ReadFile(filepath.Join(name...))
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	work := t.TempDir()
	goMod := strings.Replace(read(dir, "go.mod"), "module "+module, "module example.com/program", 1)
	goMod += "\nrequire " + module + " v0.0.0\nreplace " + module + " => " + dir + "\n"
	for name, content := range map[string]string{"go.mod": goMod, "go.sum": read(dir, "go.sum"), "main.go": read("testdata/program/main.go")} {
		if err := os.WriteFile(filepath.Join(work, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-o", "program", ".")
	build.Dir = work
	output(t, build)
	return filepath.Join(work, "program")
}
