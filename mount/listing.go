//go:build linux

package mount

import (
	"iter"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
)

// listing is a directory that a program has opened. It holds one page of the cluster at a time.
type listing struct {
	dir *node

	mu      sync.Mutex // held during calls; guards what follows
	next    func() (client.Entry, error, bool)
	stop    func() // nil until it has begun
	began   time.Time
	first   uint64         // the offset of kept
	kept    []client.Entry // since the last request, which the kernel may take only in part
	failure error          // that the next request is told
}

func (l *listing) end() {
	if l.stop != nil {
		l.stop()
	}
	l.next, l.stop, l.first, l.kept = nil, nil, 0, nil
}

// OpenDir implements fuse.RawFileSystem.
func (fs *fileSystem) OpenDir(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	fs.takeRetry(in.Pid).drop()
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.lastID++
	fs.listings[fs.lastID], out.Fh = &listing{dir: fs.nodes[in.NodeId]}, fs.lastID
	return fuse.OK
}

// ReleaseDir implements fuse.RawFileSystem.
func (fs *fileSystem) ReleaseDir(in *fuse.ReleaseIn) {
	var l *listing
	fs.locked(func() {
		l = fs.listings[in.Fh]
		delete(fs.listings, in.Fh)
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end()
}

// ReadDir implements fuse.RawFileSystem.
func (fs *fileSystem) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return fs.list(in, func(_ *listing, _ client.Entry, name fuse.DirEntry) bool { return out.AddDirEntry(name) })
}

// ReadDirPlus implements fuse.RawFileSystem. It spares the kernel a lookup of each name, as long
// as the listing is young and this mount has not changed the directory since it began.
func (fs *fileSystem) ReadDirPlus(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return fs.list(in, func(l *listing, entry client.Entry, name fuse.DirEntry) bool {
		place := out.AddDirLookupEntry(name)
		fresh := place != nil && name.Name != "." && name.Name != ".." && time.Since(l.began) < fs.config.AttrTimeout
		if fs.locked(func() { fresh = fresh && l.dir.changed.Before(l.began) }); fresh {
			fs.learn(l.dir, entry.Name, entry, l.began, place)
		}
		return place != nil
	})
}

// list gives entries to add until it has no more room.
func (fs *fileSystem) list(in *fuse.ReadIn, add func(*listing, client.Entry, fuse.DirEntry) bool) fuse.Status {
	var l *listing
	fs.locked(func() { l = fs.listings[in.Fh] })
	l.mu.Lock()
	defer l.mu.Unlock()
	return fs.status(fs.at(l.dir, "", func(path string) error {
		if err := l.failure; err != nil {
			l.failure = nil
			return err
		}
		if l.stop == nil || in.Offset == 0 || in.Offset < l.first {
			fs.begin(l, path)
		}
		for offset := in.Offset; ; offset++ {
			entry, ok, err := l.at(offset, in.Offset)
			if err != nil && offset > in.Offset { // the kernel must hear of the nodes so far
				l.failure = err
				return nil
			}
			if !ok || !add(l, entry, fuse.DirEntry{Name: entry.Name, Mode: typeOf(entry), Ino: inodeOf(entry), Off: offset + 1}) {
				return err
			}
		}
	}))
}

func (fs *fileSystem) begin(l *listing, path string) {
	l.end()
	l.began = time.Now()
	l.next, l.stop = iter.Pull2(fs.c.List(fs.ctx, path))
	above := l.dir
	fs.locked(func() {
		if above.parent != nil {
			above = above.parent
		}
	})
	l.kept = []client.Entry{fs.entry(l.dir), fs.entry(above)}
	l.kept[0].Name, l.kept[1].Name = ".", ".."
}

// at returns the entry at an offset, if there is one, and forgets those before from.
func (l *listing) at(offset, from uint64) (client.Entry, bool, error) {
	for {
		passed := min(from-l.first, uint64(len(l.kept)))
		if l.first, l.kept = l.first+passed, l.kept[passed:]; offset-l.first < uint64(len(l.kept)) {
			return l.kept[offset-l.first], true, nil
		}
		entry, err, ok := l.next()
		if err != nil {
			l.end()
		}
		if err != nil || !ok {
			return entry, false, err
		}
		l.kept = append(l.kept, entry)
	}
}

func typeOf(entry client.Entry) uint32 {
	switch entry.Type {
	case client.TypeDirectory:
		return syscall.S_IFDIR
	case client.TypeSymlink:
		return syscall.S_IFLNK
	}
	return syscall.S_IFREG
}
