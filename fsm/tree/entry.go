package tree

import (
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Entry is a file or directory as a reader sees it.
type Entry struct {
	Path        string
	Name        string
	Inode       uint64
	Directory   bool
	MTime       time.Time
	Size        int64 // bytes
	Replication int
	ChunkSize   int64 // bytes
	Chunks      int
	Version     uint64 // changes with the content
	Symlink     bool
	Implicit    bool // a directory that nobody has made on purpose
	Attributes  dfs.Attributes
	Layout      uint64 // like Version, but compaction changes it too; 0 while it is the Version
	Mapped      bool   // it has an extent map, and Chunks counts the extents
	Holes       int64  // bytes
	Links       int    // the names of a file with hard links, else 0
	Closed      bool   // the reader may not open it, so Attributes has only what dfs.Attributes.OfStat keeps
}

// Entry shows the inode as it stands at path.
func (n *Inode) Entry(path string) Entry {
	return Entry{
		Path: path, Name: n.Name, Inode: n.ID, Directory: n.Directory, MTime: time.UnixMilli(n.MTime),
		Size: n.Size, Replication: int(n.Replication), ChunkSize: int64(n.ChunkSize), Chunks: n.ChunkCount(),
		Version: n.Version(), Symlink: n.Symlink, Implicit: n.Implicit, Attributes: n.Attributes(),
		Layout: n.getMore().layout, Mapped: n.Mapped(), Holes: n.Holes(), Links: n.Links(),
	}
}

// Page returns up to limit entries of the directory at path whose names come
// after the name after ("" for the first page), and whether there are more.
func (t *Tree) Page(path dfs.Path, after string, limit int) (entries []Entry, more bool, err error) {
	dir, err := t.ResolveDirectory(path)
	if err != nil {
		return nil, false, err
	}
	prefix := path.String()
	if !path.IsRoot() {
		prefix += "/"
	}
	t.List(dir, after, func(n Ref) bool {
		if len(entries) == limit {
			more = true
			return false
		}
		entries = append(entries, n.Entry(prefix+n.Name))
		return true
	})
	return entries, more, nil
}

// Names calls fn with the name and the attributes of each entry that Page would return, until
// it returns false. It allocates nothing for an entry.
func (t *Tree) Names(path dfs.Path, after string, fn func(string, dfs.Attributes) bool) error {
	dir, err := t.ResolveDirectory(path)
	if err == nil {
		t.List(dir, after, func(n Ref) bool { return fn(n.Name, n.Attributes()) })
	}
	return err
}

// ListKeys calls fn with what lies below a directory, in the byte order of whole keys, until it returns false.
// The Name of each entry is its key: its path relative to the directory, with a trailing slash for a
// subdirectory. Only keys that begin with prefix and sort behind after are listed.
//
// With shallow, the content of a listed subdirectory is left out, as with the delimiter "/" of S3. The content
// of a subdirectory is also left out if enters, which may be nil, returns false for it.
func (t *Tree) ListKeys(path dfs.Path, prefix, after string, shallow bool, enters func(dir *Inode) bool, fn func(Entry) bool) error {
	dir, err := t.ResolveDirectory(path)
	if err != nil {
		return err
	}
	above := strings.TrimSuffix(path.String(), "/") + "/"
	descends := func(key string, subdir *Inode) bool {
		leadsToPrefix := strings.HasPrefix(prefix, key)
		if shallow && !leadsToPrefix {
			return false
		}
		return enters == nil || enters(subdir)
	}
	from := max(prefix, after+"\x00") // after+"\x00" is the first key behind after
	t.Keys(dir, from, descends, func(key string, r Ref) bool {
		if !strings.HasPrefix(key, prefix) { // the walk has passed all keys with the prefix
			return false
		}
		entry := r.Entry(above + strings.TrimSuffix(key, "/"))
		entry.Name = key
		return fn(entry)
	})
	return nil
}

// DirectoriesWith returns the paths of the directories that have an attribute. It scans all directories, so call
// it on a copy of the state, where it holds up no command.
func (ix *index) DirectoriesWith(attribute string) (found []dfs.Path) {
	for n := range ix.Directories {
		if _, has := n.Attributes().Get(attribute); has {
			text, reachable := ix.PathOf(n.ID)
			if path, err := dfs.ParsePath(text); reachable && err == nil {
				found = append(found, path)
			}
		}
	}
	return found
}
