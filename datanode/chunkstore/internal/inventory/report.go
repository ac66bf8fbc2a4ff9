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
// that the reader (the NameNodes) knows after this report. They leave out changes that did not fit; otherwise
// the reader could not tell a backlog from a lost report.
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
	reported bool // the last report before this change had the chunk as held
	corrupt  bool // if it is not held: because it was damaged
}

type pendingChange struct {
	id dfs.ChunkID
	change
}

// Report takes up to limit changes. A report that was not acknowledged is put
// back first, so its changes are part of this one unless newer ones undid them.
func (inv *Inventory) Report(limit int) *Report {
	inv.putBack()
	r := inv.newReport()
	inv.takeRest(r, limit)
	inv.open = r
	return r
}

// ReportPage is Report with the inventory page of up to limit chunks above
// after. Changes inside the page's range are told by the page itself, however
// many there are.
func (inv *Inventory) ReportPage(after uint64, limit int) *Report {
	inv.putBack()
	r := inv.newReport()
	r.Page = inv.page(after, limit)
	inv.takeRange(r, r.Page, limit)
	inv.takeRest(r, limit)
	inv.open = r
	return r
}

// Acknowledge makes r the last thing that the reader knows.
func (inv *Inventory) Acknowledge(r *Report) {
	if inv.open == r && r != nil {
		inv.open = nil
		inv.reportedCount, inv.reportedDigest = r.Count, r.Digest
	}
}

// putBack undoes the open report. The reader may or may not have it; telling
// the current state of its chunks again is right in both cases.
func (inv *Inventory) putBack() {
	if inv.open == nil {
		return
	}
	for _, old := range inv.open.changes {
		c := old.change
		if newer, ok := inv.pending.Get(old.id); ok {
			c.corrupt = newer.corrupt
		}
		inv.pending.Set(old.id, c)
	}
	inv.open = nil
}

func (inv *Inventory) newReport() *Report {
	return &Report{Count: inv.reportedCount, Digest: inv.reportedDigest}
}

func (inv *Inventory) page(after uint64, limit int) *Page {
	p := &Page{After: after, Through: math.MaxUint64, Last: true, Chunks: []dfs.ChunkID{}}
	if after == math.MaxUint64 {
		return p
	}
	inv.held.Ascend(dfs.ChunkID(after+1), func(id dfs.ChunkID, _ Entry) bool {
		if len(p.Chunks) == limit {
			p.Last, p.Through = false, uint64(p.Chunks[limit-1])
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
		case held && !c.reported: // new to the reader
			r.Count, r.Digest = r.Count+1, r.Digest.Add(c.id)
		case !held && c.reported: // the reader believed that it was held
			r.Count, r.Digest = r.Count-1, r.Digest.Remove(c.id)
		}
		list := &r.Removed
		if held {
			list = &r.Added
		} else if c.corrupt {
			list = &r.Corrupt
		}
		if len(*list) < limit { // beyond it the page tells enough
			*list = append(*list, c.id)
		}
	}
}
