//go:build linux

package mount

import (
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
func (fs *fileSystem) StatFs(_ <-chan struct{}, _ *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	var usage client.Usage
	bytes, files := int64(unknownBytes), int64(unknownFiles)
	if root := fs.entry(fs.node(fuse.FUSE_ROOT_ID)).Path; snapshotOf(root) == "" { // which would have to be walked
		var err error
		if usage, err = fs.c.Usage(fs.ctx, root); err != nil {
			return fs.status(err)
		}
	}
	if nodes, err := admin.New(fs.c).Nodes(fs.ctx); err == nil { // it needs the grant metrics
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
	return fuse.OK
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
func (fs *fileSystem) mayWrite(name string) error {
	if snapshotOf(name) != "" {
		return syscall.EROFS
	}
	var known rights
	if fs.locked(func() { known = fs.rights }); known.allowWrite(name) {
		return nil
	}
	who, err := admin.New(fs.c).Whoami(fs.ctx, admin.Current)
	if known = (rights{grants: []dfs.Grant{{Right: dfs.RightAdmin, Path: dfs.Root}}}); who.Key != nil {
		known.root = who.Key.Root
		known.grants, err = dfs.ParseGrants(who.Key.Grants)
	}
	if err != nil {
		return err
	}
	if fs.locked(func() { fs.rights = known }); !known.allowWrite(name) {
		return syscall.EACCES
	}
	return nil
}
