//go:build linux

package mount

import (
	"errors"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Remount applies ReadOnly and NoExec to the mount at Dir, and ignores the other fields. It needs root.
// Before a mount becomes read-only, all that was written to it is stored.
func Remount(config Config) error {
	dir := resolve(config.Dir)
	m, ok := mountedAt(dir)
	if !ok {
		return dfs.Errorf(dfs.NotFound, "no cluster is mounted at %s; `findmnt -t fuse.dfs` lists the mounts", dir)
	}
	flags := unix.MS_REMOUNT | m.restrictions()
	if config.NoExec {
		flags |= unix.MS_NOEXEC
	}
	if config.ReadOnly {
		flags |= unix.MS_RDONLY
		// Reading drainAttribute has the mount commit all its writes; see unsaved.go.
		if _, err := unix.Getxattr(dir, drainAttribute, nil); slices.Contains(drainErrors, err) {
			return dfs.Errorf(dfs.Unavailable, "some writes to %s are not stored (%w); the log of the mount says why. It is still writable", dir, err)
		}
	}
	err := unix.Mount("", dir, "", flags, "")
	if errors.Is(err, syscall.EBUSY) {
		return dfs.Errorf(dfs.Conflict, "%s cannot become read-only while files are open for writing; close them", dir)
	}
	if err != nil {
		return dfs.Errorf(dfs.Forbidden, "%s cannot be remounted, which only root may do: %w", dir, err)
	}
	return nil
}

// restrictions returns MS_NOSUID and MS_NODEV, unless the mount is known to be without them.
func (m mounted) restrictions() uintptr {
	flags := uintptr(unix.MS_NOSUID | unix.MS_NODEV)
	for _, row := range mountTable(ownProcess) {
		if mountedOf(row).id != m.id {
			continue
		}
		if !strings.Contains(row.Options, "nosuid") {
			flags &^= unix.MS_NOSUID
		}
		if !strings.Contains(row.Options, "nodev") {
			flags &^= unix.MS_NODEV
		}
	}
	return flags
}
