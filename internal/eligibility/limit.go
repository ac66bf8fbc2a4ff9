package eligibility

import (
	"maps"
	"slices"
)

// equalWithin makes two limits count as equal if they differ by at most 1/50. The firmware and the kernels of equal
// machines reserve different amounts of memory.
const equalWithin = 50

// isClearlyLess tells whether a limit is smaller than another by more than equal machines differ.
func isClearlyLess(limit, other int64) bool { return limit < other-other/equalWithin }

// MajorityLimit returns how many bytes the namespace may take, and the voters that set this limit. Every voter holds
// the whole namespace, and the group runs only while a majority does. So the limit is the most that a majority of
// the voters can hold: with 4, 8 and 16 GiB, it is 8 GiB.
//
// known has the StateLimit of each voter that has reported one. The other voters are assumed to have no more than
// the smallest of these. If known is empty, the limit is 0.
func MajorityLimit(known map[string]int64, voters int) (limit int64, setBy []string) {
	if len(known) == 0 {
		return 0, nil
	}
	ascending := slices.Sorted(maps.Values(known))
	majority := voters/2 + 1
	deciding := ascending[max(0, len(ascending)-majority)]
	// All voters with about the deciding amount set the limit together, so it is the smallest of their amounts.
	limit = deciding
	for id, own := range known {
		aboutEqual := !isClearlyLess(own, deciding) && !isClearlyLess(deciding, own)
		if aboutEqual {
			limit = min(limit, own)
			setBy = append(setBy, id)
		}
	}
	slices.Sort(setBy)
	return limit, setBy
}
