//go:build linux

package delegation

import (
	"path"
	"time"
)

const (
	maxWorkArea = 1 << 14 // directories
	// minBranches is in how many subdirectories programs must work before that counts as reading in the parent. A
	// program that lists nothing, like rsync, works only in the leaves of a tree.
	minBranches = 4
)

// workArea is the directories in which programs have worked without a break. It keeps a delegation from widening
// to a directory that merely lies above two unrelated trees, and with it to all else in there. Delegator.mu guards it.
type workArea struct {
	dirs   map[string]work // by path, with all above them
	latest time.Time
}

// work is what programs have done in and below a directory.
type work struct {
	visited, changed bool
	branches         int // subdirectories in or below which they have worked
}

func (a *workArea) add(dir string, changed bool) {
	if len(a.dirs) >= maxWorkArea || time.Since(a.latest) > idleFor {
		a.dirs = make(map[string]work)
	}
	a.latest = time.Now()
	done, known := a.dirs[dir]
	a.dirs[dir] = work{true, done.changed || changed, done.branches}
	for !known && dir != "/" {
		dir = path.Dir(dir)
		done, known = a.dirs[dir]
		done.branches++
		a.dirs[dir] = done
	}
}

// justifies tells whether a delegation may widen to w.top. Programs must have changed something in that directory
// itself. For a read delegation it is enough that they have read there, or worked below minBranches of its
// subdirectories. The root of the cluster never qualifies: the trees in it count as unrelated.
func (a *workArea) justifies(w wish) bool {
	done := a.dirs[w.top]
	return w.top != "/" && (done.changed || !w.write && (done.visited || done.branches >= minBranches))
}
