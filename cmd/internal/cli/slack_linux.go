package cli

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is how much the kernel may prolong a thread's sleep, in order to merge wake-ups. It is raised because
// sysmon, the monitor thread of Go's runtime, sleeps for only 20 us at a time while anything runs. With the default
// slack of 50 us, a daemon that answers a thousand short calls a second spends a fifth of its time on waking sysmon.
// Nothing here needs such exact timers.
const timerSlack = 2 * time.Millisecond

// relaxTimers sets the timer slack of all threads, which needs no privileges. New threads inherit it. A failure is
// ignored, since it only costs processor time.
//
// In a build with cgo, AllThreadsSyscall fails with ENOTSUP. A daemon or mount then sets the slack of one thread and
// executes itself again, so that all threads inherit it. Therefore relaxTimers must come before any real work.
func relaxTimers() {
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
	if errno != syscall.ENOTSUP || !slices.ContainsFunc(os.Args, namesDaemon) {
		return
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if isRelaxed() {
		return // this is already the second execution
	}
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0, 0, 0); err != nil || !isRelaxed() {
		return // the kernel gives no slack to a real-time thread
	}
	if self, err := os.Executable(); err == nil {
		_ = syscall.Exec(self, os.Args, os.Environ()) // it returns only if it fails
	}
}

func isRelaxed() bool {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	return err == nil && time.Duration(slack) == timerSlack
}

// namesDaemon tells whether an argument is the name of a long-running subcommand. A file with such a name
// matches too, which only costs a short command a second start.
func namesDaemon(word string) bool {
	return slices.Contains([]string{"server", "namenode", "datanode", "gateway", "dev", "mount"}, filepath.Base(word))
}
