package download

import (
	"context"
	"math"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	// WindowExtents is how many extents are requested at once for a reader that may need only one.
	WindowExtents = 64

	// A Layout bounds its memory by forgetting everything when it reaches one of these limits.
	maxWindows = 1 << 13
	maxHeld    = 1 << 16 // extents

	maxWindowsRead = 4               // for a range that spans more windows, it is faster to fetch one new window
	windowLife     = 9 * time.Minute // access tokens last for at least ten minutes
)

// Covers tells whether a description of a file has all extents from one offset to another.
func Covers(file *protocol.File, from, to int64) bool {
	to = min(to, file.Size)
	if file.Window == nil || from >= to { // the whole file is described, or the range is empty
		return true
	}
	return file.Window.From <= from && to <= file.Window.To
}

// Describe asks the NameNode for a description of a file that has at least the extents from one offset to another.
// The limit is a guess at their number. If it is too low, Describe asks again for all of them, so that they come in
// one response and are of one version.
func (d *Downloader) Describe(ctx context.Context, path dfs.Path, inode uint64, from, to int64, limit int) (protocol.File, error) {
	for {
		limit = min(limit, dfs.MaxExtents)
		file, err := d.Names.FilePart(ctx, path, inode, from, limit)
		if err != nil || Covers(&file, from, to) {
			return file, err
		}
		if limit == dfs.MaxExtents {
			return file, dfs.Errorf(dfs.Internal, "the NameNode was asked for bytes %d to %d of %s, and has described others", from, to, path)
		}
		limit *= 4
	}
}

// Window is a range of a file that can be read from a Version.
type Window struct {
	From, To int64
	Version  *Version
}

// expired tells whether a window is so old that its access tokens may soon be invalid. A window of a whole version
// never expires: its reader may have no pin on the file, and could then not fetch the layout again.
func (w Window) expired() bool { return w.Version.Partial() && time.Since(w.Version.made) > windowLife }

// Layout caches where the bytes of one changing file are, as a list of windows. Its user must forget or replace each
// range that changes, so that in each window, the window's Version has the bytes that the file has now.
// A Version stays readable until Close, also when the Layout has forgotten it.
//
// Move, VersionOf and the Fetch methods are safe for concurrent use; they add no window. The other methods need the
// user's lock.
type Layout struct {
	d       *Downloader
	path    atomic.Pointer[dfs.Path]
	inode   uint64
	nodes   *datanodes.Record
	reports *reports

	windows []Window // in order; they do not overlap
	held    int      // extents that were added since it was empty
}

// NewLayout returns an empty Layout. The caller must call Close.
func (d *Downloader) NewLayout(ctx context.Context, path dfs.Path, inode uint64) *Layout {
	l := &Layout{d: d, inode: inode, nodes: datanodes.NewRecord(), reports: newReports(ctx, d)}
	l.Move(path)
	return l
}

// Close ends what goes on in the background. Nobody may be reading.
func (l *Layout) Close() { l.reports.wait() }

// Move records the file's new path after a rename, for the Layout and all its Versions.
func (l *Layout) Move(path dfs.Path) { l.path.Store(&path) }

// The values for the argument tracksChanges of VersionOf.
const newestContent, openedContent = true, false

// FetchWhole returns a Version of the whole file as it is now.
func (l *Layout) FetchWhole(ctx context.Context) (*Version, error) {
	file, err := l.d.Names.File(ctx, *l.path.Load(), l.inode)
	if err != nil {
		return nil, err
	}
	return l.VersionOf(file, openedContent)
}

// Fetch returns a part of the file as it is now, for a reader that tracks its changes. The
// arguments are those of Describe.
func (l *Layout) Fetch(ctx context.Context, from, to int64, limit int) (*Version, error) {
	file, err := l.d.Describe(ctx, *l.path.Load(), l.inode, from, to, limit)
	if err != nil {
		return nil, err
	}
	return l.VersionOf(file, newestContent)
}

