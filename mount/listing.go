//go:build linux

package mount

import (
	"context"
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
	pager   pager      // nil until it has begun
	more    bool       // the pager has
	first   uint64     // the offset of kept
	kept    []listed   // since the last request, which the kernel may take only in part
	failure error      // that the next request is told
}

// listed is an entry, and when the cluster was asked for it.
type listed struct {
	client.Inode
	asked time.Time
}

func (l *listing) end() {
	if l.pager != nil {
		l.pager.stop()
	}
	l.pager, l.first, l.kept = nil, 0, nil
}

// OpenDir implements fuse.RawFileSystem. Every listing asks the cluster: that is close-to-open.
func (fs *fileSystem) OpenDir(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	fs.retries.take(in.Pid).drop()
	out.Fh = fs.listings.add(&listing{dir: fs.nodes.get(in.NodeId)})
	return fuse.OK
}

// ReleaseDir implements fuse.RawFileSystem.
func (fs *fileSystem) ReleaseDir(in *fuse.ReleaseIn) {
	l := fs.listings.remove(in.Fh)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end()
}

// ReadDir implements fuse.RawFileSystem.
func (fs *fileSystem) ReadDir(interrupted <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return fs.list(interrupted, in, func(_ *node, _ listed, entry fuse.DirEntry) bool { return out.AddDirEntry(entry) })
}

// ReadDirPlus implements fuse.RawFileSystem. It spares the kernel a lookup of each name, as long
// as the page is young and this mount has not changed the directory since it was asked for.
func (fs *fileSystem) ReadDirPlus(interrupted <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return fs.list(interrupted, in, func(dir *node, info listed, entry fuse.DirEntry) bool {
		place, valid := out.AddDirLookupEntry(entry), fs.config.AttrTimeout-time.Since(info.asked)
		if place != nil && !info.asked.IsZero() && valid > 0 && fs.nodes.unchangedSince(dir, info.asked) {
			fs.tellEntry(fs.nodes.learn(name{dir, info.Name}, info.Inode, info.asked), valid, place)
		}
		return place != nil
	})
}

// list gives entries to add until it has no more room.
func (fs *fileSystem) list(interrupted <-chan struct{}, in *fuse.ReadIn, add func(*node, listed, fuse.DirEntry) bool) fuse.Status {
	l := fs.listings.get(in.Fh)
	l.mu.Lock()
	defer l.mu.Unlock()
	return fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		defer fs.holdPaths()()
		if err := l.failure; err != nil {
			l.failure = nil
			return err
		}
		if l.pager == nil || in.Offset == 0 || in.Offset < l.first {
			if err := fs.begin(ctx, l); err != nil {
				return err
			}
		}
		for offset := in.Offset; ; offset++ {
			info, ok, err := fs.listedAt(ctx, l, offset, in.Offset)
			if err != nil && offset > in.Offset && ctx.Err() == nil { // the kernel must hear of the nodes so far
				l.failure = err
			}
			if err != nil && offset > in.Offset {
				return nil
			}
			if !ok || !add(l.dir, info, fuse.DirEntry{Name: info.Name, Mode: typeOf(info.Entry), Ino: inodeOf(info.Entry), Off: offset + 1}) {
				return err
			}
		}
	})
}

func (fs *fileSystem) begin(ctx context.Context, l *listing) error {
	l.end()
	if err := fs.drain(ctx, l.dir); err != nil {
		return err
	}
	at := fs.nodes.placeOf(l.dir)
	if !at.attached {
		return syscall.ESTALE
	}
	l.pager, l.more = fs.cluster.list(at), true
	l.kept = []listed{{Inode: fs.nodes.info(l.dir)}, {Inode: fs.nodes.info(fs.nodes.above(l.dir))}}
	l.kept[0].Name, l.kept[1].Name = ".", ".."
	return nil
}

// listedAt returns the entry at an offset, if there is one, and forgets those before from.
func (fs *fileSystem) listedAt(ctx context.Context, l *listing, offset, from uint64) (listed, bool, error) {
	for {
		passed := min(from-l.first, uint64(len(l.kept)))
		if l.first, l.kept = l.first+passed, l.kept[passed:]; offset-l.first < uint64(len(l.kept)) {
			return l.kept[offset-l.first], true, nil
		}
		if !l.more {
			return listed{}, false, nil
		}
		asked := time.Now()
		page, err := l.pager.next(ctx)
		if err != nil {
			l.end()
			return listed{}, false, fs.failedIn(ctx, l.dir, err)
		}
		if l.more = page.More; page.Dir.IsDir() {
			fs.nodes.refresh(l.dir, page.Dir, asked)
		}
		for _, info := range page.Inodes {
			l.kept = append(l.kept, listed{info, asked})
		}
	}
}
