package offsite

import (
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/offsite/archive"
)

// This file has further rules by which a prune keeps points, mostly for an archive that was copied to another disk.
// In such a copy, the store's times are those of the copying, and the original times survive only in the IDs of the
// points. A runner can choose an ID freely, so the time in an ID may keep a point, but never causes a deletion.

const (
	// copiedAfter is how much later than its snapshot a point must have been stored to be a copy.
	copiedAfter = 48 * time.Hour
	// copyPause is the longest pause between two points while an archive is copied.
	copyPause = time.Hour
)

func (c *candidate) copied() bool { return c.Stored.Sub(archive.TimeOf(c.Name)) > copiedAfter }

// keepCopiedMonths applies KeepMonthly by the times in the IDs of the points. Whether a point is the first of its
// month follows from its own ID and its Previous, so no point that is added later can take its place.
func (p *pruner) keepCopiedMonths() {
	present := make(map[string]bool, len(p.points))
	for _, c := range p.points {
		present[c.Name] = true
	}
	for _, c := range p.points {
		previous := c.Point.Previous
		beginsMonth := month(archive.TimeOf(previous)) != month(archive.TimeOf(c.Name))
		// If the copy lacks the previous point, c may be the earliest point that is left of its month.
		followsGap := c.copied() && !present[previous]
		if c.Stored.IsZero() { // a point of unknown age counts for no month
			continue
		}
		if beginsMonth || followsGap {
			c.firstOfMonth = true
			if p.monthsAfter(c) < p.KeepMonthly {
				c.keep = true
			}
		}
	}
}

// monthsAfter counts the months after that of c that have a point. The month of c, and of a point that was stored
// before c or along with it, is the earlier of the months by the store's time and by the ID. For a point that was
// stored later, only the store's time counts.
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

// orderCopies sorts each batch of points that were copied together by their IDs, which is their original order.
func (p *pruner) orderCopies() {
	for rest := p.points; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Stored.Sub(rest[n-1].Stored) < copyPause {
			n++
		}
		if batch := rest[:n]; slices.ContainsFunc(batch, (*candidate).copied) {
			slices.SortFunc(batch, func(a, b *candidate) int { return strings.Compare(a.Name, b.Name) })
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
