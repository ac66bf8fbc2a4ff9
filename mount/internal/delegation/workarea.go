//go:build linux

package delegation

import (
	"path"
	"time"
)

const (
	maxWorkArea = 1 << 14 // directories
	// minBranches is below how many subdirectories programs must work until that counts as reading in their
	// parent. One that lists nothing, like rsync, works only in the leaves of a tree.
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

// justifies tells whether programs have worked in the top of a delegation, and not only in a few trees below it.
// What lies in the root of the cluster counts as unrelated.
func (a *workArea) justifies(w wish) bool {
	done := a.dirs[w.top]
	return w.top != "/" && (done.changed || !w.write && (done.visited || done.branches >= minBranches))
}
