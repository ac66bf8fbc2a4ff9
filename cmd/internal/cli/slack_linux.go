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

// timerSlack is how late the kernel may end a short sleep of a thread, so that it
// need not wake up for each. The thread of Go's runtime that looks after the others
// (sysmon) sleeps for 20 us at a time while anything runs: with the usual slack of
// 50 us, a daemon that answers a thousand short calls a second spends a fifth of its
// time on waking it. Nothing here needs timers as exact as that.
const timerSlack = 2 * time.Millisecond

// relaxTimers has every thread set its own timer slack, which needs no privileges. New threads
// inherit it. If that fails, everything works as well, at a higher price.
//
// A build with cgo cannot reach all its threads. There a daemon or mount sets the slack of one
// thread and executes itself again, so relaxTimers must come before anything else.
func relaxTimers() {
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
	if errno != syscall.ENOTSUP || !slices.ContainsFunc(os.Args, namesDaemon) {
		return
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if isRelaxed() {
		return // this is the second run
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
