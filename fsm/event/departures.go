package event

import (
	"cmp"
	"errors"
	"math"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Bounds of Departures, in slots. A record takes one slot, and more if its texts are long. Beyond either bound,
// the oldest records of the access key that uses the most slots are forgotten.
const (
	MaxDepartures       = 1 << 16
	MaxDeparturesPerKey = MaxDepartures / 4
)

const (
	departureBytes = 128 // of memory, without texts
	slotBytes      = 512 // a record takes one more slot for each so many bytes of text
)

// Departure is a deletion or a move. It never changes once it is in Departures.
type Departure struct {
	Parent uint64 // inode of the directory that had the name
	Name   string
	Serial uint64    // later records have higher ones
	Time   int64     // Unix milliseconds
	Key    dfs.KeyID // the access key that did it; "" for the operator and the cluster
	To     dfs.Path  // zero for a deletion

	Directory   uint64         // its inode; 0 for a file
	Permissions dfs.Attributes // the owner, mode and ACLs of a directory
}

func (r *Departure) text() int { return len(r.Name) + len(r.To.String()) + len(r.Permissions) }

func (r *Departure) slots() int { return 1 + r.text()/slotBytes }

// share is how many slots the records of one access key take.
type share struct {
	slots int
	key   dfs.KeyID
}

// Departures records who last deleted or moved each name of each directory. It has at most one record for a
// name.
type Departures struct {
	Since int64 // no record from after this time is forgotten; Unix milliseconds

	byName  ordered.Set[*Departure]
	byKey   ordered.Set[*Departure] // the oldest first
	slotsOf ordered.Map[dfs.KeyID, int]
	shares  ordered.Set[share] // the largest first
	slots   int
	bytes   int64
	last    uint64 // the highest Serial so far
}

// NewDepartures returns an empty table.
func NewDepartures() Departures {
	return Departures{
		byName: ordered.NewSet(func(a, b *Departure) bool {
			return a.Parent < b.Parent || a.Parent == b.Parent && a.Name < b.Name
		}),
		byKey: ordered.NewSet(func(a, b *Departure) bool {
			return cmp.Or(strings.Compare(string(a.Key), string(b.Key)), cmp.Compare(a.Serial, b.Serial)) < 0
		}),
		slotsOf: ordered.NewMap[dfs.KeyID, int](),
		shares: ordered.NewSet(func(a, b share) bool {
			return a.slots > b.slots || a.slots == b.slots && a.key < b.key
		}),
	}
}

// Copy returns a table that later changes of t do not reach, in O(1).
func (t *Departures) Copy() Departures {
	c := *t
	c.byName, c.byKey, c.slotsOf, c.shares = t.byName.Copy(), t.byKey.Copy(), t.slotsOf.Copy(), t.shares.Copy()
	return c
}

// Bytes estimates the memory that the records take.
func (t *Departures) Bytes() int64 { return t.bytes }

// Add gives a record its Serial, replaces any earlier record of the same name, and evicts records beyond the
// bounds.
func (t *Departures) Add(r *Departure) {
	r.Serial = t.last + 1
	t.insert(r)
	for {
		var largest share
		for largest = range t.shares.Scan { // takes the first
			break
		}
		if t.slots <= MaxDepartures && largest.slots <= MaxDeparturesPerKey {
			return
		}
		var oldest *Departure
		t.byKey.Ascend(&Departure{Key: largest.key}, func(r *Departure) bool {
			oldest = r
			return false
		})
		t.byName.Delete(oldest)
		t.byKey.Delete(oldest)
		t.count(oldest, -1)
		t.Since = max(t.Since, oldest.Time)
	}
}

func (t *Departures) insert(r *Departure) (twice bool) {
	old, replaced := t.byName.Set(r)
	if replaced {
		t.byKey.Delete(old)
		t.count(old, -1)
	}
	_, twice = t.byKey.Set(r)
	t.count(r, 1)
	t.last = max(t.last, r.Serial)
	return replaced || twice
}

// count adds r to the totals and to the share of its key, or takes it out of them for the sign -1.
func (t *Departures) count(r *Departure, sign int) {
	t.slots += sign * r.slots()
	t.bytes += int64(sign * (departureBytes + r.text()))
	slots, _ := t.slotsOf.Get(r.Key)
	t.shares.Delete(share{slots, r.Key})
	if slots += sign * r.slots(); slots == 0 {
		t.slotsOf.Delete(r.Key)
		return
	}
	t.slotsOf.Set(r.Key, slots)
	t.shares.Set(share{slots, r.Key})
}

// Get returns the record of a name, or nil.
func (t *Departures) Get(parent uint64, name string) *Departure {
	r, _ := t.byName.Get(&Departure{Parent: parent, Name: name})
	return r
}

// In calls visit with the records of the names in a directory.
func (t *Departures) In(parent uint64, visit func(*Departure)) {
	t.byName.Ascend(&Departure{Parent: parent}, func(r *Departure) bool {
		if r.Parent == parent {
			visit(r)
		}
		return r.Parent == parent
	})
}

// CodeHeader is the field that files.json has in its header.
func (t *Departures) CodeHeader(x *document.Coder) {
	document.SomeInt(x, "departures_since_ms", &t.Since)
}

// Code writes the records into a snapshot, or reads them into a table that has none.
func (t *Departures) Code(x *document.Coder) {
	const name = "departures"
	if !x.Optional(name, t.slots > 0) {
		return
	}
	document.Records(x, name, t.byName.Scan, (*Departure).code, func(r *Departure) error {
		if dfs.CheckName(r.Name) != nil || !r.Permissions.Valid() {
			return errors.New("its name or its attributes are not valid")
		}
		if t.insert(r) {
			return document.ErrTwice
		}
		return nil
	})
}

func (r *Departure) code(x *document.Coder) {
	for x.Fields() {
		document.Number(x, "parent", &r.Parent, math.MaxUint64)
		document.Text(x, "name", &r.Name)
		document.Number(x, "serial", &r.Serial, math.MaxInt64)
		document.Int(x, "time_ms", &r.Time)
		document.SomeText(x, "key", &r.Key)
		document.Path(x, "to", &r.To)
		document.SomeNumber(x, "directory", &r.Directory, math.MaxUint64)
		document.SomeText(x, "attributes", &r.Permissions)
	}
}
