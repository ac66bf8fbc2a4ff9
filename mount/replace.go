//go:build linux

package mount

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// moveMountBeneath is MOVE_MOUNT_BENEATH of move_mount(2), which came with Linux 6.5.
const moveMountBeneath = 0x200

// replacement puts a new mount in the place of an old one. The new one begins at a staging directory. A clone of it
// is attached beneath the old one, which is then detached. So every path leads into one of the two.
// All methods but clone may be called on nil.
type replacement struct {
	dir, staging string
	old          *os.File // keeps the old mount alive, so that a service manager hears of the new process first
	tree         *os.File // the clone; nil before there is one
}

func beginReplacement(dir, temporary string) (*replacement, error) {
	if os.Geteuid() != 0 {
		return nil, dfs.Errorf(dfs.Forbidden, "only root can replace a mount; run `dfs umount --lazy %s`, and mount again", dir)
	}
	if m, _ := mountedAt(dir); m.child() != "" {
		return nil, dfs.Errorf(dfs.Conflict, "the mount at %s cannot be replaced, because that would also unmount %s; unmount that first", dir, m.child())
	}
	old, err := unix.Open(dir, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, dfs.Errorf(dfs.Unavailable, "the mount at %s cannot be replaced: %w", dir, err)
	}
	r := &replacement{dir: dir, old: os.NewFile(uintptr(old), dir)}
	if r.staging, err = os.MkdirTemp(temporary, "dfs-mount-"); err != nil {
		r.close()
		return nil, dfs.Errorf(dfs.Invalid, "the new mount cannot be prepared (%w); choose a directory with --spool-dir", err)
	}
	return r, nil
}

// clone follows the mount at the staging directory. It returns the ID that the mount will have in its final place.
func (r *replacement) clone() (id string, _ error) {
	tree, err := unix.OpenTree(unix.AT_FDCWD, r.staging, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return "", r.refusal(err)
	}
	r.tree = os.NewFile(uintptr(tree), r.staging)
	info, err := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", tree))
	if err != nil {
		return "", r.refusal(err)
	}
	_, rest, _ := strings.Cut(string(info), "mnt_id:\t")
	id, _, _ = strings.Cut(rest, "\n")
	return id, nil
}

// complete swaps the mounts. The old one first commits all, so that programs find in the new one what they have written.
func (r *replacement) complete() error {
	if r == nil {
		return nil
	}
	if _, err := unix.Getxattr(r.dir, drainAttribute, nil); slices.Contains(drainErrors, err) && !isFenced(r.dir) {
		return dfs.Errorf(dfs.Unavailable, "some writes to %s are not stored (%w); the log of its mount says why. It was not replaced. A loss is reported once; repeat the command", r.dir, err)
	}
	if err := unix.MoveMount(int(r.tree.Fd()), "", unix.AT_FDCWD, r.dir, unix.MOVE_MOUNT_F_EMPTY_PATH|moveMountBeneath); err != nil {
		return r.refusal(err)
	}
	return unmount(r.dir, true)
}

// isFenced tells whether an exclusive mount has lost its lease, so that it can store nothing any more.
func isFenced(dir string) bool {
	_, err := unix.Getxattr(dir, aliveAttribute, nil)
	return errors.Is(err, unix.EIO)
}

func (r *replacement) refusal(cause error) error {
	return dfs.Errorf(dfs.Unavailable, "the mount at %s cannot be replaced (%w), which needs Linux 6.5; run `dfs umount --lazy %[1]s`, and mount again", r.dir, cause)
}

// close may be repeated. A new mount that has not taken the place of the old one ends with it.
func (r *replacement) close() {
	if r == nil || r.old == nil {
		return
	}
	if r.staging != "" {
		_ = unmount(r.staging, true) // nothing may be mounted there yet
		_ = os.Remove(r.staging)     // an empty directory does no harm
	}
	_ = r.tree.Close() // it may be nil, and neither was opened for writing
	_ = r.old.Close()
	r.old = nil
}
