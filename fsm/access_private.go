package fsm

import (
	"cmp"
	"io/fs"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/event"
	"github.com/dfs-go/dfs-go/fsm/internal/outbox"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// Grants say where a key may read and write. Within that, a Unix mode can only hide something. A file or directory
// is private if it has an owner and its mode excludes others (dfs.Attributes.Private). It is closed to a caller
// whom its owner, mode and ACL shut out.
//
// View.passes is the one predicate for this. View.refused and View.Allows consult it for every path. Code that
// reveals names or entries below a path must use Sees, Passes or masked.

// depth is how much of a path a View checks for privacy.
type depth uint8

const (
	wholePath      depth = iota // the directories on the way, and the entry itself
	allButFile                  // the way, and a directory at its end: a closed file can be deleted
	onlyWay                     // only the directories on the way: a closed entry can be seen
	ignoresPrivacy              // to ask what grants and policies alone say
)

// upTo returns a view that checks privacy no further than d says.
func (v View) upTo(d depth) View {
	v.checks = max(v.checks, d)
	return v
}

// hasPrivate tells whether anything may be private. While nothing is, no path is walked.
func (s *tables) hasPrivate() bool { return s.level >= dfs.Level012 && s.tree.MayHoldPrivate() }

// Guarded is like guarded, but also counts private directories of the past that events still refer to.
func (v View) Guarded() bool {
	return v.state.level >= dfs.Level012 && !v.AllUsers() && (v.state.hasPrivate() || v.state.events.HasPrivate())
}

// guarded tells whether anything may be closed to the caller.
func (v View) guarded() bool {
	return v.state.hasPrivate() && v.checks != ignoresPrivacy && !v.AllUsers()
}

// owns tells whether the caller is the owner that attributes name.
func (v View) owns(a dfs.Attributes) bool {
	if key, _ := a.Get(dfs.AttrOwnerKey); key != "" {
		return key == v.OwnerName()
	}
	uid, has := a.ID(dfs.AttrUID)
	return has && v.UnixUser() != nil && v.UnixUser().UID == uid
}

// passes tells whether the caller owns something private, or gets the wanted permission from its mode or ACL.
func (v View) passes(a dfs.Attributes, wanted fs.FileMode) bool {
	user := v.UnixUser()
	if key, _ := a.Get(dfs.AttrOwnerKey); key != "" {
		user = nil // a key owns it, so the caller's Unix user does not count
	}
	return v.owns(a) || user.Allowed(a, wanted)
}

// Passes tells whether privacy lets the caller read a file, or list a directory, that has these attributes.
// It also serves for what is not in the tree any more.
func (v View) Passes(a dfs.Attributes, directory bool) bool {
	if v.state.level < dfs.Level012 || v.checks == ignoresPrivacy || !a.Private(directory) || v.AllUsers() {
		return true
	}
	return v.passes(a, dfs.MayRead) && (!directory || v.passes(a, dfs.MaySearch))
}

// authorizeInode refuses n, which is or was at a path, if it is closed to the caller.
func (v View) authorizeInode(n *tree.Inode, path dfs.Path) error {
	// Nothing is refused if the view's depth leaves this kind of entry unchecked.
	if !v.guarded() || v.checks == onlyWay || v.checks == allButFile && !n.Directory || v.Passes(n.Attributes(), n.Directory) {
		return nil
	}
	return dfs.ClosedError(path.String(), n.Directory, n.Attributes())
}

// authorizeOpen refuses a path that is closed to the caller. It names nothing below what is closed. Ask the grants
// first: they say whether the caller may know even that.
func (v View) authorizeOpen(path dfs.Path) (err error) {
	if !v.guarded() {
		return nil
	}
	v.state.tree.PrivateOn(path, func(n *tree.Inode, length int) bool {
		if length == lengthOf(path) { // n is the entry itself; length is that of n's path
			err = v.authorizeInode(n, path)
		} else if !v.passes(n.Attributes(), dfs.MaySearch) {
			err = dfs.ClosedError(cmp.Or(path.String()[:length], "/"), true, n.Attributes())
		}
		if err != nil && n.ID == 0 { // n stands for a deleted directory
			err = dfs.Because(dfs.Closed, dfs.Errorf(dfs.Forbidden, "%s. The directory is deleted, but still guards the old versions of its files, so its owner must first run 'dfs mkdir -p %s'",
				dfs.MessageOf(err), dfs.ShellQuote(path.String()[:length])))
		}
		return err == nil
	})
	return err
}

// lengthOf is that of a path as tree.Tree.PrivateOn counts it.
func lengthOf(path dfs.Path) int { return len(strings.TrimSuffix(path.String(), "/")) }

// authorizeOpenFor is authorizeOpen for a request. A version or an alias is judged by its own mode.
func (v View) authorizeOpenFor(q *access.Request) error {
	if !v.guarded() {
		return nil
	}
	if q.Action == iam.DeleteObject || q.Action == iam.DeleteObjectVersion {
		return v.upTo(allButFile).authorizeOpen(q.Path)
	}
	if q.Version == 0 { // the request names no record, so the path decides
		return v.authorizeOpen(q.Path)
	}
	var version tree.Inode
	version.SetAttributes(*q.Object)
	return cmp.Or(v.upTo(allButFile).authorizeOpen(q.Path), v.authorizeInode(&version, q.Path))
}

// unlisted finds the first private directory that keeps a recursive listing of top from showing the names in dir.
// It returns the length of that directory's path, and whether there is such a directory.
func (v View) unlisted(top, dir dfs.Path) (length int, found bool) {
	v.state.tree.PrivateOn(dir, func(n *tree.Inode, at int) bool {
		length = at
		found = n.Directory && (!v.passes(n.Attributes(), dfs.MaySearch) || at >= lengthOf(top) && !v.passes(n.Attributes(), dfs.MayRead))
		return !found
	})
	return length, found
}

// Sees tells whether privacy lets the caller find the name of a path by listing top and the directories below.
func (v View) Sees(top, path dfs.Path) bool {
	if !v.guarded() || path == top {
		return true
	}
	_, hidden := v.unlisted(top, path.Parent())
	return !hidden
}

// masked returns an entry as the caller may see it.
func (v View) masked(e Entry) Entry {
	if v.state.hasPrivate() && !v.Passes(e.Attributes, e.Directory) {
		e.Closed, e.Attributes = true, e.Attributes.OfStat()
	}
	return e
}

func (v View) allMasked(entries []Entry) []Entry {
	if v.guarded() {
		for i := range entries {
			entries[i] = v.masked(entries[i])
		}
	}
	return entries
}

// closedPrefixes returns the tree.ObjectQuery.Closed for a listing, or nil if it needs none.
func (v View) closedPrefixes(bucket dfs.Path, prefix string) func(key string) string {
	if !v.guarded() {
		return nil
	}
	top, _ := dfs.SplitKey(bucket, prefix)
	open := top // the keys of a directory follow each other
	return func(key string) string {
		dir, _ := dfs.SplitKey(bucket, key)
		if dir == open {
			return ""
		}
		if length, found := v.unlisted(top, dir); found {
			return key[:length-lengthOf(bucket)]
		}
		open = dir
		return ""
	}
}

// innermostPrivate returns the ID of the lowest private directory above a path, or 0.
func (s *tables) innermostPrivate(path dfs.Path) (id uint64) {
	if s.hasPrivate() && !path.IsZero() && !path.IsRoot() {
		s.tree.PrivateOn(path.Parent(), func(n *tree.Inode, _ int) bool {
			id = cmp.Or(n.ID, id)
			return true
		})
	}
	return id
}

// Watched returns an event as a watcher of top may see it, and false if it may see nothing of it. A name is hidden
// by the private directories above its path now, and by the private directory in which it lay, wherever that is
// now. A rename of which only one end is visible becomes a deletion or a creation.
func (v View) Watched(top dfs.Path, e event.Event) (event.Event, bool) {
	sees := func(path dfs.Path, private uint64) bool {
		return !path.Within(top) || v.Sees(top, path) && v.seesInto(top, private)
	}
	from := sees(e.Path, e.Private)
	to := e.Type == event.Rename && sees(e.To, e.PrivateTo)
	switch {
	case from && (to || e.Type != event.Rename): // all of it is visible
		return e, true
	case from: // only the source of a rename is
		return event.Event{Type: event.Delete, Path: e.Path}, true
	case to && e.Tree: // only the target is, and it is a directory
		return event.Event{Type: event.Mkdir, Path: e.To, Tree: true}, true
	}
	return event.Event{Type: event.Create, Path: e.To}, to
}

// seesInto is Sees for the names in the directory with an ID, which may be 0 for none. One that is deleted for
// good is closed.
func (v View) seesInto(top dfs.Path, id uint64) bool {
	if id == 0 || v.AllUsers() {
		return true
	}
	dir, exists := v.state.tree.DirectoryByID(id)
	for ok := exists; ok; dir, ok = v.state.tree.DirectoryByID(dir.Parent) {
		if !v.Passes(dir.Attributes(), true) {
			at := v.state.pathOfDirectory(dir.ID)
			return !at.IsZero() && top.Within(at) // the caller has been let through it
		}
	}
	return exists
}

// privacyOf returns the private directories at and above a path, for listeners.
func (tx *transaction) privacyOf(path dfs.Path) (guards []outbox.Guard) {
	if tx.hasPrivate() {
		tx.tree.PrivateOn(path, func(n *tree.Inode, length int) bool {
			if n.Directory {
				guards = append(guards, outbox.Guard{Length: length, Permissions: n.Attributes().Permissions()})
			}
			return true
		})
	}
	return append(guards, tx.departedGuards...)
}

// hearsPrivate tells whether privacy lets a listener of top hear of a record at a path, then and now.
func (v View) hearsPrivate(top, path dfs.Path, r *outbox.Record) bool {
	if len(r.Guards) == 0 && r.Permissions == "" && !v.guarded() {
		return true
	}
	for _, g := range r.Guards {
		if g.Length >= lengthOf(top) && !v.Passes(g.Permissions, true) {
			return false
		}
	}
	return v.Passes(r.Permissions, false) && v.Sees(top, path) && v.authorizeOpen(path) == nil
}
