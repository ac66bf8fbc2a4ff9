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

// replacement puts a new mount in the place of an old one. The new one begins at a staging directory. A clone of it
// is attached beneath the old one, which is then detached. So every path leads into one of the two.
// Programs that have the old one in use stay there, and to them the new one is like another machine.
// So it refuses unless they have only plain open files; see users.go. All methods but clone may be called on nil.
type replacement struct {
	dir, staging string // the mount point, and where the new mount begins
	replaced     mounted
	old          *os.File // keeps the old mount alive, so that a service manager hears of the new process first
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

// complete swaps the mounts. The old one first commits all, so that programs find in the new one what they have written.
func (r *replacement) complete(lockHolders func(root string) ([]string, error)) error {
	if r == nil {
		return nil
	}
	// Reading drainAttribute has the old mount commit all its writes; see unsaved.go.
	if _, err := unix.Getxattr(r.dir, drainAttribute, nil); slices.Contains(drainErrors, err) && !isFenced(r.dir) {
		return dfs.Errorf(dfs.Unavailable, "some writes to %s are not stored (%w); the log of its mount says why. It was not replaced. A loss is reported once; repeat the command", r.dir, err)
	}
	if err := r.checkUsers(lockHolders); err != nil { // last, since programs come and go
		return err
	}
	if err := unix.MoveMount(int(r.tree.Fd()), "", unix.AT_FDCWD, r.dir, unix.MOVE_MOUNT_F_EMPTY_PATH|moveMountBeneath); err != nil {
		return r.rejection(err)
	}
	return unmount(r.dir, true)
}

// checkUsers refuses if a program would be harmed. A mount that is dead or fenced is of no use to any.
func (r *replacement) checkUsers(lockHolders func(root string) ([]string, error)) error {
	const mostNamed = 10
	if _, err := unix.Getxattr(r.dir, aliveAttribute, nil); errors.Is(err, unix.ENOTCONN) || isFenced(r.dir) {
		return nil
	}
	holders, err := lockHolders(path.Join("/", r.replaced.root()))
	if err != nil {
		return dfs.Errorf(dfs.Unavailable, "the mount at %s was not replaced, because its locks are not known: %w", r.dir, err)
	}
	uses := append(r.replaced.harmed(r.dir), holders...)
	if len(uses) == 0 {
		return nil
	}
	if len(uses) > mostNamed {
		uses = append(uses[:mostNamed], fmt.Sprintf("and %d more", len(uses)-mostNamed))
	}
	return dfs.Errorf(dfs.Conflict, "the mount at %s was not replaced, because that would harm programs: %s. It goes on working, also with newer servers. To change it, stop those programs and restart it",
		r.dir, strings.Join(uses, "; "))
}

// lockHolders describes the processes that hold locks through the other mount at this one's directory,
// given the root of that mount.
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
