package writebuffer

import "slices"

// Kind says where the bytes of a Change are.
type Kind uint8

// The kinds.
const (
	Hole    Kind = iota // nowhere: they are zeros
	Spooled             // in the pages of a Spool
	Logged              // in the log of the changeStore, from the position At on
)

// Change is a range of a file that a buffer has changed.
type Change struct {
	Offset, End int64
	Kind        Kind
	At          int64 // if Kind is Logged, the position in the log of the byte at Offset
}

// From returns the part of the change from an offset on.
func (c Change) From(offset int64) Change {
	c.At += offset - c.Offset
	c.Offset = offset
	return c
}

// continues tells whether c can be joined to the change before it: both are of one kind, and adjacent in the file.
// Logged changes must be adjacent in the log too.
func (c Change) continues(before Change) bool {
	if before.End != c.Offset || before.Kind != c.Kind {
		return false
	}
	return c.Kind != Logged || before.From(c.Offset).At == c.At
}

// Changes are in order and do not overlap. They are exact to the byte, so that a commit leaves alone
// what other writers have put beside them.
type Changes []Change

// Behind returns the change that holds the byte at offset, if there is one, and all later changes.
func (cs Changes) Behind(offset int64) Changes {
	i, _ := slices.BinarySearchFunc(cs, offset, func(c Change, offset int64) int {
		if c.End <= offset {
			return -1
		}
		return 1
	})
	return cs[i:]
}

// Overlaps tells whether any byte from one offset to another is changed.
func (cs Changes) Overlaps(from, to int64) bool {
	rest := cs.Behind(from)
	return len(rest) > 0 && rest[0].Offset < to
}

// Put lays a change over those that are there, and joins it with neighbors that it continues.
func (cs *Changes) Put(c Change) {
	all := *cs
	// The changes all[first:end] overlap or touch c. Up to three parts replace them: what is left of the first, c
	// itself, and what is left of the last.
	first := len(all) - len(all.Behind(c.Offset-1))
	end := first
	for end < len(all) && all[end].Offset <= c.End {
		end++
	}
	parts := make([]Change, 0, 3)
	add := func(next Change) {
		if last := len(parts) - 1; last >= 0 && next.continues(parts[last]) {
			parts[last].End = next.End
		} else {
			parts = append(parts, next)
		}
	}
	if first < end && all[first].Offset < c.Offset {
		left := all[first]
		left.End = c.Offset
		add(left)
	}
	add(c)
	if first < end && all[end-1].End > c.End {
		add(all[end-1].From(c.End))
	}
	*cs = slices.Replace(all, first, end, parts...)
}

// Cut drops what lies at and behind an offset.
func (cs *Changes) Cut(offset int64) {
	all := *cs
	n := len(all) - len(all.Behind(offset))
	if n < len(all) && all[n].Offset < offset {
		all[n].End = offset
		n++
	}
	*cs = all[:n]
}
