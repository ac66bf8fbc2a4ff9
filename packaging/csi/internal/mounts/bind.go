//go:build linux

package mounts

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Bind bind-mounts source at target, on top of what is there. It fails with ErrDead if source is no longer mounted at
// its path, so it never binds the bare directory, the local one underneath the mount.
//
// The bind mount gets its flags before it is attached, because a later remount would not propagate out of
// the container. Its propagation is private, because otherwise a mount over one target would appear on all targets.
func Bind(source Mount, target string, flags Flags) error {
	tree, err := unix.OpenTree(unix.AT_FDCWD, source.Path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_SYMLINK_NOFOLLOW)
	if err != nil {
		return bindError(source, target, err)
	}
	defer unix.Close(tree) // this also discards the clone, unless MoveMount has attached it
	var found unix.Statx_t
	if err := unix.Statx(tree, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, 0, &found); err != nil {
		return bindError(source, target, err)
	}
	if unix.Mkdev(found.Dev_major, found.Dev_minor) != source.Device { // the clone is not of that mount
		return bindError(source, target, ErrDead)
	}
	attributes := unix.MountAttr{Propagation: unix.MS_PRIVATE}
	if flags.ReadOnly {
		attributes.Attr_set |= unix.MOUNT_ATTR_RDONLY
	}
	if flags.NoExec {
		attributes.Attr_set |= unix.MOUNT_ATTR_NOEXEC
	}
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attributes); err != nil {
		return bindError(source, target, err)
	}
	if err := unix.MoveMount(tree, "", unix.AT_FDCWD, target, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return bindError(source, target, err)
	}
	return nil
}

func bindError(source Mount, target string, err error) error {
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EPERM) {
		err = fmt.Errorf("%w; that needs Linux 5.12 or later, and a privileged container", err)
	}
	return fmt.Errorf("%s cannot be bound at %s: %w", source.Path, target, err)
}

// Cover binds source over a target whose mount is dead. The lowest dead mount stays, so that the bare directory is
// never exposed. If an earlier Cover has put a second mount on top, that one is detached first, so that mounts do not
// pile up. Only the mounter may call Cover: if two processes each detached one mount, none would be left.
func (t Table) Cover(source Mount, target string, flags Flags) error {
	if len(t.layers(target)) > 1 {
		if err := detach(target); err != nil {
			return err
		}
	}
	return Bind(source, target, flags)
}

// Detach lazily unmounts all mounts of the cluster that are stacked at a path. Open files stay usable.
func Detach(path string) error {
	for {
		table, err := Read()
		if err != nil {
			return err
		}
		m, mounted := table.At(path)
		if !mounted {
			return nil
		}
		if !m.IsDFS() {
			return fmt.Errorf("another file system is mounted at %s, and is left alone", path)
		}
		if err := detach(path); err != nil {
			return err
		}
	}
}

func detach(path string) error {
	if err := unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
		return fmt.Errorf("%s cannot be unmounted: %w", path, err)
	}
	return nil
}
