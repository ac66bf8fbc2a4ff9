//go:build linux

package protocols

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

func TestEverySignalCommits(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	busy, other := site.mount("--commit-interval", "0s"), site.mount()
	f, err := os.Create(busy.dir + "/out")
	check(t, err)
	defer f.Close() // its mount has ended
	_, err = f.WriteString("first")
	check(t, errors.Join(err, busy.cmd.Process.Signal(syscall.SIGTERM)))
	other.eventuallyShows("/out", "first")
	_, err = f.WriteString(" second")
	check(t, errors.Join(err, busy.cmd.Process.Signal(syscall.SIGTERM), busy.cmd.Wait()))
	other.shows("/out", "first second")
	busy.start() // which the end of the test unmounts
}

func TestReplacingAMountLeavesNoGap(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	m := site.mount("--commit-interval", "0s")
	check(t, os.WriteFile(m.dir+"/marker", nil, 0o644))
	replace := func() {
		before := mountsAt(t, m.dir)
		m.process = &process{site: site, name: "mount", args: []string{"mount", "--foreground", "--replace", m.dir}, ready: func() bool {
			now := mountsAt(t, m.dir)
			return len(now) == 1 && !slices.Equal(now, before)
		}}
		m.start()
	}
	var looking sync.WaitGroup
	var stop atomic.Bool
	defer looking.Wait()
	defer stop.Store(true)
	looking.Go(func() {
		for !stop.Load() && !t.Failed() {
			if _, err := os.ReadFile(m.dir + "/marker"); err != nil {
				t.Error(err)
			}
		}
	})

	old := m.process
	f, err := os.Create(m.dir + "/log")
	check(t, err)
	_, err = f.WriteString("before")
	check(t, err)
	replace()
	m.shows("/log", "before")
	_, err = f.WriteString(" and after")
	check(t, err)
	m.shows("/log", "before and after") // so no write waits in the old mount, to overwrite a later one
	check(t, errors.Join(f.Close(), old.cmd.Wait()))
	m.shows("/log", "before and after")
	stop.Store(true)
	looking.Wait()

	m.process.kill()
	replace()
	m.shows("/log", "before and after")
	check(t, errors.Join(m.cmd.Process.Signal(syscall.SIGTERM), m.cmd.Wait()))
	if left := mountsAt(t, m.dir); len(left) > 0 {
		t.Errorf("after SIGTERM there is still %q", left)
	}
	replace() // where nothing is mounted, it only mounts
}

func TestAnIdleMountIsReplacedByOneOfAnotherRoot(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	whole := site.mount()
	for _, release := range []string{"/v1", "/v2"} {
		check(t, errors.Join(os.Mkdir(whole.dir+release, 0o755), os.WriteFile(whole.dir+release+"/index", []byte(release), 0o644)))
	}
	m := site.mount("--root", "/v1")
	m.shows("/index", "/v1")
	check(t, os.RemoveAll(whole.dir+"/v1"))
	old := m.process
	m.process = &process{site: site, name: "mount", args: []string{"mount", "--foreground", "--replace", "--root", "/v2", m.dir}, ready: func() bool { return true }}
	m.start()
	m.eventuallyShows("/index", "/v2")
	check(t, old.cmd.Wait())
}

// TestAStoppingMountTellsSystemdWhileItIsBusy listens as systemd does. The stop of dfs-mount@ waits for that status.
func TestAStoppingMountTellsSystemdWhileItIsBusy(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	socket := fmt.Sprint("@dfs-notify-", os.Getpid())
	systemd, err := net.ListenPacket("unixgram", socket)
	check(t, err)
	defer systemd.Close()
	hears := func(want string) {
		t.Helper()
		message := make([]byte, 100)
		check(t, systemd.SetReadDeadline(time.Now().Add(time.Minute)))
		if n, _, err := systemd.ReadFrom(message); string(message[:n]) != want {
			t.Fatalf("systemd hears %q, want %q: %v", message[:n], want, err)
		}
	}
	site.env = append(site.env, "NOTIFY_SOCKET="+socket)
	m := site.mount()
	hears("READY=1")
	check(t, os.WriteFile(m.dir+"/in", []byte("text"), 0o644))
	in, err := os.OpenFile(m.dir+"/in", os.O_RDONLY|syscall.O_DIRECT, 0)
	check(t, err)
	out, err := os.Create(m.dir + "/out")
	check(t, errors.Join(err, m.cmd.Process.Signal(syscall.SIGTERM)))
	hears("STATUS=busy")
	check(t, out.Close())
	hears("STATUS=") // a file that is merely open for reading keeps nobody waiting
	_, err = in.Read(make([]byte, 1))
	check(t, err)
	hears("STATUS=busy")
	check(t, errors.Join(in.Close(), m.cmd.Wait()))
	hears("STATUS=")
	m.start() // which the end of the test unmounts
}

func TestReplacingAMountSparesThoseBelowIt(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	m := site.mount()
	below := m.dir + "/scratch"
	check(t, errors.Join(os.Mkdir(below, 0o755), syscall.Mount("scratch", below, "tmpfs", 0, "")))
	replace := site.Command("mount", "--replace", m.dir)
	replace.Env = append(replace.Env, site.env...)
	if said, err := replace.CombinedOutput(); err == nil || !strings.Contains(string(said), "would also unmount "+below) {
		t.Errorf("replacing the mount: %v: %s", err, said)
	}
	check(t, syscall.Unmount(below, 0))
}

