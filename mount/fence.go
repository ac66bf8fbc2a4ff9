//go:build linux

package mount

import (
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// A mount is fenced for good when it is exclusive and its lease has ended, or when the namespace was restored
// or recovered. In both cases what it and the kernel have cached may not be what the cluster has.

// awaitFence empties the kernel's cache of open files when the mount is fenced, so that reading them fails too.
func (fs *fileSystem) awaitFence() {
	select {
	case <-fs.ctx.Done():
		return
	case <-fs.fenced:
	}
	cause := "the namespace was restored or recovered, and may lack changes that programs on this mount have seen"
	if fs.config.Exclusive {
		cause = "the exclusive mount has lost its lease, and another may have taken over, or the namespace was restored"
	}
	fs.log.Error(cause + ": all calls fail, and uncommitted writes are only saved locally; unmount, and mount again")
	fs.dropAttributes(inodes.RootID)
	for _, n := range fs.nodes.OpenNodes() {
		fs.invalidate(fs.nodes.FileOf(n), allPages)
	}
}

// handler returns what answers the kernel: the fence, around the uploader, around the file system.
func (fs *fileSystem) handler() fuse.RawFileSystem { return &fence{fs.uploads, fs.fenced} }

// fence fails those requests of a fenced mount that the mount would answer from memory or by reading. Other changes
// need no check here, since the cluster refuses them. Closing and unmounting go on working.
type fence struct {
	fuse.RawFileSystem
	fenced <-chan struct{}
}

// Lookup implements fuse.RawFileSystem.
func (f *fence) Lookup(interrupted <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	if isClosed(f.fenced) {
		return fuse.EIO
	}
	return f.RawFileSystem.Lookup(interrupted, in, name, out)
}

// GetAttr implements fuse.RawFileSystem.
func (f *fence) GetAttr(interrupted <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	if isClosed(f.fenced) {
		return fuse.EIO
	}
	return f.RawFileSystem.GetAttr(interrupted, in, out)
}

// GetXAttr implements fuse.RawFileSystem. It lets a supervisor tell a fenced mount from one that waits for the cluster.
func (f *fence) GetXAttr(interrupted <-chan struct{}, in *fuse.InHeader, name string, dest []byte) (uint32, fuse.Status) {
	if name == aliveAttribute && isClosed(f.fenced) {
		return 0, fuse.EIO
	}
	return f.RawFileSystem.GetXAttr(interrupted, in, name, dest)
}

// SetAttr implements fuse.RawFileSystem.
func (f *fence) SetAttr(interrupted <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	if isClosed(f.fenced) {
		return fuse.EIO
	}
	return f.RawFileSystem.SetAttr(interrupted, in, out)
}

// Create implements fuse.RawFileSystem.
func (f *fence) Create(interrupted <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	if isClosed(f.fenced) {
		return fuse.EIO
	}
	return f.RawFileSystem.Create(interrupted, in, name, out)
}

// Open implements fuse.RawFileSystem.
func (f *fence) Open(interrupted <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if isClosed(f.fenced) {
		return fuse.EIO
	}
	return f.RawFileSystem.Open(interrupted, in, out)
}

// Read implements fuse.RawFileSystem.
func (f *fence) Read(interrupted <-chan struct{}, in *fuse.ReadIn, buffer []byte) (fuse.ReadResult, fuse.Status) {
	if isClosed(f.fenced) {
		return nil, fuse.EIO
	}
	return f.RawFileSystem.Read(interrupted, in, buffer)
}

// Write implements fuse.RawFileSystem. Mapped pages pass, so that they are saved locally: the program has already
// changed them in memory, and cannot be told of a failure.
func (f *fence) Write(interrupted <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if isClosed(f.fenced) && in.WriteFlags&fuse.WRITE_CACHE == 0 {
		return 0, fuse.EIO
	}
	return f.RawFileSystem.Write(interrupted, in, data)
}

// CopyFileRange implements fuse.RawFileSystem.
func (f *fence) CopyFileRange(interrupted <-chan struct{}, in *fuse.CopyFileRangeIn) (uint32, fuse.Status) {
	if isClosed(f.fenced) {
		return 0, fuse.EIO
	}
	return f.RawFileSystem.CopyFileRange(interrupted, in)
}

// Fallocate implements fuse.RawFileSystem.
func (f *fence) Fallocate(interrupted <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if isClosed(f.fenced) {
		return fuse.EIO
	}
	return f.RawFileSystem.Fallocate(interrupted, in)
}

// Fsync implements fuse.RawFileSystem.
func (f *fence) Fsync(interrupted <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	if isClosed(f.fenced) {
		return fuse.EIO
	}
	return f.RawFileSystem.Fsync(interrupted, in)
}

// ReadDir implements fuse.RawFileSystem.
func (f *fence) ReadDir(interrupted <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	if isClosed(f.fenced) {
		return fuse.EIO
	}
	return f.RawFileSystem.ReadDir(interrupted, in, out)
}

// ReadDirPlus implements fuse.RawFileSystem.
func (f *fence) ReadDirPlus(interrupted <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	if isClosed(f.fenced) {
		return fuse.EIO
	}
	return f.RawFileSystem.ReadDirPlus(interrupted, in, out)
}

// FsyncDir implements fuse.RawFileSystem.
func (f *fence) FsyncDir(interrupted <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	if isClosed(f.fenced) {
		return fuse.EIO
	}
	return f.RawFileSystem.FsyncDir(interrupted, in)
}

// StatFs implements fuse.RawFileSystem.
func (f *fence) StatFs(interrupted <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	if isClosed(f.fenced) {
		return fuse.EIO
	}
	return f.RawFileSystem.StatFs(interrupted, in, out)
}
