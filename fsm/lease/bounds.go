package lease

// Bounds reports how full the table is.
func (t Table) Bounds(report func(name string, used, limit int)) {
	pins := 0
	for _, l := range t.Scan {
		pins += len(l.Pins)
	}
	report("locks_and_sessions", t.Len(), Max)
	report("pins", pins, maxAllPins)
}
