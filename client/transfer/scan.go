package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// listing is what the scans of both trees have found. It does not change afterwards.
type listing struct {
	wanted, found map[string]*item // in the source, in the target
	// unknown has the keys of the source below which the scan could not look, or was not to.
	unknown map[string]bool
	// protected has the keys of the target that are left out, or hold something that is.
	protected map[string]bool
	leftovers map[string]*item // temporary entries in the target
}

// scanner makes a listing.
type scanner struct {
	listing
	*reporter
	Options
	source, target tree
	rules          *matcher        // the patterns of the Filter
	list           *fileList       // Filter.Files; nil if all paths take part
	skipped        map[string]bool // keys of the file list that are left out for another reason
	hollow         bool            // the user was told that listed directories are copied without their content
}

// scan reads both trees and applies the filter. It fails if a pattern seems to be a mistake.
func scan(ctx context.Context, source, target tree, o Options, r *reporter) (listing, error) {
	rules, errRules := newMatcher(o.Filter)
	list, errList := newFileList(o.Filter)
	if err := cmp.Or(errRules, errList); err != nil {
		return listing{}, err
	}
	s := &scanner{reporter: r, Options: o, source: source, target: target, rules: rules, list: list, skipped: make(map[string]bool)}
	s.listing = listing{make(map[string]*item), make(map[string]*item), make(map[string]bool), make(map[string]bool), make(map[string]*item)}
	roots := source.spellings() // a pattern that begins with one of these paths is suspect
	name := path.Base(roots[0]) // rsync has it in every path, unless SRC ends in a slash
	targets := target.spellings()
	if !o.Delete { // the third, relative spelling is often a name in the tree too; suspect it only with Delete
		targets = targets[:2]
	}
	rules.suspect(slices.Concat(roots, targets, []string{name, "/" + name}))
	if err := s.scanSource(ctx); err != nil {
		return listing{}, err
	}
	if err := s.scanTarget(ctx); err != nil {
		return listing{}, err
	}
	if err := rules.mistake(); err != nil {
		return listing{}, err
	}
	return s.listing, s.place(ctx) // place finds whose permissions an upload inherits
}

func (s *scanner) scanSource(ctx context.Context) error {
	var errTop error
	err := s.source.scan(ctx, !s.SourceAsIs, s.visitSource, func(key string, err error) {
		switch {
		case key == top:
			errTop = err
		// It cannot be read, but the filter leaves it out anyway.
		case s.wanted[key] == nil && (s.rules.excludes(key, true) || !s.list.contains(key) && !s.list.names(&item{key: key, mode: fs.ModeDir})):
			s.unknown[key] = true
		case s.source.vanished(ctx, key, err):
			s.unknown[key], s.skipped[key] = true, true
			s.noticeVanished(s.source.path(key))
		default:
			s.unknown[key], s.skipped[key] = true, true
			s.fail(ctx, s.source.path(key), err)
		}
	})
	switch root := s.wanted[top]; {
	case err != nil || errTop != nil || root == nil:
		return cmp.Or(err, errTop)
	case root.isSpecial():
		return dfs.Errorf(dfs.Invalid, "%s is a device, a socket or a named pipe, and cannot be stored as a file", s.source.path(top))
	case !root.mode.IsDir() && s.list != nil:
		return dfs.Errorf(dfs.NotDirectory, "%s is not a directory, and a list of files needs one", s.source.path(top))
	case root.mode.IsDir():
		for _, warning := range s.rules.warnings() {
			s.notice(s.source.path(top), warning)
		}
	}
	for _, key := range s.list.missing(s.wanted, s.skipped) {
		name := s.source.path(key)
		s.fail(ctx, name, isolated{dfs.Errorf(dfs.NotFound, "%s is in the list of files, but does not exist or is behind a symbolic link", name)})
	}
	return nil
}

func (r *reporter) noticeVanished(name string) {
	r.count(&r.summary.Skipped, 1)
	r.notice(name, fmt.Errorf("skipped %s: it has vanished", name))
}

// visitSource records an entry of the source as wanted, unless the filter leaves it out.
func (s *scanner) visitSource(it *item) (descend bool) {
	if it.key == top {
		if it.mode.IsDir() || !s.rules.excludes(path.Base(s.source.path(top)), false) {
			s.wanted[top] = it
		}
		it.unlisted = s.list != nil && s.list.listed[top] == nothing
		return true
	}
	named := s.list.names(it) // the file list has it, or something below it
	switch name := s.source.path(it.key); {
	case !named && !s.list.contains(it.key): // outside the file list
		if dir := path.Dir(it.key); !s.hollow && s.list.isHollow(dir) {
			s.hollow = true
			s.notice(s.source.path(dir), fmt.Errorf("listed directories such as %s are copied without their content; -r copies that too", dir))
		}
	case client.IsPartial(it.key) || s.rules.excludes(it.key, it.mode.IsDir()): // temporary or excluded: left out silently
	case it.isSkipped(s.Preserve):
		s.count(&s.summary.Skipped, 1)
		s.notice(name, fmt.Errorf("skipped %s: it is a device, a socket or a named pipe", name))
	case s.OneFileSystem && it.mounted: // the mount point is copied, but not its content
		s.wanted[it.key], s.unknown[it.key] = it, true
	default:
		s.wanted[it.key] = it
		return true
	}
	if named {
		s.skipped[it.key] = true
	}
	return false
}

func (s *scanner) scanTarget(ctx context.Context) error {
	it := s.wanted[top]
	if it == nil { // a file that the filter leaves out
		return nil
	}
	err := s.target.scan(ctx, !s.TargetAsIs && it.mode.IsDir(), s.visitTarget, func(key string, err error) {
		if s.target.vanished(ctx, key, err) {
			return
		}
		// An unreadable entry is never deleted. It is a failure only if the run would have written or deleted it.
		if s.protect(key); s.wanted[key] != nil || s.Delete && s.list.contains(key) && !s.rules.excludes(key, true) {
			s.fail(ctx, s.target.path(key), err)
		}
	})
	switch old := s.found[top]; {
	case old == nil && errors.Is(err, fs.ErrNotExist): // the target does not exist yet
		return nil
	case old != nil && it.mode.IsDir() != old.mode.IsDir():
		return dfs.Errorf(dfs.Invalid, "of %s and %s one is a directory and the other is not; name two of a kind", s.source.path(top), s.target.path(top))
	}
	return err
}

// visitTarget records an entry of the target. An entry that the filter leaves out, or whose source could not be
// read, is protected from deletion, together with the directories above it.
func (s *scanner) visitTarget(old *item) (descend bool) {
	it := s.wanted[old.key]
	switch {
	case old.key == top: // always recorded
	case client.IsPartial(old.key):
		s.leftovers[old.key] = old
		return false
	case it == nil && (s.unknown[old.key] || !s.list.contains(old.key) || s.leavesOut(old)):
		s.protect(old.key)
		return false
	case it != nil && it.mode.IsDir() != old.mode.IsDir() && s.leavesOut(old): // in the way, but excluded
		s.found[old.key] = old
		s.protect(old.key)
		return false
	}
	s.found[old.key] = old
	if it == nil || !it.mode.IsDir() {
		return s.Delete // its content matters only if it is to be deleted
	}
	return !s.unknown[old.key]
}

func (s *scanner) leavesOut(old *item) bool {
	return s.rules.excludes(old.key, old.mode.IsDir()) || s.OneFileSystem && old.mounted
}

func (s *scanner) protect(key string) {
	for s.protected[key] = true; key != top; key = path.Dir(key) {
		s.protected[path.Dir(key)] = true
	}
}
