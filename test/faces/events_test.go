//go:build linux

package faces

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

	"github.com/dfs-go/dfs-go/internal/testbed/faults"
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

// machine has three servers on disks whose power can be cut, a mount as the manual advises it for services, and programs on that.
type machine struct {
	*site
	t        *testing.T
	mount    *mount
	spool    string
	programs []*program
}

func newMachine(t *testing.T) *machine {
	server := faults.Server{SystemDisk: faults.Disk{Kind: faults.Ext4, Size: 4 << 30}}
	m := &machine{site: newSite(t, faults.Options{Servers: slices.Repeat([]faults.Server{server}, 3)}), t: t, spool: t.TempDir()}
	m.mount = m.openMount("--hard", "--spool-dir", m.spool)
	for _, name := range []string{"sqlite", "postgresql", "git", "make", "rsync", "ssh-agent", "watcher"} {
		p := &program{name: name, dir: m.mount.dir + "/" + name, state: t.TempDir()}
		if said, err := p.command(t, "prepare").CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", name, err, said)
		}
		m.programs = append(m.programs, p)
	}
	return m
}

func (m *machine) startPrograms() {
	for _, p := range m.programs {
		p.start(m.t)
	}
}

// goOn returns when every program has made three further steps.
func (m *machine) goOn() {
	for _, p := range m.programs {
		before := p.steps(m.t)
		m.WaitUntil(p.name+" goes on", func() bool { return p.hasEnded() || p.steps(m.t) >= before+3 })
		if p.hasEnded() {
			p.fail(m.t)
		}
	}
}

// restart ends the programs of a mount that has died, mounts at once, and starts them again.
func (m *machine) restart() {
	for _, p := range m.programs {
		_ = p.cmd.Process.Kill() // an error of the mount may have ended it
		<-p.ended
	}
	m.mount.start()
	m.startPrograms()
}

func (m *machine) failover() {
	leader := m.Leader()
	m.Pause(leader) // it closes no connection, so calls wait for longer than after a crash
	m.LeaderAmong(m.Others(leader)...)
	m.goOn()
	m.Kill(leader)
	m.Start(leader)
}

func (m *machine) crash() {
	m.mount.kill()
	m.restart()
}

func (m *machine) reload() {
	said, err := m.Command("mount", "--replace", "--hard", "--allow-other", m.mount.dir).CombinedOutput()
	if err == nil || !strings.Contains(string(said), "would harm programs") {
		m.t.Fatalf("a replacement of the mount: %v: %s", err, said)
	}
}

func (m *machine) powerCut() {
	m.PauseProcess(m.mount.cmd.Process.Pid)
	m.PowerCut()
	m.mount.kill()
	check(m.t, errors.Join(os.RemoveAll(m.spool), os.Mkdir(m.spool, 0o700))) // after a reboot nothing there proves that the mount has died
	m.StartAll()
	m.WaitReady()
	m.restart()
}

// TestProgramsAgainstEvents wants no program to notice a failover or a reload. After a crash of the mount or a
// power cut, each must start again as on a local disk, with all that it was told is durable.
func TestProgramsAgainstEvents(t *testing.T) {
	skipUnlessPrograms(t)
	need(t, "sqlite3", "psql", "git", "make", "rsync", "ssh-agent", "inotifywait")
	m := newMachine(t)
	random := faults.Random(t)
	m.startPrograms()
	m.goOn()
	for _, event := range []struct {
		name   string
		happen func()
	}{
		{"a failover", m.failover}, {"a reload", m.reload}, {"a crash of the mount", m.crash}, {"a power cut", m.powerCut},
	} {
		time.Sleep(time.Duration(random.IntN(500)) * time.Millisecond)
		t.Log(event.name)
		event.happen()
		m.goOn()
	}
	for _, p := range m.programs {
		check(t, os.WriteFile(p.state+"/stop", nil, 0o644))
	}
	for _, p := range m.programs {
		m.WaitUntil(p.name+" has ended", p.hasEnded)
		if !p.cmd.ProcessState.Success() {
			p.fail(t)
		}
	}
}
