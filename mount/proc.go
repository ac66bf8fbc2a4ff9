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

	"golang.org/x/sys/unix"
)

// mounted is how the kernel tells one mount from another.
type mounted struct{ id, device string }

// mountedAt tells whether what shows at a resolved directory is the mount of a cluster.
func mountedAt(dir string) (m mounted, ok bool) { return mountOfType(dir, typeName) }

// mountOfType tells whether what shows at a resolved directory is a mount of FUSE with this subtype.
func mountOfType(dir, subtype string) (m mounted, ok bool) {
	table, _ := os.ReadFile("/proc/self/mountinfo") // without it nothing is known to be mounted
	escaped := strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`).Replace(dir)
	for line := range strings.Lines(string(table)) {
		if fields := strings.Split(line, " "); len(fields) > 4 && fields[4] == escaped {
			m, ok = mounted{id: fields[0], device: fields[2]}, strings.Contains(line, " - fuse."+subtype+" ")
		}
	}
	return m, ok
}

// child returns the directory of a mount that lies on this one, as the kernel lists it, or "".
func (m mounted) child() string {
	table, _ := os.ReadFile("/proc/self/mountinfo") // without it nothing is known to be mounted
	for line := range strings.Lines(string(table)) {
		if fields := strings.Split(line, " "); len(fields) > 4 && fields[1] == m.id {
			return fields[4]
		}
	}
	return ""
}

// root returns the directory of the cluster that the mount shows, as it was given.
func (m mounted) root() string {
	table, _ := os.ReadFile("/proc/self/mountinfo") // without it nothing is known to be mounted
	for line := range strings.Lines(string(table)) {
		if strings.HasPrefix(line, m.id+" ") {
			_, rest, _ := strings.Cut(line, " - fuse."+typeName+" "+typeName+":")
			root, _, _ := strings.Cut(rest, " ")
			return unescapeMountinfo.Replace(root)
		}
	}
	return ""
}

// alsoAt returns a directory other than dir at which the process of a directory in /proc sees the mount, or "".
func (m mounted) alsoAt(process, dir string) string {
	table, _ := os.ReadFile(process + "/mountinfo") // the process may have ended
	for line := range strings.Lines(string(table)) {
		if fields := strings.Split(line, " "); len(fields) > 4 && fields[2] == m.device {
			if point := unescapeMountinfo.Replace(fields[4]); point != dir {
				return point
			}
		}
	}
	return ""
}

var unescapeMountinfo = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`, `\043`, "#")

// maxDescriptors is how many of a process are looked at. A shell has few.
const maxDescriptors = 1024

// heldBy tells whether a thread is known to have a file of the mount open for writing. It reads
// only what the kernel knows without asking the mount. It goes by the device, because a bind mount, and the copy of
// the mount in another namespace, each have an ID of their own.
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

// openFlags parses a file of /proc/PID/fdinfo.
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
	const flagsField, signaled = 6, 0x400 // counted from the state on; PF_SIGNALED
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/stat", thread))
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= exitCodeField {
		return false
	}
	flags, _ := strconv.ParseUint(fields[flagsField], 10, 32)
	code, _ := strconv.ParseUint(fields[exitCodeField], 10, 32)
	// The other threads of a process that exits are signaled too, but their code names no signal.
	return flags&signaled != 0 && syscall.WaitStatus(code).Signaled()
}

// exitCodeField is the place of exit_code in /proc/PID/stat, counted from the state on.
const exitCodeField = 49

// programOf returns the name of the program that a thread runs, or "".
func programOf(thread uint32) string {
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", thread)) // without it the name is not known
	return strings.TrimSpace(string(name))
}

// inPageFault tells whether a thread is known to wait in the kernel without being in a system call.
func inPageFault(thread uint32) bool {
	call, _ := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", thread)) // without it nothing is known
	return bytes.HasPrefix(call, []byte("-1 "))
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
