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

// firstPageLife is how long the first read may use the page that OpenDir has fetched. A program that reads later gets
// a new page.
const firstPageLife = 50 * time.Millisecond

// listing is a directory that a program has opened. It holds one page of the cluster's listing at a time.
type listing struct {
	dir *node

	mu       sync.Mutex   // held during calls; guards what follows
	offsets  *offsets     // maps readdir offsets to names; see offsets.go
	pager    inodes.Pager // nil until the listing has begun
	more     bool         // the pager has further pages
	count    int          // how many names the pager has returned
	position uint64       // the offset of the last entry that the kernel is known to have taken
	pending  []listed     // fetched entries after position; the kernel may take only a part of a response
	failure  error        // to be returned by the next request

	prefetchedAt time.Time // when OpenDir asked for the first page
	freshUntil   time.Time // until when the first read may use that page
}

// listed is an entry, with the name that programs see, and when the cluster was asked for it.
type listed struct {
	inodes.Inode
	offset      uint64
	requestedAt time.Time // zero for "." and ".."
}

func (l *listing) end() { l.pager, l.pending = nil, nil }

// advance drops the pending entries up to and including the one with an offset, if there is one. It tells whether the
// listing is now positioned at that offset.
func (l *listing) advance(offset uint64) bool {
	if i := slices.IndexFunc(l.pending, func(entry listed) bool { return entry.offset == offset }); i >= 0 {
		l.position = offset
		l.pending = l.pending[i+1:]
	}
	return l.position == offset
}

// OpenDir implements fuse.RawFileSystem. Every listing asks the cluster, or a delegation: that is close-to-open.
// Programs such as rm -r go on from the descriptor, so the path is checked here, with the first page.
func (fs *fileSystem) OpenDir(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	l := &listing{dir: fs.nodes.Get(in.NodeId)}
	status := fs.serveTry(&in.InHeader, fs.nodes.LastName(l.dir), func(ctx context.Context, t try) error {
		if expected, err := t.expectedPath(fs.nodes, l.dir); expected == nil {
			// The path is known to be outdated, or there is none to check, and ReadDir fetches the first page.
			return err
		}
		began := time.Now()
		err := fs.seek(ctx, l, 0)
		if err == nil {
			err = fs.fetch(ctx, l, len(l.pending)) // the first entry after "." and ".."
		}
		// Only these errors fail the open. ReadDir meets any other again, and reports it.
		private := dfs.ReasonOf(err) == dfs.Closed
		noResponse := unanswered(err) || ctx.Err() != nil
		if err == syscall.ESTALE || private || noResponse {
			return err
		}
		l.prefetchedAt = began
		l.freshUntil = time.Now().Add(firstPageLife)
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
		entryOut := out.AddDirLookupEntry(entry)
		if entryOut == nil { // the response is full
			return false
		}
		valid := fs.config.AttrTimeout - time.Since(info.requestedAt)
		young := !info.requestedAt.IsZero() && valid > 0
		if young && fs.nodes.UnchangedSince(dir, info.requestedAt) {
			n := fs.nodes.Learn(name{Dir: dir, Name: info.Name}, info.Inode, info.requestedAt)
			fs.fillEntry(n, valid, entryOut)
		}
		return true
	})
}

// list passes the entries after the request's offset to add, until add returns false or the directory ends.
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
			if err != nil && i > 0 {
				// Deliver the entries so far, whose lookups may be counted already. The next request gets the error.
				if ctx.Err() == nil {
					l.failure = err
				}
				return nil
			}
			if err != nil {
				return err
			}
			if i == len(l.pending) { // the directory has ended
				return nil
			}
			info := l.pending[i]
			mode, ino := inodes.TypeOf(info.Entry), inodeOf(info.Entry)
			if !add(l.dir, info, fuse.DirEntry{Name: info.Name, Mode: mode, Ino: ino, Off: info.offset}) {
				return nil
			}
		}
	})
}

// seek positions a listing at an offset, so that l.pending begins with the entry after that offset.
func (fs *fileSystem) seek(ctx context.Context, l *listing, offset uint64) error {
	prefetched := time.Now().Before(l.freshUntil) && fs.nodes.UnchangedSince(l.dir, l.prefetchedAt)
	l.freshUntil = time.Time{}
	rewinds := offset == 0 && !prefetched // a rewind must ask the cluster again
	if l.pager != nil && !rewinds && l.advance(offset) {
		return nil
	}
	l.end()
	at := fs.nodes.LocationOf(l.dir)
	if !at.Attached {
		return syscall.ESTALE
	}
	// A new table assigns other offsets, so an old table is replaced only at the start of the directory.
	if l.offsets == nil || (offset == 0 && l.offsets.mostlyDeleted()) {
		l.offsets = fs.offsets.get(l.dir.ID)
	}
	after := l.offsets.nameAt(offset)
	l.pager = fs.cluster.List(at, after)
	l.more, l.count = true, 0
	if after != "" {
		l.position = offset
		return nil
	}
	// The offset stands for no known name, so list from the start, and skip entries until the offset is reached.
	dot := listed{Inode: fs.nodes.Info(l.dir), offset: 1}
	dotDot := listed{Inode: fs.nodes.Info(fs.nodes.Above(l.dir)), offset: 2}
	dot.Name, dotDot.Name = ".", ".."
	l.position = 0
	l.pending = []listed{dot, dotDot}
	for len(l.pending) > 0 && !l.advance(offset) {
		l.advance(l.pending[len(l.pending)-1].offset) // skip the whole page
		if err := fs.fetch(ctx, l, 0); err != nil {
			return err
		}
	}
	return nil
}

// fetch reads pages until l.pending[index] exists, or the directory ends.
func (fs *fileSystem) fetch(ctx context.Context, l *listing, index int) error {
	for index >= len(l.pending) && l.more {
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
			offset := l.offsets.offsetOf(info.Name, l.count)
			info.Name = posix.UnescapeName(info.Name, info.Attributes)
			l.pending = append(l.pending, listed{info, offset, requestedAt})
		}
	}
	return nil
}
