package fsm

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/event"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// recordDeparture notes that the caller has deleted n, which was at path, or has moved it to another.
func (tx *transaction) recordDeparture(n *tree.Inode, path, to dfs.Path) {
	if bucket, _ := multipartOn(path); tx.level < dfs.Level012 || !bucket.IsZero() || n.IsFolder() {
		return
	}
	r := &event.Departure{Parent: n.Parent, Name: n.Name, Time: tx.clock, Key: tx.acting.Key(), To: to}
	if n.Directory {
		r.Directory, r.Permissions = n.ID, n.Attributes().Permissions()
	}
	tx.departures.Add(r)
}

// Departure is the last deletion or move of a path.
type Departure struct {
	*event.Departure
	Path    dfs.Path
	ShownTo dfs.Path // To, if the caller may read there

	in *standing
}

// standing is a directory that is or was at a path.
type standing struct {
	id          uint64
	permissions dfs.Attributes // its owner, mode and ACLs, now or when it left the path
	until       uint64         // the serial at which it left; what happened in it later, happened elsewhere
	parent      *standing      // nil for the root
}

// History is what is known of the deletions and moves at a path.
type History struct {
	Departures []Departure // the oldest first
	More       bool        // older ones of the names in the directory are left out
	Since      int64       // clock; those before may be forgotten
}

// History returns the last departure of a path and of each directory above it, and the newest limit of those of the names in it.
func (v View) History(path dfs.Path, limit int) (History, error) {
	if err := v.Authorize(dfs.RightWrite, path); err != nil {
		return History{}, err
	}
	if v.state.level < dfs.Level012 {
		return History{}, dfs.Errorf(dfs.Conflict, "deletions are recorded from level %d on, and the cluster is at level %d: see 'dfs admin upgrade status'", dfs.Level012, v.state.level)
	}
	h := History{Since: v.state.departures.Since}
	root, _ := v.state.tree.DirectoryByID(tree.Root)
	dirs, at := []*standing{{id: tree.Root, permissions: root.Attributes().Permissions(), until: math.MaxUint64}}, dfs.Root
	for _, name := range path.Names() {
		at, _ = at.Join(name) // it is a part of path
		var found []Departure
		dirs, found = v.state.descend(dirs, at)
		h.Departures = append(h.Departures, v.newestVisible(found, path, 1)...)
	}
	if v.May(dfs.RightRead, path) { // a policy may deny the listing
		inside := v.newestVisible(v.state.departuresIn(dirs, path), path, limit+1)
		h.More = len(inside) > limit
		h.Departures = append(h.Departures, inside[:min(limit, len(inside))]...)
	}
	slices.SortFunc(h.Departures, func(a, b Departure) int { return cmp.Compare(a.Serial, b.Serial) })
	return h, nil
}

// descend returns the directories that are or were at a path, and its departures, given those at its parent.
func (s *tables) descend(parents []*standing, path dfs.Path) (dirs []*standing, found []Departure) {
	byID := make(map[uint64]*standing) // one that has come back is found twice
	add := func(dir *standing) {
		if known := byID[dir.id]; known == nil || known.until < dir.until {
			byID[dir.id] = dir
		}
	}
	for _, parent := range parents {
		if n := s.tree.Child(parent.id, path.Name()); n != nil && n.Directory {
			add(&standing{n.ID, n.Attributes().Permissions(), parent.until, parent})
		}
		r := s.departures.Get(parent.id, path.Name())
		if r != nil && r.Directory != 0 {
			add(&standing{r.Directory, r.Permissions, min(r.Serial, parent.until), parent})
		}
		if r != nil && r.Serial < parent.until {
			found = append(found, Departure{Departure: r, Path: path, in: parent})
		}
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b *standing) int { return cmp.Compare(a.id, b.id) }), found
}

// departuresIn returns those of the names in the directories that are or were at a path.
func (s *tables) departuresIn(dirs []*standing, path dfs.Path) (found []Departure) {
	for _, dir := range dirs {
		s.departures.In(dir.id, func(r *event.Departure) {
			if below, err := path.Join(r.Name); err == nil && r.Serial < dir.until { // else no path led there
				found = append(found, Departure{Departure: r, Path: below, in: dir})
			}
		})
	}
	return found
}

// newestVisible returns at most limit departures as the caller may see them, the newest first, and one for each path.
func (v View) newestVisible(all []Departure, requested dfs.Path, limit int) (visible []Departure) {
	slices.SortFunc(all, func(a, b Departure) int { return cmp.Compare(b.Serial, a.Serial) })
	seen := make(map[dfs.Path]bool)
	for _, d := range all {
		if len(visible) == limit {
			break
		}
		if seen[d.Path] || !v.maySeeDeparture(&d, requested) {
			continue
		}
		if !d.To.IsZero() && v.May(dfs.RightRead, d.To) && v.Sees(d.To.Parent(), d.To) {
			d.ShownTo = d.To
		}
		seen[d.Path] = true
		visible = append(visible, d)
	}
	return visible
}

// maySeeDeparture decides whether the caller sees a record in the History of a path at which it may write. The
// directories that led to the record are d.in and its parents, with the permissions that they have, or had when they left.
func (v View) maySeeDeparture(d *Departure, requested dfs.Path) bool {
	for dir := d.in; dir != nil; dir = dir.parent {
		if dir.permissions.Private(true) && !v.AllUsers() && !v.passes(dir.permissions, dfs.MaySearch) {
			return false
		}
	}
	return requested.Within(d.Path) || v.Passes(d.in.permissions, true) && v.May(dfs.RightRead, d.Path)
}
