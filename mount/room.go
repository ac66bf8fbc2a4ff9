//go:build linux

package mount

import (
	"context"
	"path"
	"slices"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	blockSize = 4096 // bytes in which statfs counts
	// What statfs says is free when nothing is known. Zero would keep programs from trying.
	unknownBytes, unknownFiles = 1 << 50, 1 << 32
)

// StatFs implements fuse.RawFileSystem. Used is what lies below the root, and free what both its
// quota and the DataNodes have room for.
func (fs *fileSystem) StatFs(interrupted <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	return fs.serve(interrupted, in, func(ctx context.Context) error { return fs.statFs(ctx, out) })
}

func (fs *fileSystem) statFs(ctx context.Context, out *fuse.StatfsOut) error {
	var usage client.Usage
	bytes, files := int64(unknownBytes), int64(unknownFiles)
	if root := fs.nodes.info(fs.nodes.root).Path; snapshotOf(root) == "" { // which would have to be walked
		var err error
		if usage, err = fs.c.Usage(ctx, root); err != nil {
			return err
		}
	}
	if nodes, err := admin.New(fs.c).Nodes(ctx); err == nil { // it needs the grant metrics
		bytes = admin.UsableRoom(nodes)
	}
	if usage.Quota.Bytes > 0 {
		bytes = min(bytes, usage.Quota.Bytes-usage.Bytes-usage.Trash.Bytes)
	}
	if usage.Quota.Raw > 0 {
		bytes = min(bytes, (usage.Quota.Raw-usage.Raw-usage.Trash.Raw)/dfs.DefaultReplication)
	}
	if usage.Quota.Files > 0 {
		files = usage.Quota.Files - usage.Files - usage.Trash.Files
	}
	free, freeFiles := uint64(max(0, bytes))/blockSize, uint64(max(0, files))
	*out = fuse.StatfsOut{
		Bsize: blockSize, Frsize: blockSize, NameLen: dfs.MaxNameLength,
		Blocks: free + uint64(usage.Bytes+blockSize-1)/blockSize, Bfree: free, Bavail: free,
		Files: freeFiles + uint64(usage.Files), Ffree: freeFiles,
	}
	return nil
}

// rights are those of a key. Its grants name paths of the cluster, while it sees root as "/".
type rights struct {
	root   string
	grants []dfs.Grant
}

func (r rights) allowWrite(name string) bool {
	full, err := dfs.ParsePath(path.Join(r.root, name))
	return err == nil && slices.ContainsFunc(r.grants, func(g dfs.Grant) bool { return g.Includes(dfs.Grant{Right: dfs.RightWrite, Path: full}) })
}

// mayWrite refuses at the open what the cluster would refuse at the close, where a shell does not
// look. It asks only when the grants that it knows do not suffice.
func (fs *fileSystem) mayWrite(ctx context.Context, name string) error {
	if snapshotOf(name) != "" {
		return syscall.EROFS
	}
	if known := fs.rights.Load(); known != nil && known.allowWrite(name) {
		return nil
	}
	who, err := admin.New(fs.c).Whoami(ctx, admin.Current)
	known := rights{grants: []dfs.Grant{{Right: dfs.RightAdmin, Path: dfs.Root}}}
	if who.Key != nil {
		known.root = who.Key.Root
		known.grants, err = dfs.ParseGrants(who.Key.Grants)
	}
	if err != nil {
		return err
	}
	if fs.rights.Store(&known); !known.allowWrite(name) {
		return syscall.EACCES
	}
	return nil
}
