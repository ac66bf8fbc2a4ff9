//go:build linux

package delegation

import (
	"path"
	"time"
)

const (
	maxWorkArea = 1 << 14 // directories
	// Work below minBranches subdirectories of a directory counts as reading in that directory. Otherwise a program
	// that lists nothing, like rsync, would seem to work only in the leaves of a tree.
	minBranches = 4
)

// workArea is the directories in which programs have worked without a break. It keeps a delegation from widening
// to a directory that merely lies above two unrelated trees, and with it to all else in there. Delegator.mu guards it.
type workArea struct {
	dirs   map[string]work // by path; it includes all ancestors of each directory
	latest time.Time
}

// work is what programs have done in and below a directory.
type work struct {
	visited, changed bool
	branches         int // subdirectories in or below which they have worked
}

// add records a read or a change in a directory. It starts afresh after a break, or when the area is full.
func (a *workArea) add(dir string, changed bool) {
	if len(a.dirs) >= maxWorkArea || time.Since(a.latest) > idleTimeout {
		a.dirs = make(map[string]work)
	}
	a.latest = time.Now()
	done, known := a.dirs[dir]
	a.dirs[dir] = work{visited: true, changed: done.changed || changed, branches: done.branches}
	// A new directory is one more branch of its parent, which may be new in turn.
	for !known && dir != "/" {
		dir = path.Dir(dir)
		done, known = a.dirs[dir]
		done.branches++
		a.dirs[dir] = done
	}
}

// justifies tells whether a delegation may widen to want.top. Programs must have changed something in that directory
// itself. For a read delegation it is enough that they have read there, or worked below minBranches of its
// subdirectories. The root of the cluster never qualifies: the trees in it count as unrelated.
func (a *workArea) justifies(want scope) bool {
	done := a.dirs[want.top]
	read := done.visited || done.branches >= minBranches
	enough := done.changed || (read && !want.write)
	return enough && want.top != "/"
}
