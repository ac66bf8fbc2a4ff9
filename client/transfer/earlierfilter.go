package transfer

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
)

// earlierFilter reads the rules of a Filter as releases up to 0.5.0 did. It decides nothing: it
// finds out whether a script that was written for them now gets another result.
type earlierFilter struct {
	excludes, includes []string

	tookFile   bool  // the earlier rules have selected a file
	difference error // the first
}

func newEarlierFilter(rules []*rule) *earlierFilter {
	f := new(earlierFilter)
	for _, r := range rules {
		if r.Include {
			f.includes = append(f.includes, r.Pattern)
		} else {
			f.excludes = append(f.excludes, r.Pattern)
		}
	}
	return f
}

func (f *earlierFilter) leavesOut(key string, isDir bool) bool {
	matches := func(pattern string) bool {
		pattern, dirsOnly := strings.CutSuffix(pattern, "/")
		if dirsOnly && !isDir {
			return false
		}
		if !strings.Contains(pattern, "/") {
			return doublestar.MatchUnvalidated(pattern, path.Base(key))
		}
		return doublestar.MatchUnvalidated(strings.TrimPrefix(pattern, "/"), key)
	}
	if slices.ContainsFunc(f.excludes, matches) {
		return true
	}
	return !isDir && len(f.includes) > 0 && !slices.ContainsFunc(f.includes, matches)
}

// compare is told today's decision about an entry.
func (f *earlierFilter) compare(key string, isDir, leftOut bool) {
	if f.difference != nil && f.tookFile {
		return
	}
	wasLeftOut := f.leavesOut(key, isDir)
	if !wasLeftOut && !isDir {
		f.tookFile = true
	}
	if wasLeftOut == leftOut || f.difference != nil {
		return
	}
	change := "select %q, which dfs 0.5.0 left out"
	if leftOut {
		change = "leave out %q, which dfs 0.5.0 selected"
	}
	f.difference = fmt.Errorf("the patterns "+change+"; they follow rsync now: start one with / for the top of the tree, or with **/ for any depth", key)
}

// changedResult returns a notice if the rules have decided otherwise than in 0.5.0, or nil.
func (m *matcher) changedResult() error {
	hasExceptions := !m.selects && len(m.earlier.includes) > 0
	if hasExceptions && !m.earlier.tookFile { // written for rsync: no earlier script can have used them
		return nil
	}
	return m.earlier.difference
}
