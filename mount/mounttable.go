//go:build linux

package mount

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
)

const ownProcess = "/proc/self"

// mountTable returns the mounts that a process sees; process is its directory in /proc. It returns nil if they cannot
// be read, as when the process has ended.
func mountTable(process string) []*mountinfo.Info {
	file, err := os.Open(process + "/mountinfo")
	if err != nil {
		return nil
	}
	defer file.Close() // only read from
	table, _ := mountinfo.GetMountsFromReader(file, nil)
	return table
}

// mounted identifies a mount by its mount ID and its device, "major:minor". Bind mounts share the device.
type mounted struct{ id, device string }

func mountedOf(row *mountinfo.Info) mounted {
	return mounted{id: strconv.Itoa(row.ID), device: fmt.Sprintf("%d:%d", row.Major, row.Minor)}
}

// mountedAt returns the topmost mount at a directory, and whether it is the mount of a cluster. dir must have passed
// through resolve.
func mountedAt(dir string) (m mounted, ok bool) { return mountOfType(dir, typeName) }

// mountOfType is mountedAt for a FUSE mount with any subtype.
func mountOfType(dir, subtype string) (m mounted, ok bool) {
	for _, row := range mountTable(ownProcess) {
		if row.Mountpoint == dir {
			m, ok = mountedOf(row), row.FSType == "fuse."+subtype // the last row is the mount on top
		}
	}
	return m, ok
}

// child returns the directory of a mount that lies on this one, or "".
func (m mounted) child() string {
	for _, row := range mountTable(ownProcess) {
		if strconv.Itoa(row.Parent) == m.id {
			return row.Mountpoint
		}
	}
	return ""
}

// coveredNames returns the base names of all mount points inside this mount, in the mount namespace of any process.
// A container's ConfigMap is an example.
func (m mounted) coveredNames() map[string]bool {
	names, namespaces := make(map[string]bool), make(map[string]bool)
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, process := range processes {
		namespace, err := os.Readlink(process + "/ns/mnt") // only root can read that of another user
		if err == nil && namespaces[namespace] {
			continue
		}
		table := mountTable(process)
		namespaces[namespace] = len(table) > 0
		devices := make(map[int]string)
		for _, row := range table {
			devices[row.ID] = mountedOf(row).device
		}
		for _, row := range table {
			if devices[row.Parent] == m.device {
				names[filepath.Base(row.Mountpoint)] = true
			}
		}
	}
	return names
}

// root returns the directory of the cluster that the mount shows, as it was given.
func (m mounted) root() string {
	for _, row := range mountTable(ownProcess) {
		if root, isOurs := strings.CutPrefix(row.Source, typeName+":"); isOurs && mountedOf(row).id == m.id {
			return root
		}
	}
	return ""
}

// alsoAt returns a directory other than dir at which a process sees the mount, or "". process is a directory in /proc.
func (m mounted) alsoAt(process, dir string) string {
	for _, row := range mountTable(process) {
		if mountedOf(row).device == m.device && row.Mountpoint != dir {
			return row.Mountpoint
		}
	}
	return ""
}
