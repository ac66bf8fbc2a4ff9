//go:build linux

package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/packaging/csi/internal/mounts"
)

// applyGroup gives all files of a published volume to a pod's fsGroup. The kubelet cancels a request after two
// minutes, so the walk goes on in the background, and the retry waits for the same walk.
//
// All errors have transient codes, so that the kubelet knows that it has to unpublish the target. Unpublishing
// stops the walk. A walk that went on would keep the mount busy, and undo the walk for the next pod's group.
func (s *Service) applyGroup(ctx context.Context, target mounts.Mount, group int) error {
	results := s.walks.DoChan(fmt.Sprint(target.Device, " ", group), func() (any, error) {
		s.walking.Store(target.Path, nil)
		defer s.walking.Delete(target.Path)
		walk := groupWalk{group: group, wanted: func() bool {
			_, published := s.walking.Load(target.Path)
			return published
		}}
		err := walk.volume(target.Path)
		if walk.rejections > 0 {
			s.Log.Warn("some files cannot be given to the fsGroup", "root", target.Root, "files", walk.rejections, "last", walk.lastRejection)
		}
		return nil, err
	})
	select {
	case result := <-results:
		if result.Err != nil {
			return status.Errorf(codes.Unavailable, "%s cannot be given to the group %d: %v", target.Root, group, result.Err)
		}
		return nil
	case <-ctx.Done():
		return status.Errorf(codes.Aborted, "%s is still being given to the group %d", target.Root, group)
	}
}

// groupWalk sets the group and the modes of all files, as the kubelet would. It is safe while pods change the volume:
// it works through os.Root, so a symbolic link that a pod makes meanwhile cannot lead it out of the volume.
type groupWalk struct {
	group         int         // the fsGroup
	wanted        func() bool // asked before each entry; false stops the walk
	rejections    int         // changes that were refused; see tolerate
	lastRejection error
}

// volume walks the volume at path, unless its root already has the right group and mode. The root is changed last,
// so a correct root proves that a walk was completed.
func (w *groupWalk) volume(path string) error {
	root, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	defer root.Close() // it was only read
	info, err := root.Lstat(".")
	if err != nil || w.isRight(info) {
		return err
	}
	// Make the root's mode incorrect first. Otherwise, after an interrupted walk, a pod with the old group would
	// find a correct root and skip its own walk.
	if info.Mode()&fs.ModeSetgid != 0 {
		if err := w.tolerate(root.Chmod(".", info.Mode()&^fs.ModeSetgid)); err != nil {
			return err
		}
	}
	if err := w.entries(root); err != nil {
		return err
	}
	return w.tolerate(w.change(root, ".", info))
}

// entries changes everything below dir.
func (w *groupWalk) entries(dir *os.Root) error {
	list, err := dir.Open(".")
	if err != nil {
		return err
	}
	defer list.Close() // it was only read
	names, err := list.Readdirnames(0)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !w.wanted() {
			return errors.New("the pod that asked for it has gone")
		}
		if err := w.tolerate(w.entry(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// entry changes one entry of dir, and everything below it. A directory is changed before it is listed, so a file that
// appears too late for the listing inherits the group.
func (w *groupWalk) entry(dir *os.Root, name string) error {
	info, err := dir.Lstat(name)
	if err != nil {
		return err
	}
	if err := w.tolerate(w.change(dir, name, info)); err != nil || !info.IsDir() {
		return err
	}
	// The "/." makes the open fail at once if a pod has replaced the directory by a FIFO. Opening that would block.
	below, err := dir.OpenRoot(name + "/.")
	if err != nil {
		return err
	}
	defer below.Close() // it was only read
	return w.entries(below)
}

func (w *groupWalk) change(dir *os.Root, name string, info fs.FileInfo) error {
	if w.isRight(info) {
		return nil
	}
	if err := dir.Lchown(name, -1, w.group); err != nil {
		return err
	}
	if info.Mode().Type() == fs.ModeSymlink {
		return nil
	}
	return dir.Chmod(name, sharedMode(info.Mode())) // also brings back the set-ID bits that Lchown has cleared
}

func (w *groupWalk) isRight(info fs.FileInfo) bool {
	group := int(info.Sys().(*syscall.Stat_t).Gid)
	return group == w.group && info.Mode() == sharedMode(info.Mode())
}

// sharedMode adds read and write access for owner and group. A directory also gets search access, and the
// set-group-ID bit, by which new files inherit its group.
func sharedMode(mode fs.FileMode) fs.FileMode {
	if mode.IsDir() {
		return mode | 0o770 | fs.ModeSetgid
	}
	return mode | 0o660
}

// tolerate returns nil for the errors that do not stop the walk. It ignores a file that has disappeared, and counts
// a change that is refused, for example by a read-only grant or a retention.
func (w *groupWalk) tolerate(err error) error {
	var errno syscall.Errno
	errors.As(err, &errno) // errno stays 0 for nil and for other errors
	switch errno {
	case syscall.ENOENT, syscall.ESTALE, syscall.ENOTDIR:
		return nil
	case syscall.EPERM, syscall.EACCES, syscall.EROFS, syscall.EOPNOTSUPP, syscall.EDQUOT:
		w.rejections++
		w.lastRejection = err
		return nil
	}
	return err
}
