//go:build linux

package protocols

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// lock opens a file, and tries to take an flock and a lock of its first byte. The file stays open until the test ends.
func (m *mount) lock(name string) (*os.File, error) {
	f, err := os.OpenFile(m.dir+name, os.O_RDWR|os.O_CREATE, 0o644)
	check(m.site.t, err)
	m.site.t.Cleanup(func() { _ = f.Close() }) // its mount may have been killed
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return f, err
	}
	return f, unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Len: 1})
}

func (s *site) lockCount() int {
	locks, err := s.Client().Locks(s.t.Context(), "/")
	check(s.t, err)
	return len(locks)
}

func TestAMountEndsItsDeadPredecessor(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	for _, mode := range []string{"--exclusive=false", "--exclusive"} {
		spool := t.TempDir()
		m := site.mount(mode, "--spool-dir", spool)
		before := site.lockCount()
		_, err := m.lock("/db")
		check(t, err)
		m.kill()
		m.start()
		if now := site.lockCount(); now != before {
			t.Errorf("with %s, there are %d locks after a restart, want %d", mode, now, before)
		}
		check(t, errors.Join(m.cmd.Process.Signal(syscall.SIGTERM), m.cmd.Wait()))
		if left, err := os.ReadDir(spool); err != nil || len(left) > 0 {
			t.Errorf("the spool has %v: %v", left, err)
		}
		m.args = []string{"mount", "--foreground", m.dir}
		m.start() // which the end of the test unmounts
	}
}

// TestAProgramFindsNoLockFromBeforeAReboot asks as SQLite does.
func TestAProgramFindsNoLockFromBeforeAReboot(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	spool := t.TempDir()
	m := site.mount("--spool-dir", spool)
	_, err := m.lock("/db")
	check(t, err)
	m.kill()
	check(t, errors.Join(os.RemoveAll(spool), os.Mkdir(spool, 0o700)))
	m.start()
	f, err := os.OpenFile(m.dir+"/db", os.O_RDWR, 0)
	check(t, err)
	defer f.Close() // nothing was written
	found := unix.Flock_t{Type: unix.F_WRLCK}
	check(t, errors.Join(unix.FcntlFlock(f.Fd(), unix.F_GETLK, &found), unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)))
	if found.Type != unix.F_UNLCK {
		t.Errorf("the program finds %+v", found)
	}
}

func TestAMountSparesLivingSessions(t *testing.T) {
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	spool, clone := t.TempDir(), t.TempDir()
	first := site.mount("--spool-dir", spool)
	held, err := first.lock("/db")
	check(t, errors.Join(err, exec.CommandContext(t.Context(), "cp", "-a", spool+"/.", clone).Run()))
	others := map[string]*mount{"the same machine": site.mount("--spool-dir", spool), "a clone": site.mount("--spool-dir", clone), "a container": site.mount("--spool-dir", t.TempDir())}
	for where, other := range others {
		if _, err := other.lock("/db"); err != unix.EAGAIN {
			t.Errorf("a lock through a mount of %s: %v", where, err)
		}
	}
	_, err = held.WriteString("kept")
	check(t, errors.Join(err, held.Sync()))
}
