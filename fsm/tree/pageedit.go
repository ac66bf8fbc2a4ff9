package tree

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The bounds of a page that an edit has touched. They are part of the state machine, and cannot change.
const (
	splitAbove = 32
	mergeBelow = minPage
)

// pageEditor edits the extents of a file that has owning pages (pageowners.go), as a B+tree. A sealed page has a
// key, the hash of its content, and may be shared, so the editor copies it before a change. Its own copies have no
// key yet, and it changes those in place.
type pageEditor struct{ root *page }

// Len implements extentSet.
func (e *pageEditor) Len() int { return e.root.count }

// Ascend implements extentSet.
func (e *pageEditor) Ascend(from dfs.Extent, visit func(dfs.Extent) bool) { e.root.Ascend(from, visit) }

func (e *pageEditor) insert(x dfs.Extent) {
	e.change(x, func(leaf *page, at int) { leaf.extents = slices.Insert(leaf.extents, at, x) })
}

func (e *pageEditor) delete(x dfs.Extent) {
	e.change(x, func(leaf *page, at int) { leaf.extents = slices.Delete(leaf.extents, at, at+1) })
}

// list seals the pages. An empty list has none.
func (e *pageEditor) list() extentList {
	if e.root.count == 0 {
		return newExtentSet()
	}
	e.root.sealEdited()
	return e.root
}

// change calls edit with the leaf in which x belongs and with the index of x there. It then rebalances the tree.
func (e *pageEditor) change(x dfs.Extent, edit func(leaf *page, at int)) {
	root := e.root.changed(x, edit)
	if parts := root.split(); len(parts) > 1 {
		root = (&page{owning: true, children: parts}).summarize()
	}
	for len(root.children) == 1 {
		root = root.children[0]
	}
	e.root = root
}

// changed applies edit to the leaf below p in which x belongs, and returns the page that replaces p. It rebalances
// the children, but the result itself may have too few or too many entries.
func (p *page) changed(x dfs.Extent, edit func(leaf *page, at int)) *page {
	if p.key != "" { // sealed, so change a copy
		p = &page{owning: true, extents: slices.Clone(p.extents), children: slices.Clone(p.children)}
	}
	if len(p.children) == 0 {
		at := 0
		for at < len(p.extents) && p.extents[at].End() < x.End() {
			at++
		}
		edit(p, at)
		return p.summarize()
	}
	at := 0
	for at < len(p.children)-1 && p.children[at].end < x.End() {
		at++
	}
	child := p.children[at].changed(x, edit)
	from, to := at, at+1 // child will replace p.children[from:to]
	switch {
	case child.entries() == 0: // a child without neighbors is never merged, and so can shrink to nothing
		p.children = slices.Delete(p.children, from, to)
		return p.summarize()
	case child.entries() >= mergeBelow: // large enough as it is
	case from > 0: // merge with the left neighbor
		from--
		child = merged(p.children[from], child)
	case to < len(p.children): // or else with the right one
		child = merged(child, p.children[to])
		to++
	}
	p.children = slices.Replace(p.children, from, to, child.split()...)
	return p.summarize()
}

func (p *page) entries() int { return len(p.extents) + len(p.children) }

func merged(left, right *page) *page {
	p := &page{owning: true, extents: slices.Concat(left.extents, right.extents), children: slices.Concat(left.children, right.children)}
	return p.summarize()
}

// split returns p, or its halves if it has too many entries.
func (p *page) split() []*page {
	if p.entries() <= splitAbove {
		return []*page{p}
	}
	i, j := len(p.extents)/2, len(p.children)/2 // one of the two lists is empty
	left := &page{owning: true, extents: slices.Clone(p.extents[:i]), children: slices.Clone(p.children[:j])}
	right := &page{owning: true, extents: slices.Clone(p.extents[i:]), children: slices.Clone(p.children[j:])}
	return []*page{left.summarize(), right.summarize()}
}

// sealEdited seals the pages that have no key, from the leaves up.
func (p *page) sealEdited() {
	if p.key != "" {
		return
	}
	for _, child := range p.children {
		child.sealEdited()
	}
	p.extents = slices.Clone(p.extents) // without the room that inserts have left
	p.children = slices.Clone(p.children)
	p.seal()
}