// FetchMore returns a Version with the same content as v, which describes only a part of that content. The result
// describes the whole file if whole is true, and else at least the range from one offset to another. It is for a
// reader that keeps to the content that it has opened. Errors: dfs.Conflict if that content is gone.
func (l *Layout) FetchMore(ctx context.Context, v *Version, from, to int64, whole bool) (*Version, error) {
	file, exists, err := v.describeContent(ctx, func(ctx context.Context, inode uint64) (protocol.File, error) {
		if whole {
			return l.d.Names.File(ctx, v.currentPath(), inode)
		}
		return l.d.Describe(ctx, v.currentPath(), inode, from, to, WindowExtents)
	})
	if err != nil {
		return nil, err
	}
	if !exists || !holdsBytesOf(&file, &v.File) {
		return nil, dfs.Errorf(dfs.Conflict, "somebody else has changed %s since it was opened; open it again", v.currentPath())
	}
	file.ContentVersion = v.File.Content() // the file may have grown since, which this reader ignores
	return l.VersionOf(file, openedContent)
}

// VersionOf makes a Version from the NameNode's description of the file. TracksChanges is for a reader that wants
// the file's newest content, and not the content that it has opened. Such a reader gets NotFound as soon as an
// unreadable chunk turns out to have left the file, so that it can fetch the layout again.
func (l *Layout) VersionOf(file protocol.File, tracksChanges bool) (*Version, error) {
	if err := checkFile(file); err != nil {
		return nil, err
	}
	v := l.d.newVersion(*l.path.Load(), file, l.nodes, l.reports)
	v.pinned = l.inode
	v.moved = &l.path
	v.tracksChanges = tracksChanges
	return v, nil
}

// Add makes the range that v describes a window, in place of the windows that it overlaps.
func (l *Layout) Add(v *Version) {
	w := Window{To: v.End(), Version: v}
	if v.File.Window != nil {
		w.From = v.File.Window.From
	}
	if l.held+len(v.File.Chunks) > maxHeld {
		l.Clear()
	}
	if w.From < w.To {
		l.held += len(v.File.Chunks)
		l.Forget(w.From, w.To)
		l.windows = slices.Insert(l.windows, l.search(w.From), w)
	}
}

// search returns the index of the first window that ends after an offset.
func (l *Layout) search(offset int64) int {
	return sort.Search(len(l.windows), func(i int) bool { return l.windows[i].To > offset })
}

// Forget removes a range from the windows. A window that overlaps an end of the range keeps its part outside.
func (l *Layout) Forget(from, to int64) {
	if len(l.windows) >= maxWindows { // checked here, because Forget may split a window, and Add calls it too
		l.Clear()
	}
	first := l.search(from)
	end := first // l.windows[first:end] will be the windows that overlap the range
	for end < len(l.windows) && l.windows[end].From < to {
		end++
	}
	if first == end || from >= to {
		return
	}
	var kept []Window
	if w := l.windows[first]; w.From < from {
		kept = append(kept, Window{w.From, from, w.Version})
	}
	if w := l.windows[end-1]; w.To > to {
		kept = append(kept, Window{to, w.To, w.Version})
	}
	l.windows = slices.Replace(l.windows, first, end, kept...)
}

// Drop forgets the windows of a Version.
func (l *Layout) Drop(v *Version) {
	l.windows = slices.DeleteFunc(l.windows, func(w Window) bool { return w.Version == v })
}

// Clear forgets all windows.
func (l *Layout) Clear() { l.windows, l.held = nil, 0 }

// Find returns the windows that together cover a range. It returns nil if the range should be fetched: the windows
// leave a gap, have expired, or are too many. The result is valid until the Layout changes.
func (l *Layout) Find(from, to int64) []Window {
	first := l.search(from)
	coveredTo := from
	for i := first; i < min(len(l.windows), first+maxWindowsRead); i++ {
		w := l.windows[i]
		if w.From > coveredTo || w.expired() {
			break
		}
		coveredTo = w.To
		if coveredTo >= to {
			return l.windows[first : i+1]
		}
	}
	return nil
}

// NextKnown returns the first position at or after offset that lies in a window. It returns math.MaxInt64 if there
// is no such window, or that window has expired.
func (l *Layout) NextKnown(offset int64) int64 {
	i := l.search(offset)
	if i == len(l.windows) || l.windows[i].expired() {
		return math.MaxInt64
	}
	return max(offset, l.windows[i].From)
}
