package byterange

import (
	"cmp"
	"slices"
)

// Span is one request for ranges that lie close together in their chunk.
type Span struct {
	Range // has all parts, and what lies between them
	Parts []Range
}

// Join returns the spans of ranges. Two ranges share one if at most gap bytes lie between them.
func Join(ranges []Range, gap int64) (spans []Span) {
	byPlace := func(a, b Range) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.From, b.From)) }
	for _, p := range slices.SortedFunc(slices.Values(ranges), byPlace) {
		if len(spans) > 0 {
			last := &spans[len(spans)-1]
			if last.ID == p.ID && last.Size == p.Size && p.From-last.To <= gap {
				last.To = max(last.To, p.To)
				last.Parts = append(last.Parts, p)
				continue
			}
		}
		spans = append(spans, Span{Range: p, Parts: []Range{p}})
	}
	return spans
}

// Scatter copies each part from data, which has the bytes of the span, to its place in file, which has the bytes of
// the file from offset on.
func (s Span) Scatter(data, file []byte, offset int64) {
	for _, p := range s.Parts {
		copy(file[p.At-offset:], data[p.From-s.From:p.To-s.From])
	}
}
