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
	files        map[string]int64 // by the key of a replacement or surplus item: the files and links it removes
}

// plan sorts the scanned items into the phases of the run. It refuses to delete on behalf of an empty source, and
// plans no deletion if there would be more than MaxDelete.
func (r *run) plan(ctx context.Context) (*plan, error) {
	p := &plan{files: make(map[string]int64), links: newHardLinks()}
	if r.Delete {
		r.planDeletion(p)
	}
	var files, deletions int64
	for _, n := range p.files {
		files, deletions = files+n, deletions+max(n, 1) // an empty directory counts too
	}
	// A source without files must not delete files. If it has nothing but its top, it must not delete directories
	// either.
	if !r.AllowEmptySource && !r.sourceHasFiles() && (files > 0 || deletions > 0 && len(r.wanted) == 1) {
		return nil, dfs.Errorf(dfs.Invalid, "the source %s is empty or has no files to copy, so %d files in %s would be deleted; nothing was changed: check that the source is mounted, or pass --allow-empty-source", r.source.path(top), files, r.target.path(top))
	}
	tooMany := r.MaxDelete != nil && deletions > *r.MaxDelete
	if tooMany {
		p.surplus = nil
		r.fail(ctx, r.target.path(top), dfs.Errorf(dfs.Invalid, "nothing is deleted in %s: that would be %d files, and --max-delete allows %d", r.target.path(top), deletions, *r.MaxDelete))
	}
	planned := make(map[string]bool) // directories
	for _, key := range slices.Sorted(maps.Keys(r.wanted)) {
		if key != top && path.Dir(key) != top && !planned[path.Dir(key)] { // its directory was refused
			continue
		}
		it := r.wanted[key]
		if err := r.admit(p, it, tooMany); err != nil {
			r.fail(ctx, r.target.path(key), err)
			continue
		}
		if r.add(p, it); it.mode.IsDir() {
			planned[key] = true
		}
	}
	return p, nil
}

func (l *listing) sourceHasFiles() bool {
	for _, it := range l.wanted {
		if !it.mode.IsDir() {
			return true
		}
	}
	return false
}

// changesType tells whether only one side has a directory at a key.
func (l *listing) changesType(key string) bool {
	it, old := l.wanted[key], l.found[key]
	return it != nil && old != nil && it.mode.IsDir() != old.mode.IsDir()
}

// planDeletion finds what Delete removes from the target. It puts the topmost entry of each subtree that the source
// lacks into p.surplus, and counts in p.files the files of each subtree that is removed or replaced.
func (r *run) planDeletion(p *plan) {
	goes := func(key string) bool { // the target's entry at key is removed or replaced
		return key != top && !r.protected[key] && (r.wanted[key] == nil || r.changesType(key) && r.Existing == Overwrite)
	}
	for key, old := range r.found {
		if !goes(key) {
			continue
		}
		for goes(path.Dir(key)) { // climb to the topmost entry that goes
			key = path.Dir(key)
		}
		if key == old.key && r.wanted[key] == nil {
			p.surplus = append(p.surplus, old)
		}
		files := p.files[key]
		if !old.mode.IsDir() {
			files++
		}
		p.files[key] = files
	}
	slices.SortFunc(p.surplus, func(a, b *item) int { return strings.Compare(a.key, b.key) })
}

// admit returns why an item cannot be written. Otherwise it notes the replacement that the item
// is a part of, if any.
func (r *run) admit(p *plan, it *item, tooMany bool) error {
	old := r.found[it.key]
	if it.key != top {
		it.replacement = r.wanted[path.Dir(it.key)].replacement
	}
	if old == nil {
		err := r.target.accepts(it)
		// An incomplete replacement is not swapped in.
		if it.replacement != nil && (err != nil || r.unknown[it.key] && !it.mounted) {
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
	case r.unknown[it.key] && !it.mounted:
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
	twin := composed != it.key && r.wanted[composed] != nil // the source also has the name in its composed form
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
	case r.follows(p, it):
		p.followers = append(p.followers, it)
		return
	case it.size > smallFile:
		p.large = append(p.large, it)
	default:
		p.small = append(p.small, it)
	}
	if !r.looksSame(it, r.found[it.key]) {
		p.bytes += it.size
	}
}
