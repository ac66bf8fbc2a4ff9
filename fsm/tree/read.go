package tree

import (
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has the queries that can also look into snapshots: resolving a path, listing a directory by name or
// in the order of S3 keys, and visiting every file that holds chunks. doc.go explains the terms.

// Ref is an inode as a reader has reached it: in the present, or through a snapshot.
type Ref struct {
	*Inode
	epoch       Epoch // of the snapshot, or present
	snapshotDir bool  // the Ref is the virtual dfs.SnapshotDir, which lists the snapshots of the directory with this ID
}

// Present returns the Ref of an inode as it is now.
func Present(n *Inode) Ref { return Ref{Inode: n, epoch: present} }

// InSnapshot tells whether the way to it led through dfs.SnapshotDir.
func (r Ref) InSnapshot() bool { return r.epoch != present || r.snapshotDir }

// top returns the directory of a snapshot, as it appears in dfs.SnapshotDir.
func (s *Snapshot) top() Ref {
	dir := &Inode{ID: s.dir, Name: s.Name, Directory: true, MTime: s.Taken}
	dir.SetAttributes(s.attributes)
	return Ref{Inode: dir, epoch: s.epoch}
}

// Resolve is Lookup for readers: it also leads into snapshots.
func (t *Tree) Resolve(path dfs.Path) (Ref, error) {
	current, names := Present(t.root()), path.Names()
	for i, name := range names {
		if !current.Directory {
			return Ref{}, notDirectory(current.Inode, pathTo(names[:i]))
		}
		next := t.stepByPath(current, name)
		if next.Inode == nil && t.namesSnapshotDir(current, name) {
			virtual := &Inode{ID: current.ID, Name: name, Directory: true, MTime: current.MTime}
			next = Ref{Inode: virtual, epoch: present, snapshotDir: true}
		}
		if next.Inode == nil {
			return Ref{}, notFound(path)
		}
		current = next
	}
	return current, nil
}

// namesSnapshotDir tells whether name, if dir has no such entry, leads to the virtual list of dir's snapshots.
func (t *Tree) namesSnapshotDir(dir Ref, name string) bool {
	return name == dfs.SnapshotDir && t.Reserved && !dir.InSnapshot()
}

// ResolveDirectory is Resolve for a directory.
func (t *Tree) ResolveDirectory(path dfs.Path) (Ref, error) {
	dir, err := t.Resolve(path)
	if err == nil && !dir.Directory {
		err = notDirectory(dir.Inode, path.String())
	}
	return dir, err
}

// step returns what has a name in a directory; the zero Ref for nothing.
func (t *Tree) step(dir Ref, name string) (found Ref) {
	if dir.snapshotDir {
		if s := t.history.named(dir.ID, name); s != nil && !s.Undo {
			found = s.top()
		}
		return found
	}
	if n := t.Child(dir.ID, name); n != nil && n.born <= dir.epoch {
		return Ref{Inode: n, epoch: dir.epoch}
	}
	if dir.epoch != present {
		if n := t.history.child(dir.ID, name, dir.epoch); n != nil {
			found = Ref{Inode: n, epoch: dir.epoch}
		}
	}
	return found
}

// List calls fn with the entries of dir whose names sort behind after, by name, until fn returns false. Unlike
// Children, it can list a directory in a snapshot, and the snapshots themselves.
func (t *Tree) List(dir Ref, after string, fn func(Ref) bool) {
	switch {
	case dir.snapshotDir:
		all := t.Snapshots(dir.ID)
		slices.SortFunc(all, func(a, b *Snapshot) int { return strings.Compare(a.Name, b.Name) })
		for _, s := range all {
			top := s.top()
			top.SetAttributes("") // dfs.AttrMTime would hide the time at which the snapshot was taken
			if s.Name > after && !fn(top) {
				return
			}
		}
	case dir.epoch == present:
		t.Children(dir.ID, after, func(n *Inode) bool { return fn(Present(n)) })
	default:
		t.history.childrenEver(&t.index, dir.ID, after, func(f timedRecord) bool {
			return !f.livedIn(dir.epoch) || fn(Ref{Inode: f.Inode, epoch: dir.epoch})
		})
	}
}

// Keys calls fn with what lies in and below a directory, in the byte order of whole keys, as S3 lists. A key is the
// path relative to dir, with a trailing slash for a directory. Keys that sort before from are left out, and so is
// the content of each directory for which descends returns false.
//
// That order differs from the order of names only in that directory "a" comes after "a-b" and
// "a.txt". So directories wait on a stack until a name comes that sorts behind them.
func (t *Tree) Keys(dir Ref, from string, descends func(key string, dir *Inode) bool, fn func(key string, r Ref) bool) {
	(&keyWalk{t: t, from: from, descends: descends, fn: fn}).directory(dir, "")
}

// keyWalk is one run of Keys, or one pass of an S3 listing. Keys explains from, descends and fn.
type keyWalk struct {
	t        *Tree
	from     string
	descends func(key string, dir *Inode) bool
	fn       func(string, Ref) bool
	byKey    bool // list each alias (alias.go) under its S3 key, not its name; not for snapshots
}

// directory walks one directory, whose own key is prefix, and returns false when the whole walk is over. It
// merges three sorted sources:
//
//   - The files, in the order of their names.
//   - The subdirectories, which wait on a stack until their key is due. The names a (a directory), a-b and b
//     are visited as "a-b", "a/", "b".
//   - With byKey, the entries whose names begin with aliasPrefix. They come from the keyIndex, sorted by key.
func (w *keyWalk) directory(dir Ref, prefix string) bool {
	localFrom, resumesHere := strings.CutPrefix(w.from, prefix) // w.from, relative to dir
	if !resumesHere {
		localFrom = ""
	}
	visitAliasesBefore := w.aliasCursor(dir, prefix, localFrom)
	going := true // the walk is not over
	// emit visits an entry, after all aliases that sort before it.
	emit := func(r Ref, localKey string) {
		if going {
			going = visitAliasesBefore(localKey) && w.visit(r, prefix+localKey)
		}
	}
	var waiting []Ref // the stack of subdirectories; the top has the lowest key
	emitWaitingBefore := func(name string) {
		for going && len(waiting) > 0 {
			top := waiting[len(waiting)-1]
			if top.Name+"/" >= name {
				return
			}
			emit(top, top.Name+"/")
			waiting = waiting[:len(waiting)-1]
		}
	}
	stoppedAtAlias := false
	// take handles the next entry in name order. With byKey, it stops the listing at the first alias.
	take := func(r Ref) bool {
		stoppedAtAlias = w.byKey && strings.HasPrefix(r.Name, aliasPrefix)
		if stoppedAtAlias {
			return false
		}
		emitWaitingBefore(r.Name)
		if r.Directory {
			waiting = append(waiting, r)
		} else {
			emit(r, r.Name)
		}
		return going
	}
	// List begins behind startName. So first take startName itself, and each shorter prefix of it whose key may
	// still be due: when startName is "a-b", the directory "a" has the later key "a/".
	startName, _, _ := strings.Cut(localFrom, "/")
	for end := 1; end <= min(len(startName), dfs.MaxNameLength); end++ {
		if end < len(startName) && startName[end] > '/' { // the key startName[:end]+"/" sorts before startName
			continue
		}
		if r := w.t.step(dir, startName[:end]); r.Inode != nil {
			take(r)
		}
	}
	stoppedAtAlias = false // the loop above may have set it
	w.t.List(dir, startName, take)
	if stoppedAtAlias {
		w.t.List(dir, aliasPrefix+aboveUTF8, take) // go on behind all aliases
	}
	emitWaitingBefore(aboveUTF8)
	return going && visitAliasesBefore(aboveUTF8)
}

// aliasCursor returns a cursor over the entries of dir whose names begin with aliasPrefix, in key order, starting
// at the key from. Each call of the cursor visits the remaining entries whose keys sort before bound, and returns
// false when the walk is over. Without byKey the cursor visits nothing.
func (w *keyWalk) aliasCursor(dir Ref, prefix, from string) (visitBefore func(bound string) bool) {
	if !w.byKey || w.t.byKey.prefixed.Len() == 0 {
		return func(string) bool { return true }
	}
	// If the walk resumes inside a directory with a prefixed name, the cursor must start at that directory.
	if name, _, deeper := strings.Cut(from, "/"); deeper && strings.HasPrefix(name, aliasPrefix) {
		if n := w.t.Child(dir.ID, name); n != nil && n.Directory {
			from = name + "/"
		}
	}
	next := w.t.byKey.prefixed.Cursor(keyEntry{dir: dir.ID, key: from})
	entry, more := next()
	return func(bound string) bool {
		for ; more && entry.dir == dir.ID && entry.key < bound; entry, more = next() {
			if !w.visit(Present(entry.Inode), prefix+entry.key) {
				return false
			}
		}
		return true
	}
}

// visit passes an entry to fn unless its key sorts before w.from. It then walks the content of a directory, if
// w.descends accepts the directory. It returns false when the walk is over.
func (w *keyWalk) visit(r Ref, key string) bool {
	if key >= w.from && !w.fn(key, r) {
		return false
	}
	if !r.Directory || !w.descends(key, r.Inode) {
		return true
	}
	if allBeforeFrom := key < w.from && !strings.HasPrefix(w.from, key); allBeforeFrom {
		return true
	}
	return w.directory(r, key)
}

// Holding is a file that has references to chunks. It may be live, in the trash, a noncurrent version, deleted
// and not purged yet, or only in snapshots.
type Holding struct {
	*Inode
	Path   string // for people; it begins with a slash only when it leads to the file
	Wanted bool   // somebody can still read the file, or will be able to
	Died   Epoch  // 0 unless only snapshots show it
}

// Holdings calls fn with every file of the present and the past, until it returns false. The
// present names of a linked file come as one.
func (t *Tree) Holdings(fn func(Holding) bool) {
	// The files of a directory follow each other, so these are computed once for each directory.
	var dir, root uint64
	var prefix string
	var kept bool // dir is deleted for good, but a snapshot shows it, and so perhaps its files
	going := true
	visit := func(f timedRecord) bool {
		if f.Directory || f.IsDeleteMarker() {
			return true
		}
		if f.died == present && t.links.first(f.Inode) != f.Inode { // a further name of a linked file
			return true
		}
		if f.Parent != dir {
			dir = f.Parent
			prefix, root = t.whereabouts(dir)
			kept = root == Discarded && t.history.shown(&t.index, dir, 0, t.history.epoch, new(int))
		}
		h := Holding{Inode: f.Inode, Path: prefix + "/" + f.Name, Wanted: true}
		switch {
		case f.died != present:
			h.Path = "(snapshot) " + h.Path
			h.Died = f.died
		case f.Parent == Trash:
			h.Path = t.trash.label(f.Inode)
		case f.IsNoncurrent():
			version := f.asNoncurrent()
			bucketPath, bucketRoot := t.whereabouts(version.bucket)
			h.Path = "(version " + f.VersionID().String() + ") " + bucketPath + "/" + version.key
			h.Wanted = bucketRoot != Discarded
		case root == Discarded && !f.Linked(): // deleted for good, but it may be open or in a snapshot
			h.Wanted = t.Pinned(f.ID) != nil || kept
		}
		going = fn(h)
		return going
	}
	t.Scan(func(n *Inode) bool { return visit(timedRecord{Inode: n, died: present}) })
	if going {
		t.history.past.Scan(visit)
	}
}

// AppendNames appends the paths that lead to a file; for a noncurrent version, that of its key.
func (t *Tree) AppendNames(names []string, h Holding) []string {
	add := func(dir uint64, name string) {
		if above, reachable := t.PathOf(dir); reachable {
			names = append(names, above+"/"+name)
		}
	}
	switch {
	case h.Died != 0: // no path leads to a file of the past
	case h.IsNoncurrent():
		add(h.asNoncurrent().bucket, h.asNoncurrent().key)
	case !h.Linked() && strings.HasPrefix(h.Path, "/"):
		names = append(names, h.Path)
	default:
		for _, record := range t.Records(h.Inode) {
			add(record.Parent, record.Name)
		}
	}
	return names
}

// whereabouts returns a label for people that says where a directory is, and the root that it lies below: Root,
// or one of the hidden roots.
func (t *Tree) whereabouts(dir uint64) (label string, root uint64) {
	if path, ok := t.PathOf(dir); ok {
		return path, Root
	}
	for n, ok := t.DirectoryByID(dir); ok; n, ok = t.DirectoryByID(dir) {
		dir = n.Parent
		if dir == Trash {
			return t.trash.label(n) + label, Trash
		}
		if !isHiddenRoot(dir) && len(label) < dfs.MaxPathLength { // a name in a hidden root is only a number
			label = "/" + n.Name + label
		}
	}
	return "(hidden) ..." + label, dir
}
