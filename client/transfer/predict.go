package transfer

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (t *local) predictRead(key string) error {
	if err := unix.Access(t.path(key), unix.R_OK); err != nil {
		return &fs.PathError{Op: "open", Path: t.path(key), Err: err}
	}
	return nil
}

func (t *local) predictChange(_ context.Context, it, old *item) error {
	key := cmp.Or(it, old).key
	if old != nil && key == top && old.isSpecial() {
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
	opened := key != top && t.preserve && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
	if err == nil || opened && errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return &fs.PathError{Op: "write to", Path: dir, Err: err}
}

func (t *local) predictStamp(_ context.Context, old *item) error {
	info, err := os.Lstat(t.path(old.key))
	if user := os.Geteuid(); err == nil && user != 0 && user != int(info.Sys().(*syscall.Stat_t).Uid) {
		err = &fs.PathError{Op: "chmod", Path: t.path(old.key), Err: syscall.EPERM}
	}
	return err
}

func (t *remote) predictStamp(ctx context.Context, old *item) error {
	return t.predictChange(ctx, nil, old)
}

func (t *remote) predictRead(string) error { return nil }

func (t *remote) predictChange(ctx context.Context, it, old *item) error {
	root, err := t.predictor.resolve(ctx, t.path(top))
	if err != nil {
		return err
	}
	return t.predictor.change(ctx, path.Join(root, cmp.Or(it, old).key), it, old)
}

// predictor foresees which changes a cluster would refuse for a snapshot, a grant or a quota.
type predictor struct {
	c           *client.Client
	grants      *grants
	permanent   bool
	replication int64

	mu    sync.Mutex
	root  string                   // "" until it is resolved
	usage map[string]*client.Usage // by directory, with the changes so far
}

func newPredictor(c *client.Client, g *grants, o Options) *predictor {
	replication := *cmp.Or(o.Upload.Replication, new(dfs.DefaultReplication))
	return &predictor{c: c, grants: g, permanent: o.Permanent, replication: int64(replication), usage: make(map[string]*client.Usage)}
}

// resolve follows the links above the top of the tree, which the scan has not done if the top is
// missing. Grants and quotas go by where they lead.
func (p *predictor) resolve(ctx context.Context, root string) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.root == "" {
		parent, err := p.c.RealPath(ctx, path.Dir(root))
		if isHidden(err) {
			parent = path.Dir(root)
		} else if err != nil {
			return "", err
		}
		p.root = path.Join(parent, path.Base(root))
	}
	return p.root, nil
}

// isHidden tells whether a path is missing, or above what the key may see.
func isHidden(err error) bool { return isMissing(err) || errors.Is(err, fs.ErrPermission) }

func (p *predictor) change(ctx context.Context, name string, it, old *item) error {
	if strings.Contains(name, "/"+dfs.SnapshotDir+"/") {
		return dfs.Errorf(dfs.Invalid, "%s is in a snapshot, which cannot be changed", name)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	right := dfs.RightWrite
	if old == nil {
		right = dfs.RightAdd
	}
	if err := p.grants.check(ctx, right, name); err != nil {
		return err
	}
	if it == nil {
		return nil
	}
	if it.mode.IsDir() {
		p.usage[name] = new(client.Usage) // it is new, so it has no quota
		return nil
	}
	growth := client.Amount{Bytes: it.size, Files: 1}
	if old != nil && p.permanent && !old.mode.IsDir() {
		growth = client.Amount{Bytes: it.size - old.size}
	}
	growth.Raw = growth.Bytes * cmp.Or(int64(it.replication), p.replication)
	return p.charge(ctx, name, growth)
}

// charge adds to the usage of all directories above a file, unless that exceeds a quota.
func (p *predictor) charge(ctx context.Context, name string, growth client.Amount) error {
	exceeds := func(quota, used, growth int64) bool { return quota > 0 && growth > 0 && used+growth > quota }
	var above []*client.Usage
	for dir := name; dir != "/"; {
		dir = path.Dir(dir)
		if p.usage[dir] == nil {
			usage, err := p.c.Usage(ctx, dir)
			if err != nil && !isHidden(err) {
				return err
			}
			p.usage[dir] = &usage
		}
		u := p.usage[dir]
		if exceeds(u.Quota.Bytes, u.Bytes+u.Trash.Bytes, growth.Bytes) || exceeds(u.Quota.Raw, u.Raw+u.Trash.Raw, growth.Raw) || exceeds(u.Quota.Files, u.Files+u.Trash.Files, growth.Files) {
			return dfs.Errorf(dfs.OverQuota, "%s would exceed the quota of %s; see 'dfs quota show'", name, dir)
		}
		above = append(above, u)
	}
	for _, u := range above {
		u.Bytes, u.Raw, u.Files = u.Bytes+growth.Bytes, u.Raw+growth.Raw, u.Files+growth.Files
	}
	return nil
}
