//go:build linux

package mount

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// mounted is how the kernel tells one mount from another.
type mounted struct{ id, device string }

// mountedAt tells whether what shows at a resolved directory is the mount of a cluster.
func mountedAt(dir string) (m mounted, ok bool) {
	table, _ := os.ReadFile("/proc/self/mountinfo") // without it nothing is known to be mounted
	escaped := strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`).Replace(dir)
	for line := range strings.Lines(string(table)) {
		if fields := strings.Split(line, " "); len(fields) > 4 && fields[4] == escaped {
			m, ok = mounted{id: fields[0], device: fields[2]}, strings.Contains(line, " - fuse."+typeName+" ")
		}
	}
	return m, ok
}

// maxDescriptors is how many of a process are looked at. A shell has few.
const maxDescriptors = 1024

// heldBy tells whether a thread is known to have a file of the mount open for writing. It reads
// only what the kernel knows without asking the mount.
func (m mounted) heldBy(thread uint32, inode uint64) bool {
	dir, err := os.Open(fmt.Sprintf("/proc/%d/fdinfo", thread))
	if err != nil {
		return false
	}
	defer dir.Close()                            // only read from
	names, _ := dir.Readdirnames(maxDescriptors) // the thread may have ended
	return slices.ContainsFunc(names, func(name string) bool {
		text, _ := os.ReadFile(dir.Name() + "/" + name) // it may have been closed
		_, rest, _ := strings.Cut(string(text), "\nflags:\t")
		octal, rest, _ := strings.Cut(rest, "\n")
		flags, _ := strconv.ParseUint(octal, 8, 32)
		return flags&syscall.O_ACCMODE != syscall.O_RDONLY && strings.HasPrefix(rest, fmt.Sprintf("mnt_id:\t%s\nino:\t%d\n", m.id, inode))
	})
}
