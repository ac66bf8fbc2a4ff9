package tree

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A file with hard links has one record for each name. They are equal but for parent, name and key,
// and together hold its chunks once. None of them lies directly below Discarded or Unlinked: only
// the last record of an inode goes there, and that one is not linked any more.

// maxLinkedChunks bounds names times chunks of a file: a snapshot of the state has them all.
const maxLinkedChunks = 1 << 21

// Linked tells whether the inode has other records.
func (n *Inode) Linked() bool { return n.getMore().linked }

// Links returns how many names a linked file has, without those directly in the trash; else 0.
func (n *Inode) Links() int { return int(n.getMore().links) }

func (n *Inode) setLinks(linked bool, links int) {
	if m := n.getMore(); m.linked != linked || int(m.links) != links {
		m.linked, m.links = linked, uint16(links)
		n.setMore(m)
	}
}

// linkTable has the present records of linked inodes. It follows from them.
type linkTable struct{ records ordered.Set[*Inode] }

func newLinkTable() linkTable {
	return linkTable{ordered.NewSet(func(a, b *Inode) bool {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Parent, b.Parent), strings.Compare(a.Name, b.Name)) < 0
	})}
}

func (lt linkTable) copy() linkTable { return linkTable{lt.records.Copy()} }

func (lt linkTable) add(n *Inode) {
	if n.Linked() {
		lt.records.Set(n)
	}
}

func (lt linkTable) remove(n *Inode) {
	if n.Linked() {
		lt.records.Delete(n)
	}
}

// of returns the records of a linked inode, and none for any other.
func (lt linkTable) of(id uint64) (all []*Inode) {
	if lt.records.Len() == 0 {
		return nil
	}
	lt.records.Ascend(&Inode{ID: id}, func(n *Inode) bool {
		if n.ID == id {
			all = append(all, n)
		}
		return n.ID == id
	})
	return all
}

// first returns the record that stands for the inode of n, the same on every NameNode.
func (lt linkTable) first(n *Inode) *Inode {
	if !n.Linked() {
		return n
	}
	first := n
	lt.records.Ascend(&Inode{ID: n.ID}, func(record *Inode) bool {
		first = record
		return false
	})
	return first
}

// Records returns all records of a present inode.
func (t *Tree) Records(n *Inode) []*Inode {
	if n.Linked() {
		return t.links.of(n.ID)
	}
	return []*Inode{n}
}

// PathTo returns where a record is; the zero Path if none leads there.
func (t *Tree) PathTo(n *Inode) dfs.Path {
	above, reachable := t.PathOf(n.Parent)
	if path, err := dfs.ParsePath(above + "/" + n.Name); reachable && err == nil {
		return path
	}
	return dfs.Path{}
}

// AddLink gives a file another name, at a place that is free and has its parents. A file that is
// deleted but still open (pinned) gets a first name again. Errors: dfs.TooLarge, dfs.OverQuota.
func (t *Tree) AddLink(file *Inode, at Location, now int64) error {
	if file.Parent == Unlinked || file.Parent == Discarded { // purged from the trash, it is in Discarded until Purge sees its pin
		err := t.CheckSpace(at, file, file)
		if err == nil {
			t.Supersede(at, file, Supersession{Now: now})
		}
		return err
	}
	names := len(t.Records(file)) + 1
	if names > dfs.MaxLinks {
		return dfs.Errorf(dfs.TooLarge, "a file can have %d names, those in the trash included; copy it instead", dfs.MaxLinks)
	}
	if err := cmp.Or(t.checkLink(file, at), checkLinkedChunks(names, file), t.CheckSpace(at, file, nil)); err != nil {
		return err
	}
	if !file.Linked() { // the checks have passed; the first link also marks the original record
		first := *file
		first.setLinks(true, 1)
		t.Update(file, &first)
		file = &first
	}
	record := *file
	record.Parent, record.Name = at.deepest, strings.Clone(at.name)
	t.insert(&record)
	t.namesChanged(record.Parent)
	t.widen(record.Parent, Extent{}.Under(record.Name))
	t.countLinks(record.ID)
	t.resetArrival(&record) // lifecycle rules count its age from now
	return nil
}

func checkLinkedChunks(names int, file *Inode) error {
	if names*file.ChunkCount() > maxLinkedChunks {
		return dfs.Errorf(dfs.TooLarge, "a file with %d names can have %d chunks or extents; use copies instead of links", names, maxLinkedChunks/names)
	}
	return nil
}

// countLinks stores the present number of names in every record of a linked inode. If only one record is left,
// it is no longer Linked.
func (t *Tree) countLinks(id uint64) {
	all, links := t.links.of(id), 0
	for _, n := range all {
		if len(all) > 1 && n.Parent != Trash {
			links++
		}
	}
	if len(all) > 0 {
		changed := *all[0]
		changed.setLinks(len(all) > 1, links)
		t.stampChange(all[0], &changed)
		t.updateAll(all, &changed)
	}
}

// updateAll makes each record what changed is, at its own place.
func (t *Tree) updateAll(records []*Inode, changed *Inode) {
	if len(records) > mostUnpackedLinks { // so many records share the pages of one chunk list
		changed = t.pages.packed(changed)
	}
	for _, old := range records {
		next := *changed
		next.Parent, next.Name = old.Parent, old.Name
		if o := old.getObject(); old.Linked() && o != next.getObject() { // each name has its own key
			next.setObject(o)
		}
		t.Update(old, &next)
	}
}

// CheckChange tells whether all quotas hold when the inode old becomes changed, under all its
// names. A rejection tells only of directories above old. Errors: dfs.OverQuota, dfs.TooLarge.
func (t *Tree) CheckChange(old, changed *Inode) (rejection error) {
	records, growth := t.Records(old), changed.own().Plus(old.own().Negated())
	if changed.ChunkCount() > old.ChunkCount() {
		rejection = checkLinkedChunks(len(records), changed)
	}
	if rejection != nil || t.accounts.quotas.Len() == 0 {
		return rejection
	}
	sums := make(map[uint64]dfs.Usage)
	for _, n := range records {
		t.accounts.addShares(&t.index, &t.trash, sums, n, growth)
	}
	t.climb(old.Parent, func(dir uint64) {
		rejection = cmp.Or(rejection, t.accounts.checkQuota(&t.index, &t.trash, dir, sums[dir]))
	})
	for dir, sum := range sums { // in any order: the rejection is the same
		if rejection == nil && t.accounts.checkQuota(&t.index, &t.trash, dir, sum) != nil {
			rejection = dfs.Errorf(dfs.OverQuota, "this would exceed the quota of a directory in which the file has or had another name; delete something there, or ask for more")
		}
	}
	return rejection
}

// validate makes sure that the records of each linked inode are several, and hold the same.
func (lt linkTable) validate() error {
	for n := range lt.records.Scan {
		first := lt.first(n)
		alone := n == first && len(lt.of(n.ID)) < 2
		if alone || n.Parent == Discarded || n.Parent == Unlinked || n.Size != first.Size || n.Layout() != first.Layout() || !slices.Equal(n.Chunks(), first.Chunks()) {
			return fmt.Errorf("the names of inode %d do not agree", n.ID)
		}
	}
	return nil
}
