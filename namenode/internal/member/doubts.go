package member

import (
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/cluster"
)

// maxDoubts bounds the entries in Doubts. When the list is full, a new entry replaces the last one.
const maxDoubts = 8

// Doubts are committed log entries that the leader has yet to confirm having. They serve to detect a leader that was
// rolled back, and so has lost committed entries. Raft itself does not notice such a leader if its term equals the
// term of the lost entry. So this NameNode adds its last committed entry whenever it may have got another leader, as
// after a start, and asks the leader about each entry. Doubts is safe for concurrent use.
type Doubts struct {
	mu      sync.Mutex
	begun   bool              // Add has been called, so the last entry from before this process started is known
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
	kept := min(len(d.entries), maxDoubts-1)
	d.entries = append(d.entries[:kept], entry)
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

// Settle forgets the given entries, which the leader has confirmed.
func (d *Doubts) Settle(entries ...cluster.EntryID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.entries = slices.DeleteFunc(d.entries, func(entry cluster.EntryID) bool { return slices.Contains(entries, entry) })
}
