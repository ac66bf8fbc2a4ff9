package chunk

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Range is Count consecutive chunk IDs.
type Range struct {
	First dfs.ChunkID
	Count uint64
}

// End is the first ID after the range.
func (r Range) End() dfs.ChunkID { return r.First + dfs.ChunkID(r.Count) }

// AppendID adds an ID, which must be higher than every ID in the ranges.
func AppendID(ranges []Range, id dfs.ChunkID) []Range {
	if last := len(ranges) - 1; last >= 0 && id == ranges[last].End() {
		ranges[last].Count++
		return ranges
	}
	return append(ranges, Range{id, 1})
}

// Merged returns the ranges sorted, and joins those that touch or overlap. It sorts its argument in place.
func Merged(ranges []Range) []Range {
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	var result []Range
	for _, r := range ranges {
		last := len(result) - 1
		if last < 0 || r.First > result[last].End() {
			result = append(result, r)
			continue
		}
		end := max(result[last].End(), r.End())
		result[last].Count = uint64(end - result[last].First)
	}
	return result
}

// Without returns the ranges with the given IDs cut out. Both must be sorted.
func Without(ranges []Range, ids []dfs.ChunkID) []Range {
	if len(ids) == 0 {
		return ranges
	}
	var rest []Range
	for _, r := range ranges {
		for len(ids) > 0 && ids[0] < r.First {
			ids = ids[1:]
		}
		for len(ids) > 0 && uint64(ids[0]-r.First) < r.Count {
			before := uint64(ids[0] - r.First)
			if before > 0 {
				rest = append(rest, Range{r.First, before})
			}
			r = Range{First: ids[0] + 1, Count: r.Count - before - 1} // the part after the ID
			ids = ids[1:]
		}
		if r.Count > 0 {
			rest = append(rest, r)
		}
	}
	return rest
}

// InRanges tells whether one of the ranges, which are in order, has the ID.
func InRanges(ranges []Range, id dfs.ChunkID) bool {
	_, found := slices.BinarySearchFunc(ranges, id, func(r Range, id dfs.ChunkID) int {
		switch {
		case r.First > id:
			return 1
		case uint64(id-r.First) >= r.Count:
			return -1
		}
		return 0
	})
	return found
}
