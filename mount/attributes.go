//go:build linux

package mount

import (
	"errors"
	"hash/crc32"
	"maps"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Attributes that name the owner, in decimal.
const attrUID, attrGID = "uid", "gid"

// keptModes returns the mode bits that the mount stores and shows. Files get no set-ID bits,
// because a write would not clear them.
func keptModes(directory bool) uint32 {
	if directory {
		return 0o7777
	}
	return 0o1777
}

// snapshotOf returns the beginning of a path that names a snapshot or the directory of them, or "".
func snapshotOf(path string) string {
	const step = "/" + dfs.SnapshotDir + "/"
	dir, rest, ok := strings.Cut(path+"/", step)
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(rest, "/")
	return dir + step + name
}

// inodeOf is st_ino. What lies in a snapshot has the inode of its origin, and cp and diff would
// take the two for one file.
func inodeOf(entry client.Entry) uint64 {
	return entry.Inode ^ uint64(crc32.ChecksumIEEE([]byte(snapshotOf(entry.Path))))<<31
}

func number(entry client.Entry, name string, base int, otherwise uint32) uint32 {
	text, _ := entry.Attributes.Get(name)
	if n, err := strconv.ParseUint(text, base, 32); err == nil {
		return uint32(n)
	}
	return otherwise
}

// attrOf is what stat shows. The caller holds fs.mu.
func (fs *fileSystem) attrOf(n *node) fuse.Attr {
	entry := n.entry
	attr := fuse.Attr{
		Ino:     inodeOf(entry),
		Size:    uint64(entry.Size),
		Blocks:  uint64(entry.Size+511) / 512,
		Blksize: maxRequest,
		Mode:    typeOf(entry) | number(entry, dfs.AttrMode, 8, uint32(entry.Mode().Perm()))&keptModes(entry.IsDir()),
		Owner:   fuse.Owner{Uid: number(entry, attrUID, 10, fs.owner.Uid), Gid: number(entry, attrGID, 10, fs.owner.Gid)},
	}
	if entry.Type == client.TypeSymlink {
		attr.Size = uint64(len(entry.Target()))
	}
	if !n.deleted {
		attr.Nlink = 1 // of a directory, it tells find that subdirectories are not counted
	}
	attr.SetTimes(&entry.MTime, &entry.MTime, &entry.MTime)
	return attr
}

// firstAttributes are those of something new. What need not be said takes no memory of NameNodes.
func (fs *fileSystem) firstAttributes(owner fuse.Owner, mode, usual uint32) map[string]string {
	all := make(map[string]string)
	if mode &= keptModes(false); mode != usual { // mkdir(2) passes no set-ID bits either
		all[dfs.AttrMode] = strconv.FormatUint(uint64(mode), 8)
	}
	if owner != fs.owner {
		all[attrUID], all[attrGID] = strconv.FormatUint(uint64(owner.Uid), 10), strconv.FormatUint(uint64(owner.Gid), 10)
	}
	return all
}

// GetAttr implements fuse.RawFileSystem. Only a directory is asked for: the node of a file is one
// version, and whoever comes by its name has looked it up.
func (fs *fileSystem) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	n := fs.node(in.NodeId)
	if fs.entry(n).IsDir() {
		if err := fs.at(n, "", func(path string) error { return fs.restat(n, path) }); err != nil && err != syscall.ESTALE {
			return fs.status(err)
		}
	}
	fs.tell(n, out)
	return fuse.OK
}

func (fs *fileSystem) restat(dir *node, path string) error {
	asked := time.Now()
	entry, err := fs.c.Lstat(fs.ctx, path)
	if err != nil && !missing(err) {
		return err
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if entry.IsDir() && (dir.parent == nil || !dir.outdatedBy(entry)) {
		dir.refresh(entry, asked)
	} else {
		dir.detach()
	}
	return nil
}

func (fs *fileSystem) tell(n *node, out *fuse.AttrOut) {
	fs.locked(func() { out.Attr = fs.attrOf(n) })
	out.SetTimeout(fs.config.AttrTimeout)
}

// SetAttr implements fuse.RawFileSystem.
func (fs *fileSystem) SetAttr(_ <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	n := fs.node(in.NodeId)
	defer fs.tell(n, out)
	size, resized := in.GetSize()
	if id, open := in.GetFh(); resized && open {
		return fs.use(id, func(h *handle) error {
			h.wrote = true
			h.emptied = h.emptied && size == 0
			return fs.truncate(n, int64(size))
		})
	}
	n.using.Lock()
	defer n.using.Unlock()
	if !resized {
		return fs.status(fs.setAttributes(n, changesOf(in, fs.entry(n).IsDir())))
	}
	if err := fs.mayWrite(fs.entry(n).Path); err != nil {
		return fs.status(err)
	}
	return fs.status(fs.resize(n, int64(size)))
}

func changesOf(in *fuse.SetAttrIn, directory bool) map[string]string {
	set := make(map[string]string)
	if mode, ok := in.GetMode(); ok {
		set[dfs.AttrMode] = strconv.FormatUint(uint64(mode&keptModes(directory)), 8)
	}
	if uid, ok := in.GetUID(); ok {
		set[attrUID] = strconv.FormatUint(uint64(uid), 10)
	}
	if gid, ok := in.GetGID(); ok {
		set[attrGID] = strconv.FormatUint(uint64(gid), 10)
	}
	if mtime, ok := in.GetMTime(); ok {
		set[dfs.AttrMTime] = dfs.FormatTime(mtime)
	}
	return set
}

// setAttributes changes some at once, whatever else is not committed. The caller holds n.using.
func (fs *fileSystem) setAttributes(n *node, set map[string]string, remove ...string) error {
	checked, err := client.NewAttributes(set)
	if err != nil || len(set)+len(remove) == 0 {
		return err
	}
	if err := fs.store(n, client.AttributeChange{Set: checked, Remove: remove}); err != nil {
		return err
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	all := maps.Collect(n.entry.Attributes.All())
	for _, name := range remove {
		delete(all, name)
	}
	maps.Copy(all, set)
	if changed, err := client.NewAttributes(all); err == nil { // else the next lookup brings them
		n.entry.Attributes = changed
	}
	if mtime, err := time.Parse(time.RFC3339Nano, set[dfs.AttrMTime]); err == nil {
		n.entry.MTime = mtime
	}
	n.touch()
	return nil
}

func (fs *fileSystem) store(n *node, change client.AttributeChange) error {
	fs.moving.RLock()
	defer fs.moving.RUnlock()
	var deleted bool
	if fs.locked(func() { deleted = n.deleted }); deleted {
		return nil
	}
	entry := fs.entry(n)
	if snapshotOf(entry.Path) != "" {
		return syscall.EROFS
	}
	change.Inode = entry.Inode
	err := fs.c.SetAttributes(fs.ctx, entry.Path, change)
	if errors.Is(err, client.ErrTooLarge) {
		return syscall.ENOSPC // as setxattr(2) says it
	}
	return err
}