// holder starts a Python program that gets a directory as d, and returns when it has run some statements.
func holder(t *testing.T, dir, statements string) *exec.Cmd {
	program := exec.CommandContext(t.Context(), "python3", "-uc", "import ctypes, fcntl, mmap, os, signal, socket, sys\nd = sys.argv[1]\n"+statements+"\nprint('ready')\nsignal.pause()", dir)
	program.Stderr = os.Stderr
	output, err := program.StdoutPipe()
	check(t, errors.Join(err, program.Start()))
	if said, err := bufio.NewReader(output).ReadString('\n'); said != "ready\n" {
		t.Fatalf("%s: %q, %v", statements, said, err)
	}
	return program
}

func TestAReplacementThatWouldHarmChangesNothing(t *testing.T) {
	need(t, "python3")
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	m := site.mount()
	check(t, errors.Join(os.WriteFile(m.dir+"/f", []byte("text"), 0o644), os.Mkdir(m.dir+"/sub", 0o755), syscall.Mkfifo(m.dir+"/fifo", 0o644)))
	before := mountsAt(t, m.dir)
	refused := func(reason string, flags ...string) {
		t.Helper()
		said, err := site.Command(append([]string{"mount", "--replace", m.dir}, flags...)...).CombinedOutput()
		if err == nil || !strings.Contains(string(said), reason) {
			t.Errorf("a replacement: %v: %s; want %q", err, said, reason)
		}
		if now := mountsAt(t, m.dir); !slices.Equal(now, before) {
			t.Fatalf("%s: the mounts are %q, want %q", reason, now, before)
		}
	}
	for statements, reason := range map[string]string{
		`os.chdir(d + '/sub')`:                                                        "has its working directory there",
		`os.open(d + '/sub', os.O_RDONLY)`:                                            fmt.Sprintf("has %q open", m.dir+"/sub"),
		`os.open(d + '/fifo', os.O_RDWR)`:                                             fmt.Sprintf("has %q open", m.dir+"/fifo"),
		`fcntl.flock(os.open(d + '/f', os.O_RDONLY), fcntl.LOCK_SH)`:                  `has locked "/f"`,
		`fcntl.lockf(os.open(d + '/f', os.O_RDWR), fcntl.LOCK_EX, 1)`:                 `has locked "/f"`,
		`m = mmap.mmap(os.open(d + '/f', os.O_RDWR), 0)`:                              "has a shared mapping",
		`s = socket.socket(socket.AF_UNIX); s.bind(d + '/sub/s')`:                     "has bound a socket",
		`os.chdir(d); s = socket.socket(socket.AF_UNIX); s.bind('s'); os.chdir('/')`:  "has bound a socket",
		`os.open(d, os.O_TMPFILE | os.O_RDWR)`:                                        "has a file of O_TMPFILE",
		`c = ctypes.CDLL(None); c.inotify_add_watch(c.inotify_init(), d.encode(), 2)`: "watches files",
	} {
		program := holder(t, m.dir, statements)
		refused(fmt.Sprintf("(pid %d) %s", program.Process.Pid, reason))
		check(t, program.Process.Kill())
		_ = program.Wait() // it ends by that signal
	}
	program := holder(t, m.dir, `fcntl.flock(os.open(d + '/f', os.O_RDONLY), fcntl.LOCK_SH)`)
	refused(`has locked "/f"`, "--root", "/sub") // the lock is outside the new root
	check(t, program.Process.Kill())
	_ = program.Wait() // it ends by that signal

	bound := t.TempDir()
	check(t, syscall.Mount(m.dir+"/sub", bound, "", syscall.MS_BIND, ""))
	refused("sees it at " + bound)
	check(t, syscall.Unmount(bound, 0))
}

// mountsAt returns the lines of the kernel's table.
func mountsAt(t *testing.T, dir string) (lines []string) {
	for line := range strings.Lines(string(readFile(t, "/proc/self/mountinfo"))) {
		if strings.Contains(line, " "+dir+" ") {
			lines = append(lines, line)
		}
	}
	return lines
}

// The first write is still buffered when the successor comes. Its commit shows that the old mount has noticed that.
func TestAWriteThroughAnUnmountedMountOverwritesNoLaterOne(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	m := site.mount("--commit-interval", "0s")
	old := m.cmd
	f, err := os.Create(m.dir + "/f")
	check(t, err)
	_, err = f.WriteString("first")
	check(t, errors.Join(err, syscall.Unmount(m.dir, syscall.MNT_DETACH)))
	m.start()
	m.eventuallyShows("/f", "first")

	check(t, syscall.Fallocate(int(f.Fd()), 0, 0, 6))
	m.shows("/f", "first\x00")
	_, err = f.WriteAt([]byte("EARLY"), 0)
	check(t, errors.Join(err, os.WriteFile(m.dir+"/f", []byte("later"), 0o644), f.Close(), old.Wait()))
	m.shows("/f", "later")
}
