//go:build linux

package mount

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

// uploader serves the new files of a key that may upload them but not edit them, and passes all other requests on.
// Such a file is written to a spool file on the local disk, and uploaded once: at its first fsync or its last close.
// Its node exists only in this mount (inodes.Table.AddQueued), and it has no handle in the registry.
type uploader struct {
	*fileSystem
	open    sync.Map     // of *upload, by node ID
	spooled atomic.Int64 // bytes in all spool files
}

// upload is one such file. The file's lock guards size, sent and err.
type upload struct {
	file      *file
	at        name
	opener    uint32 // the thread
	overwrite bool   // opened with O_TRUNC and without O_EXCL
	spool     *os.File

	size int64
	sent bool  // its one upload was tried, so it cannot change any more
	err  error // why it is not stored; every later use fails
}

var errUploaded = dfs.Errorf(dfs.Forbidden, "the file was stored at an earlier fsync or close, and this key may not change it")

// find returns nil for the node of an ordinary file.
func (u *uploader) find(node uint64) *upload {
	found, _ := u.open.Load(node)
	up, _ := found.(*upload)
	return up
}

// canUpload tells whether an open asks for neither appends nor synchronous writes, which are edits.
func canUpload(flags uint32) bool { return flags&(syscall.O_APPEND|syscall.O_DSYNC) == 0 }

// Create implements fuse.RawFileSystem.
func (u *uploader) Create(interrupted <-chan struct{}, in *fuse.CreateIn, text string, out *fuse.CreateOut) fuse.Status {
	status := u.fileSystem.Create(interrupted, in, text, out)
	if status != fuse.EACCES || !canUpload(in.Flags) {
		return status
	}
	at := name{Dir: u.nodes.Get(in.NodeId), Name: text}
	var p location
	status = u.serve(&in.InHeader, func(ctx context.Context) (err error) {
		if p, err = u.writableLocation(try{}, at); err != nil { // the refused Create has checked the path
			return err
		}
		const permanent = true
		return u.c.Preflight(ctx).Put(p.Path, client.Amount{Files: 1}, permanent)
	})
	if !status.Ok() {
		return status
	}
	// The key may upload. That may be because its grant to write has just come back, and it must then get an
	// ordinary file, which others see at once and which can be locked.
	if status = u.fileSystem.Create(interrupted, in, text, out); status != fuse.EACCES {
		return status
	}
	return u.status(u.begin(in, at, p, out))
}

// begin creates the spool file and the node of an upload under a name, whose location is p.
func (u *uploader) begin(in *fuse.CreateIn, at name, p location, out *fuse.CreateOut) error {
	attributes, err := u.firstAttributes(at, in.Owner, newNode{mode: syscall.S_IFREG | in.Mode, umask: in.Umask})
	if err != nil {
		return err
	}
	spool, err := os.CreateTemp(u.config.SpoolDir, "dfs-upload-")
	if err != nil {
		return err
	}
	if err := os.Remove(spool.Name()); err != nil { // it lives on through its descriptor
		return cmp.Or(err, spool.Close())
	}
	n := u.nodes.AddQueued(at, client.Entry{Name: p.Name, Path: p.Path, Type: client.TypeFile, MTime: time.Now(), Attributes: attributes})
	overwrite := in.Flags&(syscall.O_TRUNC|syscall.O_EXCL) == syscall.O_TRUNC
	u.open.Store(n.ID, &upload{file: u.nodes.FileOf(n), at: at, opener: in.Pid, overwrite: overwrite, spool: spool})
	u.fillEntry(n, 0, &out.EntryOut)
	out.OpenOut = fuse.OpenOut{OpenFlags: fuse.FOPEN_DIRECT_IO}
	return nil
}

// serveLocked answers a request by calling do with the file's lock, unless the upload has failed. do must not ask the
// cluster.
func (u *uploader) serveLocked(in *fuse.InHeader, up *upload, do func() error) fuse.Status {
	return u.serve(in, func(ctx context.Context) error {
		if err := up.file.Take(ctx); err != nil {
			return err
		}
		defer up.file.Give()
		if up.err != nil {
			return up.err
		}
		return do()
	})
}

