package tree

// Bounds reports how full the table is.
func (t *Tree) Bounds(report func(name string, used, limit int)) {
	var dir uint64
	var count, most int
	for s := range t.history.snapshots.Scan {
		if s.dir != dir {
			dir = s.dir
			count = 0
		}
		if s.Name != "" && !s.Undo {
			count++
		}
		most = max(most, count)
	}
	report("snapshots_of_one_directory", min(most, MaxSnapshots), MaxSnapshots) // scheduled ones may come on top
	report("versioned_buckets", t.buckets.Len(), MaxBuckets)
}
