//go:build linux

package delegation

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

const topInode = 1

// tree is a model of the namespace, by inode. One is what the cluster has, and another what programs were told.
type tree map[uint64]entry

type entry struct {
	parent    uint64
	name      string
	directory bool
	mode      string
	content   int
	version   uint64
}

func newTree() tree { return tree{topInode: {name: "top", directory: true}} }

func rejection(code client.Code) error { return dfs.Errorf(dfs.Code(code), "%w", code) }

func (t tree) path(id uint64) string {
	if id == 0 {
		return "/"
	}
	return path.Join(t.path(t[id].parent), t[id].name)
}

func (t tree) children(dir uint64) (ids []uint64) {
	for id, e := range t {
		if e.parent == dir {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

func (t tree) find(at dfs.Ref) (uint64, error) {
	if !t[at.Dir].directory {
		return 0, rejection(client.ErrConflict)
	}
	found := at.Dir
	if at.Name != "" {
		found = 0
		for id, e := range t {
			if e.parent == at.Dir && e.name == at.Name {
				found = id
			}
		}
	}
	switch {
	case at.Inode != 0 && at.Inode != found:
		return 0, rejection(client.ErrConflict)
	case found == 0:
		return 0, rejection(client.ErrNotFound)
	}
	return found, nil
}

// apply makes a change, and returns the inode that it concerns. Something new has the number in o.At.
func (t tree) apply(o inodes.Operation) (uint64, error) {
	mode, setsMode := o.Attributes.Get(dfs.AttrMode)
	if o.Kind == inodes.OperationCreate || o.Kind == inodes.OperationMkdir {
		switch _, err := t.find(dfs.Ref{Dir: o.At.Dir, Name: o.At.Name}); client.CodeOf(err) {
		case "":
			return 0, rejection(client.ErrExists)
		case client.ErrConflict:
			return 0, err
		}
		t[o.At.Inode] = entry{parent: o.At.Dir, name: o.At.Name, directory: o.Kind == inodes.OperationMkdir, mode: mode, version: o.At.Inode}
		return o.At.Inode, nil
	}
	id, err := t.find(o.At)
	e := t[id]
	switch {
	case err != nil:
		return 0, err
	case o.Kind == inodes.OperationSetattr:
		if setsMode {
			e.mode = mode
		}
		t[id] = e
	case e.directory && o.Kind == inodes.OperationUnlink:
		return 0, rejection(client.ErrIsDirectory)
	case !e.directory && o.Kind == inodes.OperationRmdir:
		return 0, rejection(client.ErrNotDirectory)
	case len(t.children(id)) > 0:
		return 0, rejection(client.ErrNotEmpty)
	default:
		delete(t, id)
	}
	return id, nil
}

// move never replaces anything.
func (t tree) move(from, to dfs.Ref) (uint64, error) {
	id, err := t.find(from)
	if err != nil {
		return 0, err
	}
	if _, err := t.find(to); err == nil {
		return 0, rejection(client.ErrExists)
	}
	e := t[id]
	e.parent, e.name = to.Dir, to.Name
	t[id] = e
	return id, nil
}

func (t tree) write(id uint64, content int) {
	e := t[id]
	e.content = content
	e.version += 1 << 32
	t[id] = e
}

func withMode(mode string) client.Attributes {
	attributes, _ := client.NewAttributes(map[string]string{dfs.AttrMode: mode}) // the tests use valid ones
	return attributes
}

func (t tree) inode(id, index uint64) inodes.Inode {
	e := t[id]
	info := inodes.Inode{Name: e.name, Path: t.path(id), Type: client.TypeFile, Inode: id, Version: e.version, Index: index, Subdirectories: -1}
	if e.directory {
		info.Type, info.Version = client.TypeDirectory, 0
	}
	if e.mode != "" {
		info.Attributes = withMode(e.mode)
	}
	return info
}

func (t tree) String() string {
	var lines []string
	for _, id := range slices.Sorted(maps.Keys(t)) {
		lines = append(lines, fmt.Sprint(id, " ", t.path(id), " ", t[id].mode, " ", t[id].content))
	}
	return fmt.Sprintf("%q", lines)
}
