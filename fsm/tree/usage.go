package tree

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// totals are sums by directory, without those that are zero. They follow from the inodes, so no
// snapshot of the state has them.
type totals struct{ ordered.Map[uint64, dfs.Usage] }

func newTotals() totals { return totals{ordered.NewMap[uint64, dfs.Usage]()} }

func (t totals) copy() totals { return totals{t.Copy()} }

func (t totals) of(dir uint64) dfs.Usage {
	sum, _ := t.Get(dir)
	return sum
}

func (t totals) add(dir uint64, by dfs.Usage) {
	if sum := t.of(dir).Plus(by); sum == (dfs.Usage{}) {
		t.Delete(dir)
	} else {
		t.Set(dir, sum)
	}
}

type quota struct {
	dir uint64
	dfs.Quota
}

func (n *Inode) own() dfs.Usage {
	if n.Directory {
		return dfs.Usage{Directories: 1}
	}
	return dfs.Usage{Bytes: n.Size, Raw: n.Size * int64(n.Replication), Files: 1}
}

// weigh returns n and all that is below it.
func (t *Tree) weigh(n *Inode) dfs.Usage {
	if n.Directory {
		return n.own().Plus(t.below.of(n.ID))
	}
	return n.own()
}

// climb calls visit with a directory and all above it.
func (t *Tree) climb(dir uint64, visit func(dir uint64)) {
	for n, ok := t.dirs.Get(dir); ok; n, ok = t.dirs.Get(n.Parent) {
		visit(n.ID)
	}
}

func (t *Tree) charge(dir uint64, by dfs.Usage) {
	t.climb(dir, func(dir uint64) { t.below.add(dir, by) })
}

// payers calls visit with the directories for which n counts, and the totals that it is in.
func (t *Tree) payers(n *Inode, visit func(in totals, dir uint64)) {
	if n.Parent != Trash {
		t.climb(n.Parent, func(dir uint64) { visit(t.below, dir) })
		return
	}
	item, _ := t.trash.Get(n.Name)
	for _, dir := range item.payers {
		visit(t.trashed, dir)
	}
}

func (t *Tree) chargeFor(n *Inode, by dfs.Usage) {
	t.payers(n, func(in totals, dir uint64) { in.add(dir, by) })
}

// Usage returns what a file takes or what lies in a directory, and what of the trash counts
// for that directory.
func (t *Tree) Usage(n *Inode) (live, trash dfs.Usage) {
	if !n.Directory {
		return n.own(), dfs.Usage{}
	}
	return t.below.of(n.ID), t.trashed.of(n.ID)
}

// Held returns what all files take, those in the trash included.
func (t *Tree) Held() dfs.Usage { return t.used(Root) }

func (t *Tree) used(dir uint64) dfs.Usage { return t.below.of(dir).Plus(t.trashed.of(dir)) }

// QuotaOf returns the quota of a directory itself.
func (t *Tree) QuotaOf(dir *Inode) dfs.Quota {
	if q, ok := t.quotas.Get(dir.ID); ok {
		return q.Quota
	}
	return dfs.Quota{}
}

// SetQuota bounds a directory; the zero Quota frees it. Errors: dfs.Invalid, also for less
// than is used.
func (t *Tree) SetQuota(path dfs.Path, q dfs.Quota) error {
	dir, err := t.Directory(path)
	if err != nil {
		return err
	}
	used := t.used(dir.ID)
	switch unit, limit, needed := exceeded(q, dfs.Usage{}, used); {
	case min(q.Bytes, q.Raw, q.Files) < 0:
		return dfs.Errorf(dfs.Invalid, "a quota cannot be negative")
	case unit != "":
		return dfs.Errorf(dfs.Invalid, "%s uses %d %s, which is more than a quota of %d; delete something first, or allow more", path, needed, unit, limit)
	case q == dfs.Quota{}:
		t.quotas.Delete(dir.ID)
	default:
		t.quotas.Set(dir.ID, &quota{dir.ID, q})
	}
	return nil
}

// exceeded names the first bound that a growth would break, "" for none.
func exceeded(q dfs.Quota, used, growth dfs.Usage) (unit string, limit, needed int64) {
	switch after := used.Plus(growth); {
	case q.Bytes > 0 && growth.Bytes > 0 && after.Bytes > q.Bytes:
		return "bytes", q.Bytes, after.Bytes
	case q.Raw > 0 && growth.Raw > 0 && after.Raw > q.Raw:
		return "raw bytes", q.Raw, after.Raw
	case q.Files > 0 && growth.Files > 0 && after.Files > q.Files:
		return "files", q.Files, after.Files
	}
	return "", 0, 0
}

// CheckRoom tells whether all quotas hold when n takes a place, and both what stands there and
// freed, which may be nil, go. Errors: dfs.OverQuota.
func (t *Tree) CheckRoom(at Place, n, freed *Inode) (refusal error) {
	if t.quotas.Len() == 0 {
		return nil
	}
	credit := make(map[uint64]dfs.Usage)
	for _, gone := range []*Inode{at.Old, freed} {
		if gone != nil {
			t.payers(gone, func(_ totals, dir uint64) { credit[dir] = credit[dir].Plus(t.weigh(gone).Negated()) })
		}
	}
	t.climb(at.deepest, func(dir uint64) {
		q, bounded := t.quotas.Get(dir)
		if !bounded || refusal != nil {
			return
		}
		if unit, limit, needed := exceeded(q.Quota, t.used(dir), t.weigh(n).Plus(credit[dir])); unit != "" {
			advice := "delete something with 'dfs rm --permanent'"
			if t.trashed.of(dir).Files > 0 {
				advice = "the trash counts, so try 'dfs trash empty'"
			}
			path, _ := t.PathOf(dir)
			refusal = dfs.Errorf(dfs.OverQuota, "the quota of %s is %d %s, and this needs at least %d; %s, or ask for more", cmp.Or(path, "/"), limit, unit, needed, advice)
		}
	})
	return refusal
}

// Recount computes all totals from the inodes of a valid tree.
func (t *Tree) Recount() {
	t.below, t.trashed = newTotals(), newTotals()
	dirs := []*Inode{t.root(), {ID: Discarded}, {ID: Trash}, {ID: Staged}} // each behind its parent
	for i := 0; i < len(dirs); i++ {
		sum := dfs.Usage{Snapshots: int64(len(t.Snapshots(dirs[i].ID)))}
		t.Children(dirs[i].ID, "", func(n *Inode) bool {
			if sum = sum.Plus(n.own()); n.Directory {
				dirs = append(dirs, n)
			}
			return true
		})
		if dirs[i].Directory {
			t.below.add(dirs[i].ID, sum)
		}
	}
	for _, dir := range slices.Backward(dirs) {
		if _, ok := t.dirs.Get(dir.Parent); ok {
			t.below.add(dir.Parent, t.below.of(dir.ID))
		}
	}
	t.Children(Trash, "", func(n *Inode) bool {
		t.chargeFor(n, t.weigh(n))
		return true
	})
}
