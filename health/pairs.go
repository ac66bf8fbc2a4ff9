package health

import "fmt"

// pairs reports the pairs of shards that are on one disk, or may be. With the setting shards-per-server 2, a
// DataNode holds two shards of an erasure-coded stripe, and should keep them on different disks.
func (e *evaluator) pairs() {
	var unchecked []string
	for i := range e.DataNodes {
		n := &e.DataNodes[i]
		if !n.responds() {
			continue
		}
		if n.PairsUnchecked {
			unchecked = append(unchecked, n.ID)
		}
		if n.SharedPairs == 0 {
			continue
		}
		reason := fmt.Sprintf("%s has %s on one disk, so the loss of that disk counts twice.", n.ID, counted(n.SharedPairs, "pair of shards", "pairs of shards"))
		advice := "It separates them by itself if a second disk has free space. Otherwise add a disk with `dfs admin disk add`, or delete files."
		if n.Slots < 2 {
			advice = "It needs a second working disk to separate them: add one with `dfs admin disk add`."
		}
		e.add(Misplaced, AtRisk, n.ID, reason, advice, "`dfs fsck` names the files.")
	}
	if len(unchecked) > 0 {
		e.add(NotSurveyed, Repairing, "", "The pairs of shards on "+listed(unchecked)+" are not known to be on different disks yet.", "Try again in a moment.")
	}
}

// marginText writes Margin, which must not be nil, with DiskMargin where that is higher.
func (s *Status) marginText() string {
	if s.DiskMargin == nil || *s.DiskMargin <= *s.Margin {
		return fmt.Sprint(*s.Margin)
	}
	return counted(*s.Margin, "server", "servers") + " or " + counted(*s.DiskMargin, "disk", "disks")
}
