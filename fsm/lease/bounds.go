package lease

// Bounds reports how full the table is.
func (t Table) Bounds(report func(name string, used, limit int)) {
	leases, pins := 0, 0
	for _, l := range t.Scan {
		pins += len(l.Pins)
		if t.Counts(l) {
			leases++
		}
	}
	report("locks_and_sessions", leases, Max)
	report("pins", pins, maxAllPins)
}
