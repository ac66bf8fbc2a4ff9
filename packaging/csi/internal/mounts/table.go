//go:build linux

package mounts

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// Flags are the mount flags in which a bind mount can differ from its source.
type Flags struct{ ReadOnly, NoExec bool }

// Mount is a row of the mount table.
type Mount struct {
	Path   string
	Device uint64 // the same for a mount and all its bind mounts
	Root   string // the directory of the cluster; "" for another file system
	Flags

	whole      bool // not a bind mount of a subdirectory
	id, parent int  // the kernel's IDs of this mount, and of the one that it lies on
}

// IsDFS tells whether 'dfs mount' has made the mount.
func (m Mount) IsDFS() bool { return m.Root != "" }

// Table is the mounts of this process at one time.
type Table []Mount

// Read returns the mount table.
func Read() (Table, error) {
	rows, err := mountinfo.GetMounts(nil)
	if err != nil {
		return nil, fmt.Errorf("the mount table cannot be read: %w", err)
	}
	table := make(Table, len(rows))
	for i, row := range rows {
		options := strings.Split(row.Options, ",")
		table[i] = Mount{
			Path:   row.Mountpoint,
			Device: unix.Mkdev(uint32(row.Major), uint32(row.Minor)),
			Flags:  Flags{ReadOnly: slices.Contains(options, "ro"), NoExec: slices.Contains(options, "noexec")},
			whole:  row.Root == "/",
			id:     row.ID,
			parent: row.Parent,
		}
		if row.FSType == "fuse.dfs" {
			table[i].Root = strings.TrimPrefix(row.Source, "dfs:")
		}
	}
	return table, nil
}

// Resolve returns a path as the mount table has it, with the symbolic links in its parent resolved. It does not touch
// the last component, because a mount there may be dead.
func Resolve(path string) string {
	path = filepath.Clean(path)
	parent, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return path // nothing is mounted there
	}
	return filepath.Join(parent, filepath.Base(path))
}

// layers returns all mounts at a path.
func (t Table) layers(path string) Table {
	return slices.DeleteFunc(slices.Clone(t), func(m Mount) bool { return m.Path != path })
}

// At returns the mount that is seen at a path: the one on top, if there are several.
func (t Table) At(path string) (Mount, bool) {
	layers := t.layers(path)
	for _, m := range slices.Backward(layers) {
		covered := slices.ContainsFunc(layers, func(above Mount) bool { return above.parent == m.id })
		if !covered {
			return m, true
		}
	}
	return Mount{}, false
}

// Targets returns the other paths at which the whole of a mount is bound. The mount itself may be gone.
func (t Table) Targets(source Mount) (paths []string) {
	for _, m := range t {
		sameFileSystem := m.Device == source.Device && m.Root == source.Root
		if sameFileSystem && m.whole && m.Path != source.Path {
			paths = append(paths, m.Path)
		}
	}
	return paths
}
