//go:build linux

package mount

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// moveMountBeneath is MOVE_MOUNT_BENEATH of move_mount(2), which came with Linux 6.5.
const moveMountBeneath = 0x200

// replacement puts a new mount in the place of an old mount, so that the mount point is never empty:
//
//  1. beginReplacement makes a staging directory, at which the caller then mounts the new mount.
//  2. clone makes a detached clone of the new mount.
//  3. complete attaches the clone beneath the old mount, has the old mount stop buffering, and detaches it.
//
// Programs that use the old mount stay there, and to them the new mount is like another machine. So complete refuses
// unless they have only plain open files; see users.go and successor.go. complete and close do nothing on a nil
// replacement.
type replacement struct {
	dir, staging string // the mount point, and where the new mount begins
	replaced     mounted
	old          *os.File // keeps the old mount's process alive until a service manager has heard of the new process
	tree         *os.File // the clone; nil before there is one
}

func beginReplacement(config *Config) (*replacement, error) {
	dir := config.Dir
	if os.Geteuid() != 0 {
		return nil, dfs.Errorf(dfs.Forbidden, "only root can replace a mount; stop its programs, run `dfs umount %s`, and mount again", dir)
	}
	m, _ := mountedAt(dir)
	if m.child() != "" {
		return nil, dfs.Errorf(dfs.Conflict, "the mount at %s cannot be replaced, because that would also unmount %s; unmount that first", dir, m.child())
	}
	old, err := unix.Open(dir, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, dfs.Errorf(dfs.Unavailable, "the mount at %s cannot be replaced: %w", dir, err)
	}
	r := &replacement{dir: dir, replaced: m, old: os.NewFile(uintptr(old), dir)}
	if r.staging, err = os.MkdirTemp(config.SpoolDir, "dfs-mount-"); err != nil {
		r.close()
		return nil, dfs.Errorf(dfs.Invalid, "the new mount cannot be prepared (%w); choose a directory with --spool-dir", err)
	}
	return r, nil
}

// clone clones the new mount, which must be at the staging directory by now. It returns the mount ID that the clone
// will have in its final place.
func (r *replacement) clone() (id string, _ error) {
	tree, err := unix.OpenTree(unix.AT_FDCWD, r.staging, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return "", r.rejection(err)
	}
	r.tree = os.NewFile(uintptr(tree), r.staging)
	info, err := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", tree))
	if err != nil {
		return "", r.rejection(err)
	}
	_, rest, _ := strings.Cut(string(info), "mnt_id:\t")
	id, _, _ = strings.Cut(rest, "\n")
	return id, nil
}

// complete swaps the mounts. The old mount first commits its writes, so that programs find them in the new mount.
func (r *replacement) complete(lockHolders func(root string) ([]string, error)) error {
	if r == nil {
		return nil
	}
	// Reading drainAttribute has the old mount commit all its writes; see unsaved.go.
	// A fenced mount can never do so, and is replaced anyway.
	_, err := unix.Getxattr(r.dir, drainAttribute, nil)
	if slices.Contains(drainErrors, err) && !isFenced(r.dir) {
		return dfs.Errorf(dfs.Unavailable, "some writes to %s are not stored (%w); the log of its mount says why. It was not replaced. A loss is reported once; repeat the command", r.dir, err)
	}
	if err := r.checkUsers(lockHolders); err != nil { // last, since programs come and go
		return err
	}
	if err := unix.MoveMount(int(r.tree.Fd()), "", unix.AT_FDCWD, r.dir, unix.MOVE_MOUNT_F_EMPTY_PATH|moveMountBeneath); err != nil {
		return r.rejection(err)
	}
	_, _ = unix.Getxattr(r.dir, replacedAttribute, nil) // it has no value, so this always fails
	return unmount(r.dir, unmountLazily)
}

// checkUsers fails if the replacement would harm a program. A dead or fenced mount serves no program, so it passes.
func (r *replacement) checkUsers(lockHolders func(root string) ([]string, error)) error {
	const mostNamed = 10
	if _, err := unix.Getxattr(r.dir, aliveAttribute, nil); errors.Is(err, unix.ENOTCONN) || isFenced(r.dir) {
		return nil
	}
	holders, err := lockHolders(path.Join("/", r.replaced.root()))
	if err != nil {
		return dfs.Errorf(dfs.Unavailable, "the mount at %s was not replaced, because its locks are not known: %w", r.dir, err)
	}
	uses := append(r.replaced.harmedProcesses(r.dir), holders...)
	if len(uses) == 0 {
		return nil
	}
	if len(uses) > mostNamed {
		uses = append(uses[:mostNamed], fmt.Sprintf("and %d more", len(uses)-mostNamed))
	}
	return dfs.Errorf(dfs.Conflict, "the mount at %s was not replaced, because that would harm programs: %s. It goes on working, also with newer servers. To change it, stop those programs and restart it",
		r.dir, strings.Join(uses, "; "))
}

// lockHolders describes the processes that hold locks through the old mount, whose directory in the cluster is root.
// The old mount has the same host and mount point as this one, and so its session has the same label.
func (s *session) lockHolders(ctx context.Context, root string) (holders []string, _ error) {
	locks, err := s.requests.Locks(ctx, root)
	for _, l := range locks {
		if l.Holder == nil {
			return nil, dfs.Errorf(dfs.Unavailable, "the leader does not say who has locked %q; upgrade the servers first", l.Path)
		}
		if l.Holder.PID != nil && l.Holder.Label == s.label {
			holders = append(holders, describeUse(*l.Holder.PID, fmt.Sprintf("has locked %q", l.Path)))
		}
	}
	slices.Sort(holders)
	return slices.Compact(holders), err
}

// isFenced tells whether the cluster refuses a mount for good, so that it can store nothing any more.
func isFenced(dir string) bool {
	_, err := unix.Getxattr(dir, aliveAttribute, nil)
	return errors.Is(err, unix.EIO)
}

func (r *replacement) rejection(cause error) error {
	return dfs.Errorf(dfs.Unavailable, "the mount at %s cannot be replaced (%w), which needs Linux 6.5; stop its programs, run `dfs umount %[1]s`, and mount again", r.dir, cause)
}

// close removes the staging directory, and lets go of both mounts. Unless complete has swapped them, that ends the new
// mount. close may be called more than once.
func (r *replacement) close() {
	if r == nil || r.old == nil {
		return
	}
	if r.staging != "" {
		_ = unmount(r.staging, unmountLazily) // nothing may be mounted there yet
		_ = os.Remove(r.staging)              // an empty directory does no harm
	}
	_ = r.tree.Close() // tree may be nil; neither file was opened for writing
	_ = r.old.Close()
	r.old = nil
}
