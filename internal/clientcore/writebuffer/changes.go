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
	At          int64
}

// From returns the part of the change from an offset on.
func (c Change) From(offset int64) Change {
	c.At, c.Offset = c.At+offset-c.Offset, offset
	return c
}

func (c Change) continues(before Change) bool {
	return before.End == c.Offset && before.Kind == c.Kind && (c.Kind != Logged || before.From(c.Offset).At == c.At)
}

// Changes are in order and do not overlap. They are exact to the byte, so that a commit leaves alone
// what other writers have put beside them.
type Changes []Change

// Behind returns the changes that end behind an offset.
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
	first := len(all) - len(all.Behind(c.Offset-1)) // also those that only touch it
	end := first
	for end < len(all) && all[end].Offset <= c.End {
		end++
	}
	var few [3]Change
	parts := few[:0]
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
	if add(c); first < end && all[end-1].End > c.End {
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
