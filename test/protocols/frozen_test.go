//go:build linux

package protocols

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestProgramLosesItsLocksWithItsMount holds each kind of lock on a mount that is then frozen for
// longer than its session, and on one that is killed. It waits for half a minute.
func TestProgramLosesItsLocksWithItsMount(t *testing.T) {
	skipUnlessPrograms(t)
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	frozen, killed, next := site.mount("--commit-interval", "1h"), site.mount(), site.mount()
	open := func(m *mount, name string) *os.File {
		f, err := os.OpenFile(m.dir+"/"+name, os.O_CREATE|os.O_RDWR, 0o644)
		check(t, err)
		t.Cleanup(func() { _ = f.Close() }) // fails on two of the mounts
		return f
	}
	flock := func(f *os.File, kind int16) error {
		return unix.Flock(int(f.Fd()), map[int16]int{unix.F_RDLCK: unix.LOCK_SH, unix.F_WRLCK: unix.LOCK_EX}[kind]|unix.LOCK_NB)
	}
	fcntl := func(command int) func(*os.File, int16) error {
		return func(f *os.File, kind int16) error { return unix.FcntlFlock(f.Fd(), command, &unix.Flock_t{Type: kind}) }
	}
	takers := make(map[string]func() error)
	for family, lock := range map[string]func(*os.File, int16) error{"flock": flock, "fcntl": fcntl(unix.F_SETLK), "ofd": fcntl(unix.F_OFD_SETLK)} {
		for _, kind := range []int16{unix.F_RDLCK, unix.F_WRLCK} {
			for i, m := range []*mount{frozen, killed} {
				name := fmt.Sprintf("%s-%d-%d", family, kind, i)
				check(t, lock(open(m, name), kind))
				f := open(next, name)
				takers[name] = func() error { return lock(f, unix.F_WRLCK) }
				if err := takers[name](); !errors.Is(err, syscall.EAGAIN) {
					t.Fatalf("%s is not locked: %v", name, err)
				}
			}
		}
	}
	late := open(frozen, "data")
	check(t, flock(late, unix.F_WRLCK))
	_, err := late.WriteString("late")
	check(t, errors.Join(err, killed.cmd.Process.Kill()))
	func() {
		site.PauseProcess(frozen.cmd.Process.Pid)
		defer site.ContinueProcess(frozen.cmd.Process.Pid)
		for name, take := range takers {
			site.WaitUntil(name+" is free", func() bool { return take() == nil })
		}
		check(t, flock(open(next, "data"), unix.F_WRLCK))
		check(t, os.WriteFile(next.dir+"/data", []byte("next"), 0o644))
	}()
	if err := late.Sync(); !errors.Is(err, syscall.EIO) {
		t.Errorf("fsync under a lost lock: %v", err)
	}
	next.shows("/data", "next")
}
