package simulation

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"os"
	"path"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/test/testbed/scenario"
)

const (
	maxRequest     = 128 << 10 // bytes of a read or a write
	direntHeader   = 24        // bytes before the name; see fuse_dirent in linux/fuse.h
	direntLengthAt = 16
)

// kernel is a scenario.FileSystem that makes the requests of Linux, without its caches.
type kernel struct {
	calls  fuse.RawFileSystem
	killed <-chan struct{} // interrupts all requests
	owners atomic.Uint64   // of locks
}

func on(node uint64) fuse.InHeader { return fuse.InHeader{NodeId: node} }

// request makes one, unless the mount is dead.
func (k *kernel) request(call func() fuse.Status) error {
	select {
	case <-k.killed:
		return syscall.ENOTCONN
	default:
	}
	if status := call(); !status.Ok() {
		return syscall.Errno(status)
	}
	return nil
}

// walk holds the nodes that a system call has looked up.
type walk struct {
	*kernel
	held []uint64
}

// call runs a system call. After ESTALE the kernel resolves its paths once more.
func (k *kernel) call(do func(*walk) error) (err error) {
	for range 2 {
		w := &walk{kernel: k}
		err = do(w)
		w.forget()
		if !errors.Is(err, syscall.ESTALE) {
			break
		}
	}
	return err
}

func (w *walk) forget() {
	for _, node := range w.held {
		w.calls.Forget(node, 1)
	}
	w.held = nil
}

// enter makes a request that returns an entry.
func (w *walk) enter(call func(*fuse.EntryOut) fuse.Status) (uint64, error) {
	var entry fuse.EntryOut
	if err := w.request(func() fuse.Status { return call(&entry) }); err != nil {
		return 0, err
	}
	if entry.NodeId == 0 {
		return 0, syscall.ENOENT
	}
	w.held = append(w.held, entry.NodeId)
	return entry.NodeId, nil
}

func (w *walk) lookUp(dir uint64, name string) (uint64, error) {
	return w.enter(func(out *fuse.EntryOut) fuse.Status { return w.calls.Lookup(w.killed, new(on(dir)), name, out) })
}

func (w *walk) resolve(name string) (node uint64, err error) {
	node = fuse.FUSE_ROOT_ID
	for part := range strings.SplitSeq(name, "/") {
		if part != "" && err == nil {
			node, err = w.lookUp(node, part)
		}
	}
	return node, err
}

// location is a name in a directory. Its node is 0 if nothing has the name.
type location struct {
	dir, node uint64
	name      string
}

func (w *walk) locate(name string) (at location, err error) {
	at.name = path.Base(name)
	if at.dir, err = w.resolve(path.Dir(name)); err != nil {
		return at, err
	}
	if at.node, err = w.lookUp(at.dir, at.name); errors.Is(err, syscall.ENOENT) {
		return at, nil
	}
	return at, err
}

// existing is locate for a name that must be there.
func (w *walk) existing(name string) (location, error) {
	at, err := w.locate(name)
	if err == nil && at.node == 0 {
		err = syscall.ENOENT
	}
	return at, err
}

