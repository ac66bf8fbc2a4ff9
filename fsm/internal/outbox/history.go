package outbox

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The oldest records of a History are forgotten beyond maxHistoryBytes.
const (
	maxHistoryBytes = 16 << 20
	recordBytes     = 300      // of a Record without its texts
	keysBytes       = 16 << 10 // estimates the memory that a new version of Record.Keys adds to the previous one
)

// Position is a place in the events of the log. It means the same at every NameNode.
type Position struct {
	Generation uint64 // of the log; a position from another generation is not valid in this one
	Index      uint64 // of a log entry
	Count      uint64 // how many events of that entry lie before the place
}

// ParsePosition reads what String writes. Errors: dfs.Invalid.
func ParsePosition(text string) (p Position, _ error) {
	_, err := fmt.Sscanf(text, "%d.%d.%d", &p.Generation, &p.Index, &p.Count)
	if err != nil || p.String() != text {
		return p, dfs.Errorf(dfs.Invalid, "%.80q is no position; send the one of the last response", text)
	}
	return p, nil
}

// String implements fmt.Stringer.
func (p Position) String() string { return fmt.Sprintf("%d.%d.%d", p.Generation, p.Index, p.Count) }

func (p Position) compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Generation, other.Generation), cmp.Compare(p.Index, other.Index), cmp.Compare(p.Count, other.Count))
}

// Record is an event as it is kept for listeners. Each listener decides which directory is the bucket, so the Key
// of a Record is a whole path.
type Record struct {
	Event
	At Position

	Tags      string // of the object
	TagsKnown bool
	Gap       bool // the Key is a directory whose objects were too many to get an event each

	// Above and Keys say who had which rights at the time.
	Above   []access.Scope // the directories with settings that the object lay in
	Keys    *access.Keys
	newKeys bool // Keys differs from that of the previous record, so Bytes includes keysBytes

	Guards      []Guard        // the private directories that it lay in
	Permissions dfs.Attributes // of the object, if it was private
}

// Guard is a private directory above a Record: one whose permissions exclude others.
type Guard struct {
	Length      int // of its path; 0 for the root
	Permissions dfs.Attributes
}

// Bytes returns about how much memory the record takes.
func (r *Record) Bytes() int {
	const scopeBytes = 32 // of a Scope or a Guard
	bytes := recordBytes + r.bytes() + len(r.Tags) + scopeBytes*len(r.Above) + len(r.Permissions)
	for _, g := range r.Guards {
		bytes += scopeBytes + len(g.Permissions)
	}
	if r.newKeys {
		bytes += keysBytes
	}
	return bytes
}

// History has the latest events of all paths, for listeners. It is no part of the replicated state:
// every NameNode derives the same from the log, so a listener can go on at another leader.
type History struct {
	first, end Position // records has every event from first up to end
	records    []Record
	bytes      int
}

// NewHistory returns the History of a state that has applied the log up to an index.
func NewHistory(generation, applied uint64) History {
	start := Position{Generation: generation, Index: applied + 1}
	return History{first: start, end: start}
}

// Advance says that the next records come from the log entry at index.
func (h *History) Advance(index uint64) {
	h.end = Position{Generation: h.end.Generation, Index: index}
}

// End returns the position behind all records.
func (h *History) End() Position { return h.end }

// Add appends a record, gives it its position, and forgets the oldest records beyond maxHistoryBytes.
func (h *History) Add(r Record) {
	r.At = h.end
	r.newKeys = len(h.records) > 0 && h.records[len(h.records)-1].Keys != r.Keys
	h.end.Count++
	h.records = append(h.records, r)
	h.bytes += r.Bytes()
	for h.bytes > maxHistoryBytes {
		oldest := &h.records[0]
		h.bytes -= oldest.Bytes()
		h.first = oldest.At
		h.first.Count++    // just behind the record that is dropped
		*oldest = Record{} // so that what it refers to can be collected
		h.records = h.records[1:]
	}
}

// Since returns the records from a position on. They are good until the History changes. Errors: dfs.TooLate.
func (h *History) Since(p Position) ([]Record, error) {
	if p.compare(h.first) < 0 || p.compare(h.end) > 0 {
		return nil, dfs.Errorf(dfs.TooLate, "the events since position %s are not kept; listen from now on, and list the bucket for what you have missed", p)
	}
	at, _ := slices.BinarySearchFunc(h.records, p, func(r Record, p Position) int { return r.At.compare(p) })
	return h.records[at:], nil
}
