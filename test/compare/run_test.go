//go:build linux

package compare

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// sectionTimeout ends a section in which a command hangs.
const sectionTimeout = 10 * time.Minute

func needRootAndTools(t *testing.T) {
	t.Helper()
	if out, err := exec.Command("unshare", "--net", "--mount", "true").CombinedOutput(); err != nil {
		t.Skipf("needs root, for namespaces and mounts: %v: %s", err, out)
	}
	for _, tool := range []string{"ansible-playbook", "curl", "ip", "jq", "openssl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s: %v", tool, err)
		}
	}
}

// A program is a dfs binary, with the Ansible role and the units of its commit.
type program struct {
	binary string
	commit string // empty for the working tree
}

var versionNumber = regexp.MustCompile(`\d+\.\d+\.\d+(-[\w.]+)?`)

func (p program) version(t *testing.T) string {
	t.Helper()
	out, err := exec.Command(p.binary, "--version").Output()
	version := versionNumber.Find(out)
	if err != nil || version == nil {
		t.Fatalf("%s --version prints %q: %v", p.binary, out, err)
	}
	return string(version)
}

func (p program) copyPackaging(t *testing.T, dir string) {
	t.Helper()
	pack := `tar -c "${@:3}"`
	if p.commit != "" {
		pack = `git archive "$2" "${@:3}"`
	}
	cmd := exec.Command("bash", "-o", "pipefail", "-c", pack+` | tar -x -C "$1"`, "bash", dir, p.commit, "packaging/ansible", "packaging/systemd")
	cmd.Dir = "../.."
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("copy the role and the units of %s: %v: %s", p.binary, err, out)
	}
}

// A run is one shell, in which one program runs one section.
type run struct {
	section section
	side    string // old or new
	version string
	dir     string
	ended   chan struct{}
	err     error // of the shell, once it has ended
}

func (p program) start(t *testing.T, side string, s section) *run {
	t.Helper()
	r := &run{section: s, side: side, version: p.version(t), dir: filepath.Join(t.ArtifactDir(), side), ended: make(chan struct{})}
	if err := os.Mkdir(r.dir, 0o755); err != nil {
		t.Fatal(err)
	}
	p.copyPackaging(t, r.dir)
	var commands strings.Builder
	for _, l := range s.lines {
		fmt.Fprintf(&commands, "%d %s\n", l.number, l.command())
	}
	if err := os.WriteFile(filepath.Join(r.dir, "commands"), []byte(commands.String()), 0o644); err != nil {
		t.Fatal(err)
	}

	// The shell is the first process of its namespace, so its end takes servers and mounts with it.
	ctx, cancel := context.WithTimeout(t.Context(), sectionTimeout)
	shell := exec.CommandContext(ctx, "unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child", "bash", "testdata/shell.sh", r.dir, p.binary)
	shell.Env = []string{"PATH=" + os.Getenv("PATH")}
	shell.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	go func() {
		defer close(r.ended)
		defer cancel()
		if out, err := shell.CombinedOutput(); err != nil {
			r.err = fmt.Errorf("%w: %s", err, out)
		}
	}()
	t.Cleanup(func() { <-r.ended })
	return r
}

// results waits for the end of the run, and returns a result for each line of the section.
func (r *run) results(t *testing.T) (all []result) {
	t.Helper()
	<-r.ended
	for _, l := range r.section.lines {
		name := "results/" + strconv.Itoa(l.number)
		stdout, stderr := r.read(t, name+".stdout"), r.read(t, name+".stderr")
		exit, err := strconv.Atoi(strings.TrimSpace(r.read(t, name+".exit")))
		if err != nil {
			t.Fatalf("%s: the %s program did not get past this line: %s\n%v\n%s%s\n-artifacts keeps the servers' logs",
				l.place(), r.side, l.text, r.err, tail(stdout), tail(stderr))
		}
		all = append(all, result{exit: exit, stdout: stdout, stderr: stderr, version: r.version})
	}
	return all
}

// read returns a file of the run, or nothing if the run has not made it.
func (r *run) read(t *testing.T, name string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(r.dir, name))
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return string(content)
}

func tail(text string) string { return text[max(0, len(text)-1600):] }
