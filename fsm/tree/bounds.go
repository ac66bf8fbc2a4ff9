package tree

// Bounds calls report with the use and the limit of the two things that a tree limits: the snapshots of one
// directory, for the directory that has most, and the versioned buckets.
func (t *Tree) Bounds(report func(name string, used, limit int)) {
	var dir uint64
	var count, most int
	for s := range t.history.snapshots.Scan { // ordered by directory
		if s.dir != dir {
			dir = s.dir
			count = 0
		}
		if s.Name != "" && !s.Undo { // a snapshot without a name belongs to a running copy
			count++
		}
		most = max(most, count)
	}
	// Scheduled snapshots have a limit of their own, so a directory may have more than MaxSnapshots in all.
	report("snapshots_of_one_directory", min(most, MaxSnapshots), MaxSnapshots)
	report("versioned_buckets", t.buckets.Len(), MaxBuckets)
}