func (k *kernel) OpenFile(name string, flags int) (scenario.File, error) {
	f, err := k.open(name, flags)
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (k *kernel) open(name string, flags int) (*file, error) {
	f := &file{kernel: k, flags: uint32(flags), owner: k.owners.Add(1)}
	return f, k.call(func(w *walk) error {
		at, err := w.locate(name)
		var opened fuse.OpenOut
		switch {
		case err != nil:
		case at.node != 0:
			in := &fuse.OpenIn{InHeader: on(at.node), Flags: f.flags &^ syscall.O_CREAT}
			err = k.request(func() fuse.Status { return k.calls.Open(k.killed, in, &opened) })
		case flags&os.O_CREATE == 0:
			err = syscall.ENOENT
		default:
			at.node, err = w.enter(func(entry *fuse.EntryOut) fuse.Status {
				var out fuse.CreateOut
				status := k.calls.Create(k.killed, &fuse.CreateIn{InHeader: on(at.dir), Flags: f.flags, Mode: syscall.S_IFREG | 0o644}, at.name, &out)
				*entry, opened = out.EntryOut, out.OpenOut
				return status
			})
		}
		if err == nil {
			f.node, f.handle = at.node, opened.Fh
			f.held, w.held = w.held, nil
		}
		return err
	})
}

// inDir opens a directory for the time of one call.
func (k *kernel) inDir(name string, do func(node, handle uint64) error) error {
	return k.call(func(w *walk) error {
		node, err := w.resolve(name)
		if err != nil {
			return err
		}
		var opened fuse.OpenOut
		if err := k.request(func() fuse.Status { return k.calls.OpenDir(k.killed, &fuse.OpenIn{InHeader: on(node)}, &opened) }); err != nil {
			return err
		}
		defer k.calls.ReleaseDir(&fuse.ReleaseIn{InHeader: on(node), Fh: opened.Fh})
		return do(node, opened.Fh)
	})
}

func (k *kernel) ReadDir(name string) (names []string, err error) {
	err = k.inDir(name, func(node, handle uint64) error {
		names = nil
		for offset := uint64(0); ; {
			page := make([]byte, 4096)
			list := fuse.NewDirEntryList(page, offset)
			in := &fuse.ReadIn{InHeader: on(node), Fh: handle, Offset: offset, Size: uint32(len(page))}
			if err := k.request(func() fuse.Status { return k.calls.ReadDir(k.killed, in, list) }); err != nil || list.Offset == offset {
				return err
			}
			names = append(names, namesIn(page)...)
			offset = list.Offset
		}
	})
	return names, err
}

// namesIn parses the response to a READDIR, behind which the page has zeros.
func namesIn(page []byte) (names []string) {
	for len(page) > direntHeader {
		length := int(binary.NativeEndian.Uint32(page[direntLengthAt:]))
		if length == 0 {
			break
		}
		if name := string(page[direntHeader:][:length]); name != "." && name != ".." {
			names = append(names, name)
		}
		page = page[(direntHeader+length+7)&^7:]
	}
	return names
}

func (k *kernel) SyncDir(name string) error {
	return k.inDir(name, func(node, handle uint64) error {
		return k.request(func() fuse.Status { return k.calls.FsyncDir(k.killed, &fuse.FsyncIn{InHeader: on(node), Fh: handle}) })
	})
}

func (k *kernel) Mkdir(name string) error {
	return k.call(func(w *walk) error {
		at, err := w.locate(name)
		if err == nil {
			_, err = w.enter(func(out *fuse.EntryOut) fuse.Status {
				return k.calls.Mkdir(k.killed, &fuse.MkdirIn{InHeader: on(at.dir), Mode: 0o755}, at.name, out)
			})
		}
		return err
	})
}

func (k *kernel) Access(name string) error {
	return k.call(func(w *walk) error {
		_, err := w.resolve(name)
		return err
	})
}

func (k *kernel) Truncate(name string, size int64) error {
	return k.call(func(w *walk) error {
		node, err := w.resolve(name)
		if err != nil {
			return err
		}
		in := &fuse.SetAttrIn{InHeader: on(node), Valid: fuse.FATTR_SIZE, Size: uint64(size)}
		return k.request(func() fuse.Status { return k.calls.SetAttr(k.killed, in, new(fuse.AttrOut)) })
	})
}

func (k *kernel) Copy(from, to string) error {
	source, err := k.open(from, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := k.open(to, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	size, err := source.size()
	for copied := uint32(1); err == nil && copied > 0 && source.position < size; {
		in := &fuse.CopyFileRangeIn{
			InHeader: on(source.node), FhIn: source.handle, OffIn: uint64(source.position), Len: uint64(size - source.position),
			NodeIdOut: target.node, FhOut: target.handle, OffOut: uint64(target.position),
		}
		err = k.request(func() (status fuse.Status) {
			copied, status = k.calls.CopyFileRange(k.killed, in)
			return status
		})
		source.position += int64(copied)
		target.position += int64(copied)
	}
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EXDEV) {
		_, err = io.Copy(target, source)
	}
	return cmp.Or(err, target.Close())
}

// between resolves an existing name and a second one, for a request.
func (k *kernel) between(from, to string, do func(w *walk, source, target location) error) error {
	return k.call(func(w *walk) error {
		source, err := w.existing(from)
		if err != nil {
			return err
		}
		target, err := w.locate(to)
		if err != nil {
			return err
		}
		return do(w, source, target)
	})
}

func (k *kernel) Rename(from, to string) error {
	return k.between(from, to, func(_ *walk, source, target location) error {
		in := &fuse.RenameIn{InHeader: on(source.dir), Newdir: target.dir}
		return k.request(func() fuse.Status { return k.calls.Rename(k.killed, in, source.name, target.name) })
	})
}

func (k *kernel) Link(from, to string) error {
	return k.between(from, to, func(w *walk, source, target location) error {
		_, err := w.enter(func(out *fuse.EntryOut) fuse.Status {
			return k.calls.Link(k.killed, &fuse.LinkIn{InHeader: on(target.dir), Oldnodeid: source.node}, target.name, out)
		})
		return err
	})
}

func (k *kernel) Unlink(name string) error {
	return k.call(func(w *walk) error {
		at, err := w.existing(name)
		if err != nil {
			return err
		}
		return k.request(func() fuse.Status { return k.calls.Unlink(k.killed, new(on(at.dir)), at.name) })
	})
}

func (k *kernel) Free() (int64, error) {
	var out fuse.StatfsOut
	err := k.request(func() fuse.Status { return k.calls.StatFs(k.killed, new(on(fuse.FUSE_ROOT_ID)), &out) })
	return int64(out.Bavail) * int64(out.Bsize), err
}

// file is an open one. It holds the nodes of its path.
type file struct {
	walk
	node, handle, owner uint64
	flags               uint32
	position            int64
	locked              bool
}

func (f *file) size() (int64, error) {
	var out fuse.AttrOut
	in := &fuse.GetAttrIn{InHeader: on(f.node), Flags_: fuse.FUSE_GETATTR_FH, Fh_: f.handle}
	err := f.request(func() fuse.Status { return f.calls.GetAttr(f.killed, in, &out) })
	return int64(out.Size), err
}

func (f *file) Read(p []byte) (n int, _ error) {
	p = p[:min(len(p), maxRequest)]
	err := f.request(func() fuse.Status {
		in := &fuse.ReadIn{InHeader: on(f.node), Fh: f.handle, Offset: uint64(f.position), Size: uint32(len(p)), Flags: f.flags}
		result, status := f.calls.Read(f.killed, in, p)
		if !status.Ok() || result == nil {
			return status
		}
		defer result.Done()
		data, status := result.Bytes(p)
		n = copy(p, data)
		return status
	})
	f.position += int64(n)
	if err == nil && n == 0 {
		return 0, io.EOF
	}
	return n, err
}

func (f *file) Write(p []byte) (int, error) {
	if f.flags&syscall.O_APPEND != 0 {
		if _, err := f.Seek(0, io.SeekEnd); err != nil {
			return 0, err
		}
	}
	n, err := f.WriteAt(p, f.position)
	f.position += int64(n)
	return n, err
}

func (f *file) WriteAt(p []byte, offset int64) (done int, err error) {
	for done < len(p) && err == nil {
		part := p[done:min(len(p), done+maxRequest)]
		in := &fuse.WriteIn{InHeader: on(f.node), Fh: f.handle, Offset: uint64(offset) + uint64(done), Size: uint32(len(part)), Flags: f.flags}
		err = f.request(func() fuse.Status {
			written, status := f.calls.Write(f.killed, in, part)
			done += int(written)
			return status
		})
	}
	if err == nil && f.flags&syscall.O_DSYNC != 0 {
		err = f.Sync()
	}
	return done, err
}

func (f *file) Seek(offset int64, whence int) (_ int64, err error) {
	switch whence {
	case io.SeekStart:
		f.position = 0
	case io.SeekEnd:
		f.position, err = f.size()
	}
	f.position += offset
	return f.position, err
}

func (f *file) Sync() error {
	return f.request(func() fuse.Status { return f.calls.Fsync(f.killed, &fuse.FsyncIn{InHeader: on(f.node), Fh: f.handle}) })
}

func (f *file) Lock() error {
	f.locked = true
	in := &fuse.LkIn{InHeader: on(f.node), Fh: f.handle, Owner: f.owner, LkFlags: fuse.FUSE_LK_FLOCK, Lk: fuse.FileLock{Typ: syscall.F_WRLCK, End: math.MaxInt64}}
	return f.request(func() fuse.Status { return f.calls.SetLk(f.killed, in) })
}

func (f *file) Close() error {
	err := f.request(func() fuse.Status {
		return f.calls.Flush(f.killed, &fuse.FlushIn{InHeader: on(f.node), Fh: f.handle, LockOwner: math.MaxUint64})
	})
	release := &fuse.ReleaseIn{InHeader: on(f.node), Fh: f.handle, Flags: f.flags}
	if f.locked {
		release.ReleaseFlags, release.LockOwner = fuse.FUSE_RELEASE_FLOCK_UNLOCK, f.owner
	}
	_ = f.request(func() fuse.Status { // the kernel waits for no response
		f.calls.Release(f.killed, release)
		return fuse.OK
	})
	f.forget()
	return err
}
