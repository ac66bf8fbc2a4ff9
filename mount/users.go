//go:build linux

package mount

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// What a process has of a mount stays with that mount when another takes its place. A plain open file goes on
// working, since both mounts share it through the cluster. All else is state of the kernel, and so of one mount.

// users finds the processes that a replacement of a mount would harm. It needs root. A process that ends meanwhile,
// or that cannot be looked at, has no use of the mount; so errors are passed over throughout.
type users struct {
	dir        string
	device     uint64
	namespaces map[string]bool              // of mounts, that were looked at
	sockets    map[string]map[string]string // by network namespace and inode, the paths that are bound
}

// harmed describes each such process, like "bash (pid 7) has its working directory there".
func (m mounted) harmed(dir string) (all []string) {
	var major, minor uint32
	_, _ = fmt.Sscanf(m.device, "%d:%d", &major, &minor) // the kernel has written it
	u := users{dir: dir, device: unix.Mkdev(major, minor), namespaces: make(map[string]bool), sockets: make(map[string]map[string]string)}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.ParseUint(entry.Name(), 10, 32)
		if err != nil || int(pid) == os.Getpid() {
			continue
		}
		if use := u.useOf("/proc/"+entry.Name(), m); use != "" {
			all = append(all, describeUse(uint32(pid), use))
		}
	}
	return all
}

func describeUse(pid uint32, use string) string {
	return fmt.Sprintf("%q (pid %d) %s", programOf(pid), pid, use)
}

// useOf returns the first use by the process of a directory in /proc, or "".
func (u *users) useOf(process string, m mounted) string {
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
		if use := u.useOfDescriptor(process, descriptor.Name()); use != "" {
			return use
		}
	}
	namespace, _ := os.Readlink(process + "/ns/mnt")
	if u.namespaces[namespace] {
		return ""
	}
	u.namespaces[namespace] = true
	if elsewhere := m.alsoAt(process, u.dir); elsewhere != "" {
		return fmt.Sprintf("sees it at %s too, where the old mount would stay", elsewhere)
	}
	return ""
}

// typeAt returns the type of what a path leads to, and whether that lies in the mount. It takes what the kernel has cached.
// Of another user's mount the kernel tells only the device, and only if nothing else is asked for.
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

func (u *users) useOfDescriptor(process, number string) string {
	link := process + "/fd/" + number
	target, _ := os.Readlink(link)
	if inode, isSocket := strings.CutPrefix(target, "socket:"); isSocket {
		if u.isBound(process, strings.Trim(inode, "[]")) {
			return "has bound a socket there"
		}
		return ""
	}
	if target == "anon_inode:inotify" || target == "anon_inode:[fanotify]" {
		const minorBits = 20 // the kernel's own encoding of a device
		info, _ := os.ReadFile(process + "/fdinfo/" + number)
		if strings.Contains(string(info), fmt.Sprintf(" sdev:%x ", unix.Major(u.device)<<minorBits|unix.Minor(u.device))) {
			return "watches files there"
		}
		return ""
	}
	kind, there := u.typeAt(link)
	if !there {
		return ""
	}
	if kind != unix.S_IFREG {
		return fmt.Sprintf("has %q open, which is no regular file", target)
	}
	if info, _ := os.ReadFile(process + "/fdinfo/" + number); strings.Contains(string(info), "\nlock:") { // one that the kernel keeps
		return fmt.Sprintf("has locked %q", target)
	}
	return ""
}

// isBound goes by the path that the process has given to bind(2). It looks at the directory, since ssh renames its sockets.
func (u *users) isBound(process, inode string) bool {
	namespace, _ := os.Readlink(process + "/ns/net")
	if u.sockets[namespace] == nil {
		u.sockets[namespace] = boundSockets(process)
	}
	path := u.sockets[namespace][inode]
	if path == "" {
		return false
	}
	start := "/cwd/"
	if filepath.IsAbs(path) {
		start = "/root"
	}
	dir, _ := filepath.Split(path)
	_, there := u.typeAt(process + start + dir)
	return there
}

func boundSockets(process string) map[string]string {
	const inodeField, pathField = 6, 7
	paths := make(map[string]string)
	table, _ := os.ReadFile(process + "/net/unix")
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		if len(fields) > pathField && !strings.HasPrefix(fields[pathField], "@") { // an abstract name is in no directory
			paths[fields[inodeField]] = strings.Join(fields[pathField:], " ")
		}
	}
	return paths
}
