package tree

import (
	"errors"
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file writes the pages of packed chunk lists (pages.go) into files.json, and validates them when they are
// read. Children come before their parents, which refer to them by number.

// maxPageHeight is more than the longest list needs.
const maxPageHeight = 8

// pageNumbers numbers the pages of a snapshot of the state from 1 on, in the order of their section.
type pageNumbers struct {
	written map[string]uint32 // by page.key
	read    []*page           // page number n is at n-1
}

type pageRecord struct {
	page
	numbers []uint32 // of its children
}

func (r *pageRecord) code(x *document.Coder) {
	for x.Fields() {
		document.IDs(x, "chunks", &r.chunks)
		document.List(x, "extents", &r.extents, codeExtent)
		document.SomeNumbers(x, "pages", &r.numbers, math.MaxUint32)
		document.SomeBool(x, "owning", &r.owning)
	}
}

// code writes or reads the pages, and returns their numbers. A page that is read enters the table only later, with
// the first inode that refers to it.
func (pt *pageTable) code(x *document.Coder) *pageNumbers {
	numbers := &pageNumbers{written: make(map[string]uint32)}
	if !pt.enabled {
		return numbers
	}
	document.Records(x, "pages", func(yield func(*pageRecord) bool) {
		pt.byKey.Scan(func(key string, row pageRow) bool {
			r := pageRecord{page: *row.page}
			for _, child := range row.children {
				r.numbers = append(r.numbers, numbers.written[child.key])
			}
			numbers.written[key] = uint32(len(numbers.written) + 1)
			return yield(&r)
		})
	}, (*pageRecord).code, numbers.take)
	return numbers
}

func (pn *pageNumbers) find(number uint32) (*page, error) {
	if number == 0 || int64(number) > int64(len(pn.read)) {
		return nil, errors.New("it refers to a page that does not come before it")
	}
	return pn.read[number-1], nil
}

// take validates a page that was read, links it to its children, and gives it the next number.
func (pn *pageNumbers) take(r *pageRecord) error {
	entries := len(r.chunks) + len(r.extents) + len(r.numbers)
	oneKind := entries == max(len(r.chunks), len(r.extents), len(r.numbers))
	if entries == 0 || entries > maxPage || !oneKind {
		return errors.New("it is empty or too long, or has entries of several kinds")
	}
	p := new(r.page)
	for _, number := range r.numbers {
		child, err := pn.find(number)
		if err != nil {
			return err
		}
		p.children = append(p.children, child)
	}
	p.seal()
	if !p.inOrder() || p.height() > maxPageHeight || p.count > 2*dfs.MaxExtents {
		return errors.New("its entries overlap, or are too many")
	}
	if !p.owningFits() {
		return errors.New("it is owning, and its entries are not, or the reverse")
	}
	pn.read = append(pn.read, p)
	return nil
}

// inOrder tells whether the entries of a page ascend without overlap, and its children are all plain or all extent
// maps. It assumes that the children have been checked.
func (p *page) inOrder() bool {
	end := int64(0)
	for _, e := range p.extents {
		if e.Length == 0 || e.Offset < end {
			return false
		}
		end = e.End()
	}
	for _, child := range p.children {
		if child.plain() != p.plain() || child.start() < end {
			return false
		}
		end = child.end
	}
	return true
}

// owningFits tells whether a page and its children agree on being owning. An owning page must also suit a
// pageEditor: it lists extents, and all its children have the same height.
func (p *page) owningFits() bool {
	for _, child := range p.children {
		unbalanced := p.owning && child.height()+1 != p.height()
		if child.owning != p.owning || unbalanced {
			return false
		}
	}
	return !p.owning || !p.plain()
}

// start returns the offset of the first extent below p.
func (p *page) start() int64 {
	for e := range p.Scan {
		return e.Offset
	}
	return 0
}

// attach gives a file that was read the packed list that its record names.
func (pn *pageNumbers) attach(n *Inode, number uint32) error {
	root, err := pn.find(number)
	if err != nil {
		return err
	}
	hasOtherContent := n.Mapped() || n.ChunkCount() > 0
	if n.Directory || hasOtherContent || root.end > n.Size {
		return errors.New("it has a page that it cannot have")
	}
	n.setRootPage(root)
	return nil
}
