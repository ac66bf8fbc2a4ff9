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

// predictRead and the other predict methods serve dry runs: they return the error that the real run would meet, and
// change nothing.
func (t *local) predictRead(key string) error {
	if err := unix.Access(t.path(key), unix.R_OK); err != nil {
		return &fs.PathError{Op: "open", Path: t.path(key), Err: err}
	}
	return nil
}

func (t *local) predictChange(_ context.Context, it, old *item) error {
	key := cmp.Or(it, old).key
	if old != nil && key == top && old.isSpecial() { // a device or pipe that is named as the target is written to as it is
		return nil
	}
	// A directory that the real run makes is writable if the one above it is.
	dir := filepath.Dir(t.path(key))
	info, err := os.Lstat(dir)
	for (isGone(err) || err == nil && key != top && !info.IsDir()) && dir != filepath.Dir(dir) {
		key, dir = path.Dir(key), filepath.Dir(dir)
		info, err = os.Lstat(dir)
	}
	if err != nil {
		return err
	}
	err = unix.Access(dir, unix.W_OK|unix.X_OK)
	// With Preserve, the real run makes the user's own directories writable when it enters them.
	opened := key != top && t.preserve && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
	if err == nil || opened && errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return &fs.PathError{Op: "write to", Path: dir, Err: err}
}

func (t *local) predictStamp(_ context.Context, old *item) error {
	info, err := os.Lstat(t.path(old.key))
	// Only root and the owner may change metadata.
	if user := os.Geteuid(); err == nil && user != 0 && user != int(info.Sys().(*syscall.Stat_t).Uid) {
		err = &fs.PathError{Op: "chmod", Path: t.path(old.key), Err: syscall.EPERM}
	}
	return err
}

func (t *local) denied(accessRequest, string) error { return nil }

// accessRequest is what the cluster can be asked about the rights at a path.
type accessRequest func(*client.Preflight, string) error

var (
	toStage     accessRequest = (*client.Preflight).Stage // rename from and onto the path
	toEdit      accessRequest = (*client.Preflight).Edit  // change its attributes in place
	toOverwrite accessRequest = func(p *client.Preflight, name string) error { return p.Put(name, client.Amount{}, false) }
)

func (t *remote) denied(ask accessRequest, key string) error {
	if err := ask(t.preflight, t.path(key)); dfs.CodeOf(err) == dfs.Forbidden {
		return err
	}
	return nil // if that is unknown, the cluster decides on the request itself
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

// resolveRoot follows the links above the top of the tree, which the scan has not done if the top is
// missing. Rights and quotas go by where they lead.
func (t *remote) resolveRoot(ctx context.Context) (string, error) {
	root := t.path(top)
	parent, err := t.c.RealPath(ctx, path.Dir(root))
	if isMissing(err) || errors.Is(err, fs.ErrPermission) {
		return root, nil
	}
	return path.Join(parent, path.Base(root)), err
}
