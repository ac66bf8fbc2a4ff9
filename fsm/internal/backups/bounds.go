package backups

// Bounds reports how full the table is.
func (t *Table) Bounds(report func(name string, used, limit int)) {
	report("snapshot_schedules", t.schedules.Len(), maxSchedules)
	report("watched_offsite_copies", t.copies.Len(), maxCopies)
}
