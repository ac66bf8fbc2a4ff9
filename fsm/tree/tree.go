package tree

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/dfs-go/dfs-go/fsm/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Root is the ID of the directory /.
const Root = 1

// The hidden roots. They are parents without an inode, and no path leads into them.
const (
	Discarded = 2         // what is deleted for good and waits for Purge
	Trash     = 1 << 52   // what can be restored
	Unlinked  = Trash + 1 // files that are deleted and still pinned
	Staged    = Trash + 2 // copies of trees that are not complete
)

func isHiddenRoot(id uint64) bool { return id == Discarded || id >= Trash && id <= Staged }

// References counts who holds a chunk. Every inode of a tree, present or past, holds each of
// its chunks once.
type References interface {
	Retain([]dfs.ChunkID)
	Release([]dfs.ChunkID)
}

// Tree is the files and directories of a state: which are there, under which names and
// numbers.
type Tree struct {
	inodes    ordered.Set[*Inode]         // by parent and name: a listing is a range
	keys      *sync.Pool                  // inodes to search with
	dirs      ordered.Map[uint64, *Inode] // directories by their own ID, to walk up
	NextID    uint64                      // see NewID
	nameBytes int64                       // of all present inodes
	rareBytes int64                       // of memory that attributes, lists of chunks, the past and the trash take
	measured  bool                        // directories know their extent
	Reserved  bool                        // nothing new may be called dfs.SnapshotDir
	refs      References

	history
	below   totals // what lies in each directory
	trashed totals // what each pays for in the trash
	quotas  ordered.Map[uint64, *quota]
	trash   ordered.Map[string, *Trashed]
	pins    ordered.Map[uint64, pin]
	copies  ordered.Map[uint64, *copying]
}

// New returns a tree with an empty root.
func New(refs References) Tree {
	t := Tree{
		inodes:  newInodeTree(),
		keys:    &sync.Pool{New: func() any { return new(Inode) }},
		dirs:    ordered.NewMap[uint64, *Inode](),
		NextID:  Discarded + 1,
		refs:    refs,
		history: newHistory(),
		below:   newTotals(),
		trashed: newTotals(),
		quotas:  ordered.NewMap[uint64, *quota](),
		trash:   ordered.NewMap[string, *Trashed](),
		pins:    ordered.NewMap[uint64, pin](),
		copies:  ordered.NewMap[uint64, *copying](),
	}
	t.dirs.Set(Root, &Inode{ID: Root, Directory: true})
	return t
}

// Copy returns a tree that later changes of t do not reach.
func (t *Tree) Copy(refs References) Tree {
	c := *t
	c.refs, c.inodes, c.dirs, c.history = refs, t.inodes.Copy(), t.dirs.Copy(), t.history.copy()
	c.below, c.trashed = t.below.copy(), t.trashed.copy()
	c.quotas, c.trash, c.pins, c.copies = t.quotas.Copy(), t.trash.Copy(), t.pins.Copy(), t.copies.Copy()
	return c
}

// NewID returns a number above all that inodes, versions and leases have had.
func (t *Tree) NewID() uint64 {
	t.NextID++
	return t.NextID - 1
}

// RareBytes estimates the memory that the tree takes beyond plain inodes and their names.
func (t *Tree) RareBytes() int64 {
	return t.rareBytes + int64(t.below.Len()+t.trashed.Len()+t.quotas.Len())*recordBytes
}

func newInodeTree() ordered.Set[*Inode] {
	return ordered.NewSet(func(a, b *Inode) bool {
		if a.Parent != b.Parent {
			return a.Parent < b.Parent
		}
		return a.Name < b.Name
	})
}

// Child returns what has a name in a directory, nil for nothing.
func (t *Tree) Child(parent uint64, name string) *Inode {
	key := t.keys.Get().(*Inode)
	key.Parent, key.Name = parent, name
	n, _ := t.inodes.Get(key)
	key.Name = ""
	t.keys.Put(key)
	return n
}

// Len returns how many names there are, without the root.
func (t *Tree) Len() int { return t.inodes.Len() }

// Files returns how many of the names are files.
func (t *Tree) Files() int { return t.inodes.Len() - (t.dirs.Len() - 1) } // the root is in no directory

// NameBytes returns the length of all names together.
func (t *Tree) NameBytes() int64 { return t.nameBytes }

// Scan calls fn with every inode but the root, by parent and name, until it returns false.
func (t *Tree) Scan(fn func(*Inode) bool) { t.inodes.Scan(fn) }

