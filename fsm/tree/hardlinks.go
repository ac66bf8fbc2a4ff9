package tree

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A file with hard links has one record for each name. The records differ only in parent, name and S3 key, and
// together they hold the file's chunks once. No linked record lies directly below Discarded or Unlinked: only the
// last record of an inode goes there, and by then it is not linked any more.

// maxLinkedChunks bounds the product of a file's names and its chunks, because a snapshot of the state may list
// the chunks once for each name.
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

func (n *Inode) clearLinks() { n.setLinks(false, 0) }

// linkTable finds the present records of a linked inode by its ID. It is derived from the records, and not stored.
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
	// An open file that was purged from the trash is in Discarded until Purge moves it to Unlinked.
	if file.Parent == Unlinked || file.Parent == Discarded {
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
	records := t.links.of(id)
	if len(records) == 0 {
		return
	}
	linked := len(records) > 1
	links := 0
	for _, n := range records {
		if linked && n.Parent != Trash {
			links++
		}
	}
	changed := *records[0]
	changed.setLinks(linked, links)
	t.stampChange(records[0], &changed)
	t.updateAll(records, &changed)
}

// updateAll replaces each record by a copy of changed that keeps the record's own parent, name and S3 key.
func (t *Tree) updateAll(records []*Inode, changed *Inode) {
	if len(records) > mostUnpackedLinks { // pack the chunk list, so that the records share its pages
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

// CheckChange checks that all quotas hold when the inode old becomes changed, under all its names. The rejection
// names a directory only if that directory lies above old. Errors: dfs.OverQuota, dfs.TooLarge.
func (t *Tree) CheckChange(old, changed *Inode) (rejection error) {
	records := t.Records(old)
	growth := changed.ownUsage().Plus(old.ownUsage().Negated())
	if changed.ChunkCount() > old.ChunkCount() {
		rejection = checkLinkedChunks(len(records), changed)
	}
	if rejection != nil || t.accounts.quotas.Len() == 0 {
		return rejection
	}
	sums := make(map[uint64]dfs.Usage) // the growth of each directory, over all names
	for _, n := range records {
		t.accounts.addShares(&t.index, &t.trash, sums, n, growth)
	}
	// Check the directories above old first, for a rejection with details.
	t.climb(old.Parent, func(dir uint64) {
		rejection = cmp.Or(rejection, t.accounts.checkQuota(&t.index, &t.trash, dir, sums[dir]))
	})
	// Then check all of them. This rejection names no directory, so the order of the map does not matter.
	for dir, sum := range sums {
		if rejection == nil && t.accounts.checkQuota(&t.index, &t.trash, dir, sum) != nil {
			rejection = dfs.Errorf(dfs.OverQuota, "this would exceed the quota of a directory in which the file has or had another name; delete something there, or ask for more")
		}
	}
	return rejection
}

// validate makes sure that each linked inode has several records, with the same content.
func (lt linkTable) validate() error {
	for n := range lt.records.Scan {
		first := lt.first(n)
		alone := n == first && len(lt.of(n.ID)) < 2
		deleted := n.Parent == Discarded || n.Parent == Unlinked
		sameContent := n.Size == first.Size && n.Layout() == first.Layout() && slices.Equal(n.Chunks(), first.Chunks())
		if alone || deleted || !sameContent {
			return fmt.Errorf("the names of inode %d do not agree", n.ID)
		}
	}
	return nil
}
