package eligibility

import (
	"maps"
	"slices"
)

// equalWithin is the share, as one part in so many, by which the memory of equal machines may differ.
// Their firmware and their kernels reserve different amounts.
const equalWithin = 50

// isLess tells whether a limit is smaller than another by more than equal machines differ.
func isLess(limit, other int64) bool { return limit < other-other/equalWithin }

// MajorityLimit returns how many bytes the namespace may take, and the voters that set this limit.
// Every voter holds the whole namespace, and the group runs only while a majority does. So the limit is
// what a majority of the voters has.
//
// Known has the StateLimit of those voters that have reported one. No more memory is assumed of the
// others than of the smallest of these. Without any, the limit is 0.
func MajorityLimit(known map[string]int64, voters int) (limit int64, setBy []string) {
	if len(known) == 0 {
		return 0, nil
	}
	ascending := slices.Sorted(maps.Values(known))
	majority := voters/2 + 1
	deciding := ascending[max(0, len(ascending)-majority)]
	limit = deciding
	for id, own := range known {
		if !isLess(own, deciding) && !isLess(deciding, own) {
			limit = min(limit, own)
			setBy = append(setBy, id)
		}
	}
	slices.Sort(setBy)
	return limit, setBy
}
