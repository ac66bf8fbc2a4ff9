//go:build linux

package mount

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// maxDescriptors is how many descriptors of a process heldBy looks at. That is plenty for a shell.
const maxDescriptors = 1024

// heldBy tells whether a thread is known to have the file with an inode number in this mount open for writing. It
// reads only what the kernel knows without asking the mount. It recognizes the mount by its device and not by its
// mount ID, because bind mounts and copies in other namespaces have IDs of their own.
func (m mounted) heldBy(thread uint32, inode uint64) bool {
	dir, err := os.Open(fmt.Sprintf("/proc/%d/fdinfo", thread))
	if err != nil {
		return false
	}
	defer dir.Close()                            // only read from
	names, _ := dir.Readdirnames(maxDescriptors) // the thread may have ended
	return slices.ContainsFunc(names, func(name string) bool {
		text, _ := os.ReadFile(dir.Name() + "/" + name) // it may have been closed
		writable := openFlags(string(text))&syscall.O_ACCMODE != syscall.O_RDONLY
		if !writable || !strings.Contains(string(text), fmt.Sprintf("\nino:\t%d\n", inode)) {
			return false
		}
		var status unix.Statx_t
		err := unix.Statx(unix.AT_FDCWD, fmt.Sprintf("/proc/%d/fd/%s", thread, name), unix.AT_STATX_DONT_SYNC, 0, &status)
		return err == nil && fmt.Sprintf("%d:%d", status.Dev_major, status.Dev_minor) == m.device
	})
}

// sameProcess tells whether two threads are known to belong to one process.
func sameProcess(a, b uint32) bool {
	return unix.Access(fmt.Sprintf("/proc/%d/task/%d", a, b), unix.F_OK) == nil
}

// openFlags returns the flags of open(2) from the text of a file in /proc/PID/fdinfo.
func openFlags(fdinfo string) uint64 {
	_, rest, _ := strings.Cut(fdinfo, "\nflags:\t")
	octal, _, _ := strings.Cut(rest, "\n")
	flags, _ := strconv.ParseUint(octal, 8, 32)
	return flags
}

// harmlessSignals do not end a program that has no handler for them; see signal(7).
const harmlessSignals = 1<<(syscall.SIGCHLD-1) | 1<<(syscall.SIGCONT-1) | 1<<(syscall.SIGURG-1) | 1<<(syscall.SIGWINCH-1) |
	1<<(syscall.SIGSTOP-1) | 1<<(syscall.SIGTSTP-1) | 1<<(syscall.SIGTTIN-1) | 1<<(syscall.SIGTTOU-1)

// hasFatalSignal tells whether a thread has a signal pending that ends its process as soon as its system call returns.
func hasFatalSignal(thread uint32) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread)) // without it nothing is known to be pending
	mask := func(name string) uint64 {
		_, rest, _ := strings.Cut(string(status), "\n"+name+":\t")
		digits, _, _ := strings.Cut(rest, "\n")
		bits, _ := strconv.ParseUint(digits, 16, 64)
		return bits
	}
	pending := mask("SigPnd") | mask("ShdPnd")
	survived := mask("SigBlk") | mask("SigIgn") | mask("SigCgt") | harmlessSignals
	return pending&^survived != 0
}

// dying tells whether a thread was killed by a signal, and is closing its files.
func dying(thread uint32) bool {
	const flagsField, exitCodeField = 6, 49 // indexes among the fields after the program's name, which ends with ')'
	const signaled = 0x400                  // PF_SIGNALED
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/stat", thread))
	afterName := stat[bytes.LastIndexByte(stat, ')')+1:]
	fields := strings.Fields(string(afterName))
	if len(fields) <= exitCodeField {
		return false
	}
	flags, _ := strconv.ParseUint(fields[flagsField], 10, 32)
	code, _ := strconv.ParseUint(fields[exitCodeField], 10, 32)
	// The other threads of a process that exits are signaled too, but their code names no signal.
	return flags&signaled != 0 && syscall.WaitStatus(code).Signaled()
}

// programOf returns the name of the program that a thread runs, or "".
func programOf(thread uint32) string {
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", thread)) // without it the name is not known
	return strings.TrimSpace(string(name))
}

// mayBeInPageFault tells whether a thread may be waiting in a page fault on the file with an inode number; in doubt it
// returns true. It first looks at whether the thread is in a system call. Yama, as on Ubuntu, shows that only to the
// thread's ancestors, so the fallback is to look at whether the thread maps the file at all.
func mayBeInPageFault(thread uint32, inode uint64) bool {
	call, err := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", thread))
	if err == nil && !bytes.HasPrefix(call, []byte("running")) {
		return bytes.HasPrefix(call, []byte("-1 ")) // blocked, but not in a system call
	}
	result := make(chan bool, 1)
	go func() { // the page fault itself can block this read, hence the timeout
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", thread))
		result <- err != nil || bytes.Contains(text, fmt.Appendf(nil, " %d ", inode))
	}()
	select {
	case mayMap := <-result:
		return mayMap
	case <-time.After(slowRequest):
		return true
	}
}

// renameCalls are the numbers of rename(2), renameat(2) and renameat2(2), by architecture.
var renameCalls = map[string][]int{"amd64": {82, 264, 316}, "arm64": {38, 276}}

// mayBeRenaming is true unless a thread is known to wait in another system call.
func mayBeRenaming(thread uint32) bool {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", thread)) // without it nothing is known
	digits, _, _ := strings.Cut(string(text), " ")
	call, err := strconv.Atoi(digits)
	known := renameCalls[runtime.GOARCH]
	return err != nil || known == nil || slices.Contains(known, call)
}