// Children calls fn with what lies in a directory behind the name after ("" for all), by
// name, until it returns false.
func (t *Tree) Children(dir uint64, after string, fn func(*Inode) bool) {
	t.inodes.Ascend(&Inode{Parent: dir, Name: after}, func(n *Inode) bool {
		return n.Parent == dir && (n.Name == after || fn(n))
	})
}

func (t *Tree) root() *Inode {
	n, _ := t.dirs.Get(Root)
	return n
}

// Lookup finds the inode at path, to change it. A file in the middle of the path is
// not_directory, anything missing not_found.
func (t *Tree) Lookup(path dfs.Path) (*Inode, error) {
	current := t.root()
	names := path.Names()
	for i, name := range names {
		if !current.Directory {
			return nil, notDirectory(current, pathTo(names[:i]))
		}
		next := t.Child(current.ID, name)
		if next == nil {
			return nil, cmp.Or(t.checkNew(name), notFound(path))
		}
		current = next
	}
	return current, nil
}

// Directory finds the directory at path.
func (t *Tree) Directory(path dfs.Path) (*Inode, error) {
	n, err := t.Lookup(path)
	if err != nil {
		return nil, err
	}
	if !n.Directory {
		return nil, notDirectory(n, path.String())
	}
	return n, nil
}

// DirectoryByID finds a directory, also one below a hidden root.
func (t *Tree) DirectoryByID(id uint64) (*Inode, bool) { return t.dirs.Get(id) }

// Directories calls fn with every directory, also the hidden ones, until it returns false.
func (t *Tree) Directories(fn func(*Inode) bool) {
	t.dirs.Scan(func(_ uint64, n *Inode) bool { return fn(n) })
}

// File finds the file at path.
func (t *Tree) File(path dfs.Path) (*Inode, error) {
	n, err := t.Lookup(path)
	if err != nil {
		return nil, err
	}
	return n, n.CheckFile(path)
}

// missing checks that the directories of path that exist are directories, and
// returns the deepest of them and the names below it that do not exist.
func (t *Tree) missing(path dfs.Path) (*Inode, []string, error) {
	current := t.root()
	names := path.Names()
	for i, name := range names {
		next := t.Child(current.ID, name)
		if next == nil {
			return current, names[i:], t.checkNew(names[i:]...)
		}
		if !next.Directory {
			return nil, nil, notDirectory(next, pathTo(names[:i+1]))
		}
		current = next
	}
	return current, nil, nil
}

// firstChild returns the first entry of a directory, nil when it is empty.
func (t *Tree) firstChild(dir uint64) (first *Inode) {
	key := t.keys.Get().(*Inode)
	defer t.keys.Put(key)
	key.Parent = dir
	t.inodes.Ascend(key, func(n *Inode) bool {
		if n.Parent == dir {
			first = n
		}
		return false
	})
	return first
}

// PathOf returns where a directory is; ok is false when it was deleted. Renames
// can make the path much longer than one that a caller may give.
func (t *Tree) PathOf(dir uint64) (path string, ok bool) {
	var few [16]string
	names, length := few[:0], 0 // from the end to the beginning
	for dir != Root {
		n, found := t.dirs.Get(dir)
		if !found {
			return "", false
		}
		names, length = append(names, n.Name), length+1+len(n.Name)
		dir = n.Parent
	}
	var text strings.Builder
	text.Grow(length)
	for _, name := range slices.Backward(names) {
		text.WriteByte('/')
		text.WriteString(name)
	}
	return text.String(), true
}

func notFound(path dfs.Path) error {
	return dfs.Errorf(dfs.NotFound, "there is no %s", path)
}

func pathTo(names []string) string { return "/" + strings.Join(names, "/") }

func notDirectory(n *Inode, path string) error {
	if n.Symlink {
		return isSymlink(path)
	}
	return dfs.Errorf(dfs.NotDirectory, "%s is a file, not a directory", path)
}

func isSymlink(path string) error {
	return dfs.Errorf(dfs.IsSymlink, "%s is a symbolic link; name what it leads to", path)
}

// checkNew refuses names that nothing new may have.
func (t *Tree) checkNew(names ...string) error {
	if t.Reserved && slices.Contains(names, dfs.SnapshotDir) {
		return dfs.Errorf(dfs.Invalid, "%s is where snapshots are read, and nothing in it can be changed; see 'dfs snapshot --help'", dfs.SnapshotDir)
	}
	return nil
}
