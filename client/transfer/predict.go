package transfer

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The predict methods serve dry runs: they return the error that the real run would meet, and change nothing.

func (t *local) predictRead(key string) error {
	if err := unix.Access(t.path(key), unix.R_OK); err != nil {
		return &fs.PathError{Op: "open", Path: t.path(key), Err: err}
	}
	return nil
}

func (t *local) predictChange(_ context.Context, it, old *item) error {
	key := cmp.Or(it, old).key
	// A device or a pipe that is named as the target is written into, which needs no access to its directory.
	if old != nil && key == top && old.isSpecial() {
		return nil
	}
	// The entry's directory may be one that the real run creates, where there is now nothing or, within the tree, a
	// file. So climb to the nearest directory that exists, and check that one. key climbs along, and stops at the top.
	dir := filepath.Dir(t.path(key))
	info, err := os.Lstat(dir)
	for dir != filepath.Dir(dir) {
		fileInTheWay := err == nil && key != top && !info.IsDir()
		if !isGone(err) && !fileInTheWay {
			break
		}
		key, dir = path.Dir(key), filepath.Dir(dir)
		info, err = os.Lstat(dir)
	}
	if err != nil {
		return err
	}
	err = unix.Access(dir, unix.W_OK|unix.X_OK)
	if err == nil {
		return nil
	}
	// With Preserve, the real run makes the user's own directories in the tree writable when it enters them.
	inTree := key != top
	ownedByUser := int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
	madeWritable := t.preserve && inTree && ownedByUser
	if madeWritable && errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return &fs.PathError{Op: "write to", Path: dir, Err: err}
}

func (t *local) predictStamp(_ context.Context, old *item) error {
	info, err := os.Lstat(t.path(old.key))
	if err != nil {
		return err
	}
	// Only root and the owner may change metadata.
	user, owner := os.Geteuid(), int(info.Sys().(*syscall.Stat_t).Uid)
	if user != 0 && user != owner {
		return &fs.PathError{Op: "chmod", Path: t.path(old.key), Err: syscall.EPERM}
	}
	return nil
}

func (t *local) denied(accessRequest, string) error { return nil }

// accessRequest asks the cluster whether the caller may make one kind of access to a path.
type accessRequest func(*client.Preflight, string) error

var (
	toStage     accessRequest = (*client.Preflight).Stage // rename from and onto the path
	toEdit      accessRequest = (*client.Preflight).Edit  // change its attributes in place
	toOverwrite accessRequest = func(p *client.Preflight, name string) error {
		const permanent = false
		return p.Put(name, client.Amount{}, permanent)
	}
)

func (t *remote) denied(ask accessRequest, key string) error {
	if err := ask(t.preflight, t.path(key)); dfs.CodeOf(err) == dfs.Forbidden {
		return err
	}
	return nil // after any other error the rights are unknown, and the real request will show them
}

func (t *remote) predictStamp(_ context.Context, old *item) error {
	return t.preflight.Edit(t.path(old.key))
}

func (t *remote) predictRead(string) error { return nil }

func (t *remote) predictChange(_ context.Context, it, old *item) error {
	name, err := t.realPath(cmp.Or(it, old).key)
	changesType := it != nil && old != nil && it.mode.IsDir() != old.mode.IsDir()
	if err == nil && changesType { // such a replacement is staged and renamed
		err = t.preflight.Stage(name)
	}
	switch {
	case err != nil:
		return err
	case it == nil: // old is to be deleted
		return t.preflight.Delete(name, client.DeleteOptions{Recursive: true, Permanent: t.permanent})
	case it.mode.IsDir():
		return t.preflight.Mkdir(name)
	}
	return t.preflight.Put(name, t.amountOf(it), t.permanent)
}

// resolveRoot returns the path of the top without symbolic links above it, because rights and quotas go by the real
// path. The scan resolves those links too, but only if the top exists.
func (t *remote) resolveRoot(ctx context.Context) (string, error) {
	root := t.path(top)
	parent, err := t.c.RealPath(ctx, path.Dir(root))
	if isMissing(err) || errors.Is(err, fs.ErrPermission) {
		return root, nil
	}
	return path.Join(parent, path.Base(root)), err
}