// change writes data, which may be nil, to the spool file, and sets the size of that file. After a failure nothing is
// uploaded, because the key could not replace a file that is cut short.
func (u *uploader) change(up *upload, data []byte, offset, size int64) error {
	if up.sent {
		return errUploaded
	}
	growth := size - up.size
	if size > u.config.SpoolSize || u.spooled.Load()+growth > u.config.SpoolSize {
		return u.abandon(up, dfs.Errorf(dfs.NoSpace, "a key that may only add must keep whole files in the spool; raise --spool-size"))
	}
	u.spooled.Add(growth)
	up.size = size
	_, err := up.spool.WriteAt(data, offset)
	if err := cmp.Or(err, up.spool.Truncate(size)); err != nil {
		return u.abandon(up, err)
	}
	u.nodes.EditQueued(up.file.Node, size, map[string]string{dfs.AttrMTime: dfs.FormatTime(time.Now())})
	return nil
}

// abandon marks an upload as failed, reports the loss, and returns the error for the writer. If up.sent is set, it also
// saves the content locally.
func (u *uploader) abandon(up *upload, cause error) error {
	up.err = openfile.AboutContent(cause)
	var content *io.SectionReader
	if up.sent { // otherwise a write to the spool has failed, and the content is incomplete
		content = io.NewSectionReader(up.spool, 0, up.size)
	}
	u.files.LoseUpload(u.nodes.Info(up.file.Node).Path, content, cause)
	return up.err
}

// saveUnsent saves the files that are still open locally, when the mount has ended. They may be incomplete, so they
// are not uploaded.
func (u *uploader) saveUnsent() (err error) {
	for _, found := range u.open.Range {
		up := found.(*upload)
		_ = up.file.TakeAtLast(context.Background()) // it fails only with the context
		if !up.sent && up.err == nil {
			up.sent = true // so that abandon saves the content, and no later close uploads it
			cause := dfs.Errorf(dfs.Unavailable, "the mount has ended before %s was closed; its log says where that is saved", u.nodes.Info(up.file.Node).Path)
			err = errors.Join(err, u.abandon(up, cause))
		}
		up.file.Give()
	}
	return err
}

// Write implements fuse.RawFileSystem.
func (u *uploader) Write(interrupted <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	up := u.find(in.NodeId)
	if up == nil {
		return u.fileSystem.Write(interrupted, in, data)
	}
	offset := int64(in.Offset)
	return uint32(len(data)), u.serveLocked(&in.InHeader, up, func() error {
		return u.change(up, data, offset, max(up.size, offset+int64(len(data))))
	})
}

// Read implements fuse.RawFileSystem. It refuses to read an upload. That also rules out mappings, through which a
// program could change the file after it was sent.
func (u *uploader) Read(interrupted <-chan struct{}, in *fuse.ReadIn, buffer []byte) (fuse.ReadResult, fuse.Status) {
	if u.find(in.NodeId) != nil {
		return nil, fuse.EACCES
	}
	return u.fileSystem.Read(interrupted, in, buffer)
}

// SetAttr implements fuse.RawFileSystem.
func (u *uploader) SetAttr(interrupted <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	up := u.find(in.NodeId)
	if up == nil {
		return u.fileSystem.SetAttr(interrupted, in, out)
	}
	return u.serveLocked(&in.InHeader, up, func() error {
		if up.sent {
			return errUploaded
		}
		if size, resized := in.GetSize(); resized {
			if err := u.change(up, nil, 0, int64(size)); err != nil {
				return err
			}
		}
		n := up.file.Node
		u.nodes.EditQueued(n, up.size, u.changesOf(in, u.nodes.View(n)))
		out.Attr = u.attrOf(n)
		return nil
	})
}

// SetXAttr implements fuse.RawFileSystem. After ENOTSUP for an ACL, cp sets the mode.
func (u *uploader) SetXAttr(interrupted <-chan struct{}, in *fuse.SetXAttrIn, name string, data []byte) fuse.Status {
	if u.find(in.NodeId) != nil {
		return fuse.ENOTSUP
	}
	return u.fileSystem.SetXAttr(interrupted, in, name, data)
}

