//go:build linux

package mount

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// When a mount is replaced, processes keep using the old mount. A plain open file goes on working, since both mounts
// share it through the cluster. Any other use, such as a working directory, a mapping or a socket, is state in the
// kernel, which the new mount cannot share.

// users finds the processes that a replacement of a mount would harm. It needs root. A process that ends meanwhile,
// or that cannot be looked at, counts as not using the mount, so errors are ignored throughout.
type users struct {
	dir        string          // the mount point
	device     uint64          // of the mount
	namespaces map[string]bool // the mount namespaces that were looked at
}

// harmedProcesses describes each process that a replacement of the mount at dir would harm, like
// "bash (pid 7) has its working directory there".
func (m mounted) harmedProcesses(dir string) (all []string) {
	var major, minor uint32
	_, _ = fmt.Sscanf(m.device, "%d:%d", &major, &minor) // the kernel has written it
	u := users{dir: dir, device: unix.Mkdev(major, minor), namespaces: make(map[string]bool)}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.ParseUint(entry.Name(), 10, 32)
		if err != nil || int(pid) == os.Getpid() {
			continue
		}
		if use := u.useOf(int(pid), m); use != "" {
			all = append(all, describeUse(uint32(pid), use))
		}
	}
	return all
}

func describeUse(pid uint32, use string) string {
	return fmt.Sprintf("%q (pid %d) %s", programOf(pid), pid, use)
}

// useOf describes the first use of the mount by a process that a replacement would harm, or returns "".
func (u *users) useOf(pid int, m mounted) string {
	process := fmt.Sprint("/proc/", pid)
	if _, there := u.typeAt(process + "/cwd"); there {
		return "has its working directory there"
	}
	if _, there := u.typeAt(process + "/root"); there {
		return "has its root directory there"
	}
	if u.mapsShared(process) {
		return "has a shared mapping of a file"
	}
	descriptors, _ := os.ReadDir(process + "/fd")
	for _, descriptor := range descriptors {
		if use := u.useOfDescriptor(pid, descriptor.Name()); use != "" {
			return use
		}
	}
	namespace, _ := os.Readlink(process + "/ns/mnt")
	if u.namespaces[namespace] { // the same mounts as an earlier process
		return ""
	}
	u.namespaces[namespace] = true
	if elsewhere := m.alsoAt(process, u.dir); elsewhere != "" {
		return fmt.Sprintf("sees it at %s too, where the old mount would stay", elsewhere)
	}
	return ""
}

// typeAt tells whether a path leads into the mount, and if so returns its file type, or 0 if that is unknown. It uses
// only what the kernel has cached. It needs two calls, because for another user's mount the kernel tells only the
// device, and only if nothing else is asked for.
func (u *users) typeAt(path string) (kind uint16, there bool) {
	var status unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC|unix.AT_NO_AUTOMOUNT, 0, &status)
	if err != nil || unix.Mkdev(status.Dev_major, status.Dev_minor) != u.device {
		return 0, false
	}
	if unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC|unix.AT_NO_AUTOMOUNT, unix.STATX_TYPE, &status) != nil {
		return 0, true
	}
	return status.Mode & unix.S_IFMT, true
}

func (u *users) mapsShared(process string) bool {
	const permissionsField, deviceField = 1, 3
	device := fmt.Sprintf("%02x:%02x", unix.Major(u.device), unix.Minor(u.device))
	text, _ := os.ReadFile(process + "/maps")
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) > deviceField && fields[deviceField] == device && strings.HasSuffix(fields[permissionsField], "s") {
			return true
		}
	}
	return false
}

func (u *users) useOfDescriptor(pid int, number string) string {
	link := fmt.Sprintf("/proc/%d/fd/%s", pid, number)
	info := func() string {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%s", pid, number))
		return string(text)
	}
	target, _ := os.Readlink(link)
	if strings.HasPrefix(target, "socket:") {
		if isUnixSocket(link) && u.isBound(pid, number) {
			return "has bound a socket there"
		}
		return ""
	}
	if target == "anon_inode:inotify" || target == "anon_inode:[fanotify]" {
		const minorBits = 20 // the kernel's own encoding of a device
		if strings.Contains(info(), fmt.Sprintf(" sdev:%x ", unix.Major(u.device)<<minorBits|unix.Minor(u.device))) {
			return "watches files there"
		}
		return ""
	}
	kind, there := u.typeAt(link)
	switch {
	case !there:
		return ""
	case kind != unix.S_IFREG:
		return fmt.Sprintf("has %q open, which is no regular file", target)
	case strings.Contains(info(), "\nlock:"): // a lock in the kernel; session.lockHolders finds those in the cluster
		return fmt.Sprintf("has locked %q", target)
	case openFlags(info())&unix.O_TMPFILE == unix.O_TMPFILE: // link(2) does not cross mounts
		return "has a file of O_TMPFILE there"
	}
	return ""
}

func isUnixSocket(link string) bool {
	protocol := make([]byte, 32)
	_, err := unix.Getxattr(link, "system.sockprotoname", protocol)
	return err == nil && strings.HasPrefix(string(protocol), "UNIX")
}

// isBound tells whether a process's Unix socket is bound to a file in the mount. It asks a copy of the descriptor for
// that file, because the name that was given to bind(2) may be relative, or outdated.
func (u *users) isBound(pid int, number string) bool {
	const openSocketFile = unix.SIOCPROTOPRIVATE // SIOCUNIXFILE of linux/un.h
	descriptor, _ := strconv.Atoi(number)
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return false
	}
	defer unix.Close(process)
	socket, err := unix.PidfdGetfd(process, descriptor, 0)
	if err != nil {
		return false
	}
	defer unix.Close(socket)
	file, err := unix.IoctlRetInt(socket, openSocketFile)
	if err != nil { // it has no file
		return false
	}
	defer unix.Close(file)
	_, there := u.typeAt(fmt.Sprint("/proc/self/fd/", file))
	return there
}
