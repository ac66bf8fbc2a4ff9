package tree

import (
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Ref is an inode as a reader has reached it: in the present, or through a snapshot.
type Ref struct {
	*Inode
	epoch Epoch
	shelf bool // it stands for dfs.SnapshotDir of the directory with this ID
}

// Present returns the Ref of an inode as it is now.
func Present(n *Inode) Ref { return Ref{Inode: n, epoch: present} }

// InSnapshot tells whether the way to it led through dfs.SnapshotDir.
func (r Ref) InSnapshot() bool { return r.epoch != present || r.shelf }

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
		if next.Inode == nil && name == dfs.SnapshotDir && t.Reserved && !current.InSnapshot() {
			next = Ref{&Inode{ID: current.ID, Name: name, Directory: true, MTime: current.MTime}, present, true}
		}
		if current = next; current.Inode == nil {
			return Ref{}, notFound(path)
		}
	}
	return current, nil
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
	if dir.shelf {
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

// List is Children for readers.
func (t *Tree) List(dir Ref, after string, fn func(Ref) bool) {
	switch {
	case dir.shelf:
		all := t.Snapshots(dir.ID)
		slices.SortFunc(all, func(a, b *Snapshot) int { return strings.Compare(a.Name, b.Name) })
		for _, s := range all {
			top := s.top()
			top.SetAttributes("") // so that the listing shows when each was taken
			if s.Name > after && !fn(top) {
				return
			}
		}
	case dir.epoch == present:
		t.Children(dir.ID, after, func(n *Inode) bool { return fn(Present(n)) })
	default:
		t.history.everIn(&t.index, dir.ID, after, func(f former) bool { return !f.livedIn(dir.epoch) || fn(Ref{Inode: f.Inode, epoch: dir.epoch}) })
	}
}

// Keys calls fn with what lies in and below a directory, in the byte order of whole
// keys, as S3 lists. A key is the path from the directory on, and that of a directory ends in a
// slash. It begins with the first key that is not below from. It goes down into the
// directories that deep accepts.
//
// That order differs from the order of names only in that directory "a" comes after "a-b" and
// "a.txt". So directories wait on a stack until a name comes that sorts behind them.
func (t *Tree) Keys(dir Ref, from string, deep func(key string, dir *Inode) bool, fn func(key string, r Ref) bool) {
	(&keyWalk{t: t, from: from, deep: deep, fn: fn}).directory(dir, "")
}

type keyWalk struct {
	t     *Tree
	from  string
	deep  func(key string, dir *Inode) bool
	fn    func(string, Ref) bool
	byKey bool // aliases come under their keys; only in the present
}

// directory returns false when the walk is over.
func (w *keyWalk) directory(dir Ref, prefix string) bool {
	var waiting []Ref
	rest, onTheWay := strings.CutPrefix(w.from, prefix)
	if !onTheWay {
		rest = ""
	}
	first, _, _ := strings.Cut(rest, "/")
	going, markedBelow := true, w.marked(dir, prefix, rest)
	visit := func(r Ref, key string) { going = going && markedBelow(key) && w.visit(r, prefix+key) }
	upTo := func(name string) {
		for last := len(waiting) - 1; going && last >= 0 && waiting[last].Name+"/" < name; last-- {
			visit(waiting[last], waiting[last].Name+"/")
			waiting = waiting[:last]
		}
	}
	atMark := false
	take := func(r Ref) bool {
		if atMark = w.byKey && strings.HasPrefix(r.Name, aliasMark); atMark {
			return false
		}
		if upTo(r.Name); r.Directory {
			waiting = append(waiting, r)
		} else {
			visit(r, r.Name)
		}
		return going
	}
	for end := 1; end <= min(len(first), dfs.MaxNameLength); end++ { // what would be waiting at first, and first itself
		if end < len(first) && first[end] > '/' {
			continue
		}
		if r := w.t.step(dir, first[:end]); r.Inode != nil {
			take(r)
		}
	}
	atMark = false
	if w.t.List(dir, first, take); atMark {
		w.t.List(dir, aliasMark+aboveUTF8, take)
	}
	upTo(aboveUTF8)
	return going && markedBelow(aboveUTF8)
}

// marked returns a function that visits those names of a directory that the keyIndex has, from a
// key on and up to a bound that rises. It returns false when the walk is over.
func (w *keyWalk) marked(dir Ref, prefix, from string) (below func(bound string) bool) {
	if !w.byKey || w.t.byKey.marked.Len() == 0 {
		return func(string) bool { return true }
	}
	if name, _, deeper := strings.Cut(from, "/"); deeper && strings.HasPrefix(name, aliasMark) {
		if n := w.t.Child(dir.ID, name); n != nil && n.Directory {
			from = name + "/"
		}
	}
	next := w.t.byKey.marked.Cursor(keyed{dir: dir.ID, key: from})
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

func (w *keyWalk) visit(r Ref, key string) bool {
	if key >= w.from && !w.fn(key, r) {
		return false
	}
	return !r.Directory || !w.deep(key, r.Inode) || key < w.from && !strings.HasPrefix(w.from, key) || w.directory(r, key)
}

// Holding is a file that holds its chunks.
type Holding struct {
	*Inode
	Path   string // for people; it begins with a slash only when it leads to the file
	Wanted bool   // somebody can still read the file, or will be able to
	Died   Epoch  // 0 unless only snapshots show it
}

// Holdings calls fn with every file of the present and the past, until it returns false. The
// present names of a linked file come as one.
func (t *Tree) Holdings(fn func(Holding) bool) {
	var dir, root uint64 // files of a directory follow each other
	var prefix string
	var kept bool // a snapshot shows that directory, and so perhaps its files
	going := true
	visit := func(f former) bool {
		if f.Directory || f.IsDeleteMarker() || f.died == present && t.links.first(f.Inode) != f.Inode {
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
			above, top := t.whereabouts(f.asNoncurrent().bucket)
			h.Path, h.Wanted = "(version "+f.VersionID().String()+") "+above+"/"+f.asNoncurrent().key, top != Discarded
		case root == Discarded && !f.Linked():
			h.Wanted = t.Pinned(f.ID) != nil || kept
		}
		going = fn(h)
		return going
	}
	if t.Scan(func(n *Inode) bool { return visit(former{n, present}) }); going {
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
	case h.Died != 0:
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

// whereabouts describes a directory for people, and returns the root that it is below.
func (t *Tree) whereabouts(dir uint64) (label string, root uint64) {
	if path, ok := t.PathOf(dir); ok {
		return path, Root
	}
	for n, ok := t.DirectoryByID(dir); ok; n, ok = t.DirectoryByID(dir) {
		if dir = n.Parent; dir == Trash {
			return t.trash.label(n) + label, Trash
		}
		if !isHiddenRoot(dir) && len(label) < dfs.MaxPathLength {
			label = "/" + n.Name + label
		}
	}
	return "(hidden) ..." + label, dir
}
