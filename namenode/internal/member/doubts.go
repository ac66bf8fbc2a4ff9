package member

import (
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/cluster"
)

// maxDoubts bounds the entries that wait for a leader. Beyond it, the newest takes the last place.
const maxDoubts = 8

// Doubts are log entries that this NameNode saw committed before a start, a rejection or a change of the leader,
// and that the leader has not confirmed since. A leader that lacks one was rolled back. Raft itself does not
// notice such a leader if its term is that of the entry, so the leader is asked about each. Doubts is safe for
// concurrent use.
type Doubts struct {
	mu      sync.Mutex
	begun   bool              // the entry from before the start has been added
	entries []cluster.EntryID // the oldest first
}

// Add adds an entry for the leader to confirm. It ignores the zero entry of an empty log.
func (d *Doubts) Add(entry cluster.EntryID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.begun = true
	if entry.Index == 0 || slices.Contains(d.entries, entry) {
		return
	}
	d.entries = append(d.entries[:min(len(d.entries), maxDoubts-1)], entry)
}

// Any tells whether the leader has yet to confirm an entry. It is also true before the first Add.
func (d *Doubts) Any() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.begun || len(d.entries) > 0
}

// All returns the entries, the oldest first.
func (d *Doubts) All() []cluster.EntryID {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.entries)
}

// Settle forgets entries that the leader has.
func (d *Doubts) Settle(entries ...cluster.EntryID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.entries = slices.DeleteFunc(d.entries, func(entry cluster.EntryID) bool { return slices.Contains(entries, entry) })
}