// Fallocate implements fuse.RawFileSystem.
func (u *uploader) Fallocate(interrupted <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if u.find(in.NodeId) != nil {
		return fuse.ENOTSUP
	}
	return u.fileSystem.Fallocate(interrupted, in)
}

// CopyFileRange implements fuse.RawFileSystem. After ENOTSUP the kernel copies the bytes itself.
func (u *uploader) CopyFileRange(interrupted <-chan struct{}, in *fuse.CopyFileRangeIn) (uint32, fuse.Status) {
	if u.find(in.NodeIdOut) != nil {
		return 0, fuse.ENOTSUP
	}
	return u.fileSystem.CopyFileRange(interrupted, in)
}

// Flush implements fuse.RawFileSystem. It sends an upload at its last close. Shells and their children close a file
// several times, so Flush looks in /proc for descriptors that are still open. It cannot do so for thread 0, which is in
// another PID namespace. For that thread, the first close of a file with content counts as the last.
func (u *uploader) Flush(interrupted <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	up := u.find(in.NodeId)
	if up == nil {
		return u.fileSystem.Flush(interrupted, in)
	}
	attr := u.attrOf(up.file.Node)
	stillOpen := u.mounted.heldBy(in.Pid, attr.Ino) || u.mounted.heldBy(up.opener, attr.Ino)
	mayBeOpen := in.Pid == 0 && attr.Size == 0
	if stillOpen || mayBeOpen { // a later close or Release sends the file
		return fuse.OK
	}
	return u.serveSend(&in.InHeader, up)
}

// Fsync implements fuse.RawFileSystem.
func (u *uploader) Fsync(interrupted <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	if up := u.find(in.NodeId); up != nil {
		return u.serveSend(&in.InHeader, up)
	}
	return u.fileSystem.Fsync(interrupted, in)
}

func (u *uploader) serveSend(in *fuse.InHeader, up *upload) fuse.Status {
	return u.serve(in, func(ctx context.Context) error {
		return up.file.Eventually(ctx, func() error { return u.send(up) })
	})
}

// send uploads a file, unless that was done. Its name then stands for what the cluster has. The caller holds the
// file's lock.
func (u *uploader) send(up *upload) error {
	defer u.nodes.DropQueued(up.file.Node)
	if up.sent || up.err != nil {
		return up.err
	}
	up.sent = true
	// Learn the directory's current path. After a rename above it, another directory may have its old path.
	if err := u.restat(waiting.Persist(u.ctx, &u.outages), up.at.Dir); err != nil {
		return u.abandon(up, err)
	}
	info := u.nodes.Info(up.file.Node)
	target := path.Join(u.nodes.Info(up.at.Dir).Path, info.Name)
	const parent = 1 // as the anchor: the directory must exist
	options := client.UploadOptions{Size: up.size, Anchor: parent, Overwrite: up.overwrite, Attributes: info.Attributes}
	err := u.cluster.Alone(u.ctx, func() error {
		_, err := u.c.Upload(waiting.Persist(u.ctx, &u.outages), target, io.NewSectionReader(up.spool, 0, up.size), options)
		return err
	})
	if err != nil {
		return u.abandon(up, err)
	}
	return nil
}

// Release implements fuse.RawFileSystem.
func (u *uploader) Release(interrupted <-chan struct{}, in *fuse.ReleaseIn) {
	up := u.find(in.NodeId)
	if up == nil {
		u.fileSystem.Release(interrupted, in)
		return
	}
	end := func() error {
		err := u.send(up)
		u.open.Delete(up.file.Node.ID)
		u.spooled.Add(-up.size)
		u.nodes.Forget(up.file.Node.ID, 1) // AddQueued has counted these two lookups for the uploader
		u.nodes.Forget(up.at.Dir.ID, 1)
		return cmp.Or(err, up.spool.Close())
	}
	// The kernel takes no result, and send records a failure itself.
	_ = u.await(&in.InHeader, func(ctx context.Context) error { return up.file.Eventually(ctx, end) })
}
