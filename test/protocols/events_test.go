//go:build linux

package protocols

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// program is a script of testdata/programs, which says what it checks.
type program struct {
	name, dir, state string
	cmd              *exec.Cmd
	output           bytes.Buffer
	ended            chan struct{}
}

// command has namespaces of its own, so that one signal ends all its processes, as the end of a machine does.
func (p *program) command(t *testing.T, verb string) *exec.Cmd {
	script, err := filepath.Abs("testdata/programs/run.sh")
	check(t, err)
	cmd := exec.CommandContext(t.Context(), "bash", script, p.name, verb, p.dir, p.state)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC}
	return cmd
}

func (p *program) start(t *testing.T) {
	p.cmd = p.command(t, "work")
	p.output.Reset()
	p.cmd.Stdout = &p.output
	p.cmd.Stderr = &p.output
	check(t, p.cmd.Start())
	p.ended = make(chan struct{})
	go func() {
		defer close(p.ended)
		_ = p.cmd.Wait() // ProcessState has the result
	}()
}

func (p *program) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

func (p *program) steps(t *testing.T) int {
	steps, err := strconv.Atoi(strings.TrimSpace(string(readFile(t, p.state+"/done"))))
	check(t, err)
	return steps
}

func (p *program) fail(t *testing.T) {
	log, _ := os.ReadFile(p.state + "/log") // few have one
	t.Fatalf("%s: %v: %s%s", p.name, p.cmd.ProcessState, &p.output, log[max(0, len(log)-2000):])
}

// workplace has three servers on disks whose power can be cut, a mount as the manual advises it for services, and programs on that.
type workplace struct {
	*site
	t        *testing.T
	mount    *mount
	spool    string
	programs []*program
}

func newWorkplace(t *testing.T) *workplace {
	server := faults.Server{SystemDisk: faults.Disk{Kind: faults.Ext4, Size: 4 << 30}}
	w := &workplace{site: newSite(t, faults.Options{Servers: slices.Repeat([]faults.Server{server}, 3)}), t: t, spool: t.TempDir()}
	w.mount = w.openMount("--hard", "--spool-dir", w.spool)
	for _, name := range []string{"sqlite", "postgresql", "git", "make", "rsync", "ssh-agent", "watcher"} {
		p := &program{name: name, dir: w.mount.dir + "/" + name, state: t.TempDir()}
		if said, err := p.command(t, "prepare").CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", name, err, said)
		}
		w.programs = append(w.programs, p)
	}
	return w
}

func (w *workplace) startPrograms() {
	for _, p := range w.programs {
		p.start(w.t)
	}
}

// goOn returns when every program has made three further steps.
func (w *workplace) goOn() {
	for _, p := range w.programs {
		before := p.steps(w.t)
		w.WaitUntil(p.name+" goes on", func() bool { return p.hasEnded() || p.steps(w.t) >= before+3 })
		if p.hasEnded() {
			p.fail(w.t)
		}
	}
}

// killMountAndPrograms detaches the dead mount last. A program that still ran would write into the bare
// mount point, and count that as a step.
func (w *workplace) killMountAndPrograms() {
	w.mount.process.kill()
	for _, p := range w.programs {
		_ = p.cmd.Process.Kill() // an error of the mount may have ended it
		<-p.ended
	}
	check(w.t, syscall.Unmount(w.mount.dir, syscall.MNT_DETACH))
}

func (w *workplace) restart() {
	w.mount.start()
	w.startPrograms()
}

func (w *workplace) failover() {
	leader := w.Leader()
	w.Pause(leader) // it closes no connection, so calls wait for longer than after a crash
	w.LeaderAmong(w.Others(leader)...)
	w.goOn()
	w.Kill(leader)
	w.Start(leader)
}

func (w *workplace) crash() {
	w.killMountAndPrograms()
	w.restart()
}

func (w *workplace) reload() {
	said, err := w.Command("mount", "--replace", "--hard", "--allow-other", w.mount.dir).CombinedOutput()
	if err == nil || !strings.Contains(string(said), "would harm programs") {
		w.t.Fatalf("a replacement of the mount: %v: %s", err, said)
	}
}

func (w *workplace) powerCut() {
	w.PauseProcess(w.mount.cmd.Process.Pid)
	w.PowerCut()
	w.killMountAndPrograms()
	check(w.t, errors.Join(os.RemoveAll(w.spool), os.Mkdir(w.spool, 0o700))) // after a reboot nothing there proves that the mount has died
	w.StartAll()
	w.WaitReady()
	w.restart()
}

// TestProgramsAgainstEvents wants no program to notice a failover or a reload. After a crash of the mount or a
// power cut, each must start again as on a local disk, with all that it was told is durable.
func TestProgramsAgainstEvents(t *testing.T) {
	skipUnlessPrograms(t)
	need(t, "sqlite3", "psql", "git", "make", "rsync", "ssh-agent", "inotifywait")
	w := newWorkplace(t)
	random := faults.Random(t)
	w.startPrograms()
	w.goOn()
	for _, event := range []struct {
		name   string
		happen func()
	}{
		{"a failover", w.failover}, {"a reload", w.reload}, {"a crash of the mount", w.crash}, {"a power cut", w.powerCut},
	} {
		time.Sleep(time.Duration(random.IntN(500)) * time.Millisecond)
		t.Log(event.name)
		event.happen()
		w.goOn()
	}
	for _, p := range w.programs {
		check(t, os.WriteFile(p.state+"/stop", nil, 0o644))
	}
	for _, p := range w.programs {
		w.WaitUntil(p.name+" has ended", p.hasEnded)
		if !p.cmd.ProcessState.Success() {
			p.fail(t)
		}
	}
}
