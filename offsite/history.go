package offsite

import (
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/offsite/archive"
)

// An archive that was copied to another disk has lost the store's times, and has only those in the
// IDs of its points. A runner chooses these, so they can keep a point, and never make one due.

const (
	// copiedAfter is how much later than its snapshot a point must have been stored to be a copy.
	copiedAfter = 48 * time.Hour
	// copyPause is the longest pause between two points while an archive is copied.
	copyPause = time.Hour
)

func (c *candidate) copied() bool { return c.Stored.Sub(archive.TimeOf(c.Name)) > copiedAfter }

// keepCopiedMonths keeps the first point of each month by the points' own times. Whether a point is
// the first follows from its own content, so no point that is added later can take its place.
func (p *pruner) keepCopiedMonths() {
	present := make(map[string]bool, len(p.points))
	for _, c := range p.points {
		present[c.Name] = true
	}
	for _, c := range p.points {
		previous := c.Point.Previous
		first := month(archive.TimeOf(previous)) != month(archive.TimeOf(c.Name)) || c.copied() && !present[previous]
		if first && !c.Stored.IsZero() {
			c.firstOfMonth = true
			c.keep = c.keep || p.monthsAfter(c) < p.KeepMonthly
		}
	}
}

// monthsAfter counts the later months that have a point. Only points that were copied along with c
// count by their own times.
func (p *pruner) monthsAfter(c *candidate) int {
	own := min(month(archive.TimeOf(c.Name)), month(c.Stored))
	later := make(map[string]bool)
	for _, other := range p.points {
		m := month(other.Stored)
		if other.Stored.Sub(c.Stored) <= copyPause {
			m = min(m, month(archive.TimeOf(other.Name)))
		}
		if m > own {
			later[m] = true
		}
	}
	return len(later)
}

// orderCopies gives the points that were copied together their own order back.
func (p *pruner) orderCopies() {
	for rest := p.points; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Stored.Sub(rest[n-1].Stored) < copyPause {
			n++
		}
		if slices.ContainsFunc(rest[:n], (*candidate).copied) {
			slices.SortFunc(rest[:n], func(a, b *candidate) int { return strings.Compare(a.Name, b.Name) })
		}
		rest = rest[n:]
	}
}

// keepComplete keeps the newest point that left nothing out: it may be the last to have a file.
func (p *pruner) keepComplete() {
	for _, c := range slices.Backward(p.points) {
		if c.Point.Omitted == 0 {
			c.keep = true
			return
		}
	}
}
