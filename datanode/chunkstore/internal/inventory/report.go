package inventory

import (
	"math"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Page is a part of a full inventory: exactly the chunks held with an ID above
// After and up to Through, in order. Last marks the final page.
type Page struct {
	After   uint64
	Through uint64
	Last    bool
	Chunks  []dfs.ChunkID
}

// Report is what has changed since the last acknowledged report. Count and Digest describe the set of chunks
// that the NameNodes know after this report. So they leave out the changes that did not fit; otherwise the
// NameNodes could not tell a backlog from a lost report.
type Report struct {
	Added   []dfs.ChunkID
	Removed []dfs.ChunkID
	Corrupt []dfs.ChunkID // no longer held because damaged
	Count   int64
	Digest  dfs.Digest
	More    bool  // some changes did not fit
	Page    *Page // when one was asked for

	changes []pendingChange // what the report covers, for putBack
}

// change marks a chunk whose state must be reported. The report takes the latest state from the inventory. A
// change is kept even for a chunk that was added and removed between two reports, because its writer may have
// told the NameNodes that the chunk is here.
type change struct {
	wasHeld bool // the chunk was held according to the last report before this change
	corrupt bool // the chunk was dropped because it was damaged; ignored if it is held again
}

type pendingChange struct {
	id dfs.ChunkID
	change
}

// Report returns the next report, with up to limit queued changes. If the previous report was not acknowledged,
// its changes are queued again first.
func (inv *Inventory) Report(limit int) *Report {
	inv.putBack()
	r := inv.newReport()
	inv.takeRest(r, limit)
	inv.unacknowledged = r
	return r
}

// ReportPage is like Report, and adds a Page with up to limit held chunks whose IDs are greater than after. The
// page settles all queued changes in its range, however many there are. The limit must be positive.
func (inv *Inventory) ReportPage(after uint64, limit int) *Report {
	inv.putBack()
	r := inv.newReport()
	r.Page = inv.page(after, limit)
	inv.takeRange(r, r.Page, limit)
	inv.takeRest(r, limit)
	inv.unacknowledged = r
	return r
}

// Acknowledge records that the NameNodes have received r. It ignores any report but the latest.
func (inv *Inventory) Acknowledge(r *Report) {
	if inv.unacknowledged == r && r != nil {
		inv.unacknowledged = nil
		inv.reportedCount, inv.reportedDigest = r.Count, r.Digest
	}
}

// putBack queues the changes of the unacknowledged report again. The NameNodes may or may not have received that
// report; reporting the current state of its chunks is right in both cases.
func (inv *Inventory) putBack() {
	if inv.unacknowledged == nil {
		return
	}
	for _, old := range inv.unacknowledged.changes {
		c := old.change
		if newer, ok := inv.pending.Get(old.id); ok { // merge: the older wasHeld, and the newer corrupt
			c.corrupt = newer.corrupt
		}
		inv.pending.Set(old.id, c)
	}
	inv.unacknowledged = nil
}

func (inv *Inventory) newReport() *Report {
	return &Report{Count: inv.reportedCount, Digest: inv.reportedDigest}
}

// page lists up to limit held chunks whose IDs are greater than after. The last page extends to the highest ID.
func (inv *Inventory) page(after uint64, limit int) *Page {
	p := &Page{After: after, Through: math.MaxUint64, Last: true, Chunks: []dfs.ChunkID{}}
	if after == math.MaxUint64 {
		return p
	}
	inv.held.Ascend(dfs.ChunkID(after+1), func(id dfs.ChunkID, _ Entry) bool {
		if len(p.Chunks) == limit { // the page is full, and another chunk follows
			p.Last = false
			p.Through = uint64(p.Chunks[limit-1])
			return false
		}
		p.Chunks = append(p.Chunks, id)
		return true
	})
	return p
}

// takeRange moves all pending changes within the page's range into r.
func (inv *Inventory) takeRange(r *Report, p *Page, limit int) {
	var taken []pendingChange
	inv.pending.Ascend(dfs.ChunkID(p.After), func(id dfs.ChunkID, c change) bool {
		if uint64(id) > p.Through {
			return false
		}
		if uint64(id) > p.After {
			taken = append(taken, pendingChange{id, c})
		}
		return true
	})
	inv.take(r, taken, limit)
}

// takeRest fills r up to limit with pending changes, in the order of their IDs, which is roughly oldest first.
func (inv *Inventory) takeRest(r *Report, limit int) {
	var taken []pendingChange
	room := limit - len(r.changes)
	inv.pending.Scan(func(id dfs.ChunkID, c change) bool {
		if len(taken) >= room {
			return false
		}
		taken = append(taken, pendingChange{id, c})
		return true
	})
	inv.take(r, taken, limit)
	r.More = inv.pending.Len() > 0
}

// take moves changes from pending into r, and updates its count and digest.
func (inv *Inventory) take(r *Report, taken []pendingChange, limit int) {
	for _, c := range taken {
		inv.pending.Delete(c.id)
		r.changes = append(r.changes, c)
		_, held := inv.held.Get(c.id)
		switch {
		case held && !c.wasHeld:
			r.Count++
			r.Digest = r.Digest.Add(c.id)
		case !held && c.wasHeld:
			r.Count--
			r.Digest = r.Digest.Remove(c.id)
		}
		list := &r.Removed
		if held {
			list = &r.Added
		} else if c.corrupt {
			list = &r.Corrupt
		}
		// Only takeRange can exceed the limit. Its changes need not be listed: the page shows which chunks are held.
		if len(*list) < limit {
			*list = append(*list, c.id)
		}
	}
}
