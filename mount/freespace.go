//go:build linux

package mount

import (
	"context"
	"path"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

const (
	blockSize = 4096 // bytes in which statfs counts
	// What statfs says is free when nothing is known. Zero would keep programs from trying.
	unknownBytes, unknownFiles = 1 << 50, 1 << 32
)

// StatFs implements fuse.RawFileSystem. The free space is what the quotas and the DataNodes have room for in the
// directory that is asked about. The used space is that of the whole mount, or that of the directory if its quota is
// tighter than the root's.
func (fs *fileSystem) StatFs(_ <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	return fs.serve(in, func(ctx context.Context) error { return fs.statFs(ctx, fs.nodes.Get(in.NodeId), out) })
}

// freeSpaceAt returns the free and used space of a directory, or of a file's directory. For a directory that is
// gone, hidden or in a snapshot, it returns that of the root.
func (fs *fileSystem) freeSpaceAt(ctx context.Context, n *node) (client.Room, error) {
	root := fs.rootInfo().Path
	whole, err := fs.c.Room(ctx, root)
	if err != nil || n == nil {
		return whole, err
	}
	location := fs.nodes.LocationOf(n)
	dir := location.Path
	if info := fs.nodes.Info(n); !info.IsDir() {
		dir = path.Dir(dir)
	}
	if dir == root || !location.Attached || location.InSnapshot() {
		return whole, nil
	}
	freeSpace, err := fs.c.Room(ctx, dir)
	code := dfs.CodeOf(err)
	replaced := code == dfs.NotDirectory || code == dfs.IsSymlink
	if dfs.Hidden(err) || replaced {
		return whole, nil
	}
	if freeSpace.QuotaBytes >= whole.QuotaBytes { // no tighter quota than the root's
		freeSpace.UsedBytes = whole.UsedBytes
	}
	if freeSpace.QuotaFiles >= whole.QuotaFiles {
		freeSpace.Used.Files = whole.Used.Files
	}
	return freeSpace, err
}

func (fs *fileSystem) statFs(ctx context.Context, n *node, out *fuse.StatfsOut) error {
	if err := fs.cluster.Flush(ctx); err != nil {
		return err
	}
	freeSpace, err := fs.freeSpaceAt(ctx, n)
	if err != nil {
		return err
	}
	free := uint64(min(freeSpace.FreeBytes, unknownBytes)) / blockSize
	freeFiles := uint64(min(freeSpace.QuotaFiles, unknownFiles))
	*out = fuse.StatfsOut{
		Bsize: blockSize, Frsize: blockSize, NameLen: dfs.MaxNameLength,
		Blocks: free + uint64(freeSpace.UsedBytes+blockSize-1)/blockSize, Bfree: free, Bavail: free,
		Files: freeFiles + uint64(freeSpace.Used.Files), Ffree: freeFiles,
	}
	return nil
}

// mayWrite checks at the open that the file may be written. The cluster would refuse only at the close, whose error
// a shell ignores.
func (fs *fileSystem) mayWrite(ctx context.Context, n *node) error {
	info := fs.nodes.Info(n)
	if inodes.SnapshotOf(info.Path) != "" {
		return syscall.EROFS
	}
	if covered, _ := fs.cluster.Writable(info.Inode); covered { // a write delegation has proved the right
		return nil
	}
	if err := fs.cluster.Flush(ctx); err != nil {
		return err
	}
	return fs.c.Preflight(ctx).Edit(info.Path)
}
