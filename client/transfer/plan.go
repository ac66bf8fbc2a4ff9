package transfer

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// plan is the work of a run, in its order.
type plan struct {
	directories  [][]*item // by depth
	small, large []*item   // files and links, up to smallFile bytes and beyond
	lookalikes   []*item   // names that differ from another only in Unicode form; copied one by one, after the others
	followers    []*item   // further names of hard-linked files; linked after all files are copied
	links        hardLinks
	bytes        int64 // that may have to be copied

	replacements []*item          // directories in the place of something else, and the other way round
	surplus      []*item          // what only the target has; a directory is deleted, and restored, as one
	removedFiles map[string]int64 // by the key of a replacement or surplus item: the files and links it removes
}

// plan sorts the scanned items into the phases of the run. It refuses to delete on behalf of an empty source, and
// plans no deletion if there would be more than MaxDelete.
func (r *run) plan(ctx context.Context) (*plan, error) {
	p := &plan{removedFiles: make(map[string]int64), links: newHardLinks()}
	if r.Delete {
		r.planDeletion(p)
	}
	var files, deletions int64
	for _, n := range p.removedFiles {
		files += n
		deletions += max(n, 1) // an empty directory counts too
	}
	// A source without files must not delete files. If it has nothing but its top, it must not delete directories
	// either.
	onlyTop := len(r.inSource) == 1
	destructive := files > 0 || (deletions > 0 && onlyTop)
	if destructive && !r.AllowEmptySource && !r.sourceHasFiles() {
		return nil, dfs.Errorf(dfs.Invalid, "the source %s is empty or has no files to copy, so %d files in %s would be deleted; nothing was changed: check that the source is mounted, or pass --allow-empty-source", r.source.path(top), files, r.target.path(top))
	}
	tooMany := r.MaxDelete != nil && deletions > *r.MaxDelete
	if tooMany {
		p.surplus = nil
		r.fail(ctx, r.target.path(top), dfs.Errorf(dfs.Invalid, "nothing is deleted in %s: that would be %d files, and --max-delete allows %d", r.target.path(top), deletions, *r.MaxDelete))
	}
	planned := make(map[string]bool) // directories
	for _, key := range slices.Sorted(maps.Keys(r.inSource)) {
		if dir := path.Dir(key); dir != top && !planned[dir] { // its directory was refused
			continue
		}
		it := r.inSource[key]
		if err := r.admit(p, it, tooMany); err != nil {
			r.fail(ctx, r.target.path(key), err)
			continue
		}
		r.add(p, it)
		if it.mode.IsDir() {
			planned[key] = true
		}
	}
	return p, nil
}

func (l *listing) sourceHasFiles() bool {
	for _, it := range l.inSource {
		if !it.mode.IsDir() {
			return true
		}
	}
	return false
}

// changesType tells whether only one side has a directory at a key.
func (l *listing) changesType(key string) bool {
	it, old := l.inSource[key], l.inTarget[key]
	return it != nil && old != nil && it.mode.IsDir() != old.mode.IsDir()
}

// planDeletion finds what Delete removes from the target. It puts the topmost entry of each subtree that the source
// lacks into p.surplus, and counts in p.removedFiles the files of each subtree that is removed or replaced.
func (r *run) planDeletion(p *plan) {
	isObsolete := func(key string) bool { // the target's entry at key is removed or replaced
		if key == top || r.protected[key] {
			return false
		}
		return r.inSource[key] == nil || (r.changesType(key) && r.Existing == Overwrite)
	}
	for key, old := range r.inTarget {
		if !isObsolete(key) {
			continue
		}
		topmost := key
		for isObsolete(path.Dir(topmost)) {
			topmost = path.Dir(topmost)
		}
		if topmost == key && r.inSource[key] == nil {
			p.surplus = append(p.surplus, old)
		}
		files := p.removedFiles[topmost]
		if !old.mode.IsDir() {
			files++
		}
		p.removedFiles[topmost] = files // also stores 0, so that a subtree without files is counted as a deletion
	}
	slices.SortFunc(p.surplus, func(a, b *item) int { return strings.Compare(a.key, b.key) })
}

// admit returns an error if an item cannot be written. It also sets the item's replacement: that of its directory, or
// a new one if only one side has a directory at its key. tooMany says that the deletions exceed MaxDelete.
func (r *run) admit(p *plan, it *item, tooMany bool) error {
	old := r.inTarget[it.key]
	if it.key != top {
		it.replacement = r.inSource[path.Dir(it.key)].replacement
	}
	unreadable := r.unscanned[it.key] && !it.mounted // a mount point is unscanned on purpose
	if old == nil {
		err := r.target.accepts(it)
		// An incomplete replacement is not swapped in.
		if it.replacement != nil && (err != nil || unreadable) {
			it.replacement.failed.Store(true)
		}
		if err != nil {
			return isolated{err}
		}
	}
	if !r.changesType(it.key) {
		return nil
	}
	advice := ""
	switch {
	case !r.Delete || r.Existing != Overwrite:
		advice = "remove it first, or use sync --delete"
	case r.protected[it.key]:
		advice = "it is or holds something that is excluded, so remove it yourself"
	case tooMany:
		advice = "raise --max-delete"
	case unreadable:
		advice = "it stays until the source can be read"
	default:
		it.replacement = &replacement{key: it.key, staged: stagingKey(r.target, it.key)}
		p.replacements = append(p.replacements, it)
		return nil
	}
	return dfs.Errorf(dfs.Exists, "%s is in the way: only one side has a directory there; %s", r.target.path(it.key), advice)
}

// add puts an item into its phase of the plan, and counts the bytes that it may need.
func (r *run) add(p *plan, it *item) {
	composed := norm.NFC.String(it.key)
	twin := composed != it.key && r.inSource[composed] != nil // the source also has the name in its composed form
	if twin {
		r.notice(r.source.path(it.key), fmt.Errorf("%+q and %+q differ only in their Unicode form; they stay two names here, but some file systems take them for one", it.key, composed))
	}
	switch {
	case it.mode.IsDir():
		depth := 0
		if it.key != top {
			depth = 1 + strings.Count(it.key, "/")
		}
		for len(p.directories) <= depth {
			p.directories = append(p.directories, nil)
		}
		p.directories[depth] = append(p.directories[depth], it)
	case twin:
		p.lookalikes = append(p.lookalikes, it)
	case r.registerLinks(p, it):
		p.followers = append(p.followers, it)
		return // a hard link moves no bytes
	case it.size > smallFile:
		p.large = append(p.large, it)
	default:
		p.small = append(p.small, it)
	}
	if !r.looksSame(it, r.inTarget[it.key]) {
		p.bytes += it.size
	}
}
