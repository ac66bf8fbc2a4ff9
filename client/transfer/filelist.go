package transfer

import (
	"path"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// reach is how much a line of a file list selects: only the path itself, also the entries of that directory, or its
// whole subtree. A path that is not listed has the reach nothing.
type reach int

const (
	nothing reach = iota
	itself
	entries
	subtree
)

// fileList is Filter.Files. The nil fileList has every path.
type fileList struct {
	listed  map[string]reach
	parents map[string]bool // the directories above what is listed
}

func newFileList(f Filter) (*fileList, error) {
	if f.Files == nil {
		return nil, nil
	}
	l := &fileList{listed: make(map[string]reach), parents: make(map[string]bool)}
	for _, line := range f.Files {
		key := path.Clean("./" + line)
		if line == "" || key == ".." || strings.HasPrefix(key, "../") {
			return nil, dfs.Errorf(dfs.Invalid, "%.200q in the list of files is not a path within the source", line)
		}
		lineReach := itself
		if f.RecurseFiles {
			lineReach = subtree
		} else if strings.HasSuffix(line, "/") || strings.HasSuffix(line, "/.") || key == top {
			lineReach = entries
		}
		l.listed[key] = max(l.listed[key], lineReach)
		for key != top {
			key = path.Dir(key)
			l.parents[key] = true
		}
	}
	return l, nil
}

// leadsTo tells whether an entry is listed, or is a directory above a listed path. It is false for the nil fileList.
func (l *fileList) leadsTo(it *item) bool {
	if l == nil {
		return false
	}
	return l.listed[it.key] != nothing || (l.parents[it.key] && it.mode.IsDir())
}

// contains tells whether a key is part of the content of a listed directory. It is true for the nil fileList.
func (l *fileList) contains(key string) bool {
	if l == nil || l.listed[path.Dir(key)] == entries {
		return true
	}
	for key != top {
		key = path.Dir(key)
		if l.listed[key] == subtree {
			return true
		}
	}
	return false
}

// omitsContent tells whether a directory is listed, but nothing in it is.
func (l *fileList) omitsContent(key string) bool { return l.listed[key] == itself && !l.parents[key] }

// missing returns the listed paths that a scan has not found, except those at or below a key that it has skipped.
func (l *fileList) missing(found map[string]*item, skipped map[string]bool) (keys []string) {
	if l == nil {
		return nil
	}
	for key := range l.listed {
		above := key
		for above != top && !skipped[above] {
			above = path.Dir(above)
		}
		if found[key] == nil && !skipped[above] {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}
