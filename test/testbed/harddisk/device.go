//go:build linux

package harddisk

import (
	"bytes"
	"context"
	"sync"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

const pageSize = 4096

var zeros [pageSize]byte

// device is the file under the loop device. It keeps the pages that are not all zeros in memory.
type device struct {
	fs.Inode
	model *model

	mu    sync.Mutex
	pages map[int64]*[pageSize]byte
}

// Getattr implements fs.NodeGetattrer.
func (d *device) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, Size
	return 0
}

// Open implements fs.NodeOpener.
func (d *device) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO | fuse.FOPEN_PARALLEL_DIRECT_WRITES, 0
}

// eachPage calls do for the parts of p that lie in one page each, under the lock.
func (d *device) eachPage(p []byte, offset int64, do func(page int64, within int, part []byte)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(p) > 0 {
		within := int(offset % pageSize)
		n := min(len(p), pageSize-within)
		do(offset/pageSize, within, p[:n])
		p, offset = p[n:], offset+int64(n)
	}
}

// Read implements fs.NodeReader.
func (d *device) Read(_ context.Context, _ fs.FileHandle, p []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	d.model.read(offset, int64(len(p)))
	d.eachPage(p, offset, func(page int64, within int, part []byte) {
		if stored := d.pages[page]; stored != nil {
			copy(part, stored[within:])
		} else {
			clear(part)
		}
	})
	return fuse.ReadResultData(p), 0
}

// Write implements fs.NodeWriter.
func (d *device) Write(_ context.Context, _ fs.FileHandle, p []byte, offset int64) (uint32, syscall.Errno) {
	d.eachPage(p, offset, func(page int64, within int, part []byte) {
		if bytes.Equal(part, zeros[:]) {
			delete(d.pages, page)
			return
		}
		if d.pages[page] == nil {
			d.pages[page] = new([pageSize]byte)
		}
		copy(d.pages[page][within:], part)
	})
	d.model.write(offset, int64(len(p)))
	return uint32(len(p)), 0
}

// Fsync implements fs.NodeFsyncer.
func (d *device) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	d.model.flush()
	return 0
}

// serveDevice mounts a directory with the one file "disk".
func serveDevice(dir string, m *model) error {
	root := new(fs.Inode)
	_, err := fs.Mount(dir, root, &fs.Options{
		DirectMount: true, DisableSplice: true, MaxWrite: 1 << 20, MaxBackground: 128, ExtraCapabilities: fuse.CAP_ASYNC_DIO,
		OnAdd: func(ctx context.Context) {
			file := &device{model: m, pages: make(map[int64]*[pageSize]byte)}
			root.AddChild("disk", root.NewPersistentInode(ctx, file, fs.StableAttr{}), false)
		},
	})
	return err
}
