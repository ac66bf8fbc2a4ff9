//go:build linux

package mount

import (
	"context"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// firstPageLife is how long the page that OpenDir has fetched waits for the first read. A program that keeps the
// descriptor gets a new one.
const firstPageLife = 50 * time.Millisecond

// listing is a directory that a program has opened. It holds one page of the cluster at a time.
type listing struct {
	dir *node

	mu      sync.Mutex   // held during calls; guards what follows
	offsets *offsets     // maps readdir offsets to names; see offsets.go
	pager   inodes.Pager // nil until it has begun
	more    bool         // the pager has further pages
	count   int          // of the names that the pager has given
	at      uint64       // the offset that kept follows
	kept    []listed     // fetched entries after at; the kernel may take only a part of a response
	failure error        // to be returned by the next request
	// When OpenDir has asked for the first page, and until when the first read may use that.
	opened, fresh time.Time
}

// listed is an entry, with the name that programs see, and when the cluster was asked for it.
type listed struct {
	inodes.Inode
	offset      uint64
	requestedAt time.Time
}

func (l *listing) end() { l.pager, l.kept = nil, nil }

// advance drops the entries up to an offset, and tells whether that was among those kept.
func (l *listing) advance(offset uint64) bool {
	if i := slices.IndexFunc(l.kept, func(entry listed) bool { return entry.offset == offset }); i >= 0 {
		l.at, l.kept = offset, l.kept[i+1:]
	}
	return l.at == offset
}

// OpenDir implements fuse.RawFileSystem. Every listing asks the cluster, or a delegation: that is close-to-open.
// Programs such as rm -r go on from the descriptor, so the path is checked here, with the first page.
func (fs *fileSystem) OpenDir(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	l := &listing{dir: fs.nodes.Get(in.NodeId)}
	status := fs.serveChange(&in.InHeader, fs.nodes.LastName(l.dir), func(ctx context.Context, t try) error {
		if expected, err := fs.expect(t, l.dir); expected == nil { // no path to check: ReadDir fetches the first page
			return err
		}
		began := time.Now()
		err := fs.seek(ctx, l, 0)
		if err == nil {
			err = fs.fetch(ctx, l, len(l.kept))
		}
		if err == syscall.ESTALE || dfs.ReasonOf(err) == dfs.Closed || unanswered(err) || ctx.Err() != nil { // ReadDir reports the others
			return err
		}
		l.opened = began
		l.fresh = time.Now().Add(firstPageLife)
		return fs.checkPath(t, l.dir)
	})
	if !status.Ok() {
		return status
	}
	out.Fh = fs.listings.add(l)
	return fuse.OK
}

// ReleaseDir implements fuse.RawFileSystem.
func (fs *fileSystem) ReleaseDir(in *fuse.ReleaseIn) {
	fs.listings.remove(in.Fh)
	fs.offsets.trim()
}

// ReadDir implements fuse.RawFileSystem.
func (fs *fileSystem) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return fs.list(in, func(_ *node, _ listed, entry fuse.DirEntry) bool { return out.AddDirEntry(entry) })
}

// ReadDirPlus implements fuse.RawFileSystem. It spares the kernel a lookup of each name, as long
// as the page is young and this mount has not changed the directory since it was asked for.
func (fs *fileSystem) ReadDirPlus(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return fs.list(in, func(dir *node, info listed, entry fuse.DirEntry) bool {
		place, valid := out.AddDirLookupEntry(entry), fs.config.AttrTimeout-time.Since(info.requestedAt)
		if place != nil && !info.requestedAt.IsZero() && valid > 0 && fs.nodes.UnchangedSince(dir, info.requestedAt) {
			fs.tellEntry(fs.nodes.Learn(name{Dir: dir, Name: info.Name}, info.Inode, info.requestedAt), valid, place)
		}
		return place != nil
	})
}

// list gives entries to add until it has no more room.
func (fs *fileSystem) list(in *fuse.ReadIn, add func(*node, listed, fuse.DirEntry) bool) fuse.Status {
	l := fs.listings.get(in.Fh)
	l.mu.Lock()
	defer l.mu.Unlock()
	return fs.serve(&in.InHeader, func(ctx context.Context) error {
		if err := l.failure; err != nil {
			l.failure = nil
			return err
		}
		if err := fs.seek(ctx, l, in.Offset); err != nil {
			return err
		}
		for i := 0; ; i++ {
			err := fs.fetch(ctx, l, i)
			if err != nil && i > 0 { // the kernel must hear of the nodes so far
				if ctx.Err() == nil {
					l.failure = err
				}
				return nil
			}
			if err != nil || i == len(l.kept) {
				return err
			}
			info := l.kept[i]
			if !add(l.dir, info, fuse.DirEntry{Name: info.Name, Mode: inodes.TypeOf(info.Entry), Ino: inodeOf(info.Entry), Off: info.offset}) {
				return nil
			}
		}
	})
}

// seek makes the entries that follow an offset the next ones.
func (fs *fileSystem) seek(ctx context.Context, l *listing, offset uint64) error {
	prefetched := time.Now().Before(l.fresh) && fs.nodes.UnchangedSince(l.dir, l.opened)
	l.fresh = time.Time{}
	if l.pager != nil && (offset != 0 || prefetched) && l.advance(offset) { // offset 0 is a rewind, which lists anew
		return nil
	}
	l.end()
	at := fs.nodes.LocationOf(l.dir)
	if !at.Attached {
		return syscall.ESTALE
	}
	if l.offsets == nil || offset == 0 && l.offsets.mostlyDeleted() {
		l.offsets = fs.offsets.get(l.dir.ID)
	}
	after := l.offsets.name(offset)
	l.pager, l.more, l.count = fs.cluster.List(at, after), true, 0
	if after != "" {
		l.at = offset
		return nil
	}
	l.at = 0
	l.kept = []listed{{Inode: fs.nodes.Info(l.dir), offset: 1}, {Inode: fs.nodes.Info(fs.nodes.Above(l.dir)), offset: 2}}
	l.kept[0].Name, l.kept[1].Name = ".", ".."
	for len(l.kept) > 0 && !l.advance(offset) { // an offset that this mount does not know counts from the start
		l.advance(l.kept[len(l.kept)-1].offset)
		if err := fs.fetch(ctx, l, 0); err != nil {
			return err
		}
	}
	return nil
}

// fetch reads pages until l.kept[index] exists, or the directory ends.
func (fs *fileSystem) fetch(ctx context.Context, l *listing, index int) error {
	for index >= len(l.kept) && l.more {
		requestedAt := time.Now()
		page, err := l.pager.Next(ctx)
		if err != nil {
			l.end()
			return fs.failedIn(ctx, l.dir, err)
		}
		l.more = page.More
		if page.Dir.IsDir() {
			fs.nodes.Refresh(l.dir, page.Dir, requestedAt)
		}
		fs.prefetcher.listed(l.dir, page.Inodes)
		for _, info := range page.Inodes {
			l.count++
			offset := l.offsets.of(info.Name, l.count)
			info.Name = posix.UnescapeName(info.Name, info.Attributes)
			l.kept = append(l.kept, listed{info, offset, requestedAt})
		}
	}
	return nil
}
