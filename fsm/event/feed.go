package event

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Bounds of a Feed. The oldest events are forgotten beyond either.
const (
	Max      = 1 << 16
	maxBytes = 8 << 20 // of their paths
)

// Type says what has happened. Its numbers are stored in snapshots.
type Type uint8

// The types.
const (
	Create Type = iota
	Modify
	Rename
	Delete
	Mkdir
	Attributes
)

// String returns the word of the HTTP API.
func (t Type) String() string {
	return [...]string{"create", "modify", "rename", "delete", "mkdir", "attributes"}[t]
}

// Event is one change.
type Event struct {
	Path dfs.Path
	To   dfs.Path // of a Rename
	Type Type
	// Tree means for a Mkdir that the directory came with content that has no events of its own. For a Rename, and
	// from feature level 10 on for a Delete, it means that Path is a directory.
	Tree bool

	// The IDs of the innermost private directories (those whose permissions exclude others) above Path and To,
	// or 0; from feature level 13 on.
	Private, PrivateTo uint64
}

func (e *Event) bytes() int { return len(e.Path.String()) + len(e.To.String()) }

// SeenFrom returns the event as it looks to a watcher who sees only dir and what is below it, and whether the
// watcher sees the event at all. A move into dir looks like a creation, and a move out of dir like a deletion.
func (e Event) SeenFrom(dir dfs.Path) (Event, bool) {
	pathInside := e.Path.Within(dir)
	targetInside := e.Type == Rename && e.To.Within(dir)
	removesPath := e.Type == Delete || e.Type == Rename
	switch {
	case pathInside && e.Type != Rename: // a change inside dir
		return e, true
	case pathInside && targetInside: // a move within dir
		return e, true
	case targetInside && e.Tree: // a directory moves in
		return Event{Type: Mkdir, Path: e.To, Tree: true}, true
	case targetInside: // a file moves in
		return Event{Type: Create, Path: e.To}, true
	case pathInside: // something moves out
		return Event{Type: Delete, Path: e.Path}, true
	case removesPath && dir.Within(e.Path): // a directory above dir goes away
		return Event{Type: Delete, Path: dir}, true
	}
	// Otherwise the event is seen only if a whole tree arrives above dir, and so may have brought dir.
	destination := cmp.Or(e.To, e.Path)
	seen := e.Tree && dir.Within(destination)
	return Event{Type: Mkdir, Path: dir, Tree: true}, seen
}

// Feed is the latest events. Their indexes follow each other, from 1 on.
type Feed struct {
	Forgotten uint64  // index of the last event that is not kept
	events    []Event // only appended to, so copies share it
	bytes     int
	private   int // events in private directories
}

// Copy returns a Feed that later changes of f do not reach, in O(1).
func (f *Feed) Copy() Feed { return Feed{f.Forgotten, slices.Clip(f.events), f.bytes, f.private} }

// Last returns the index of the latest event.
func (f *Feed) Last() uint64 { return f.Forgotten + uint64(len(f.events)) }

// privateCount returns 1 if either path lies in a private directory, else 0.
func (e *Event) privateCount() int {
	if e.Private != 0 || e.PrivateTo != 0 {
		return 1
	}
	return 0
}

// HasPrivate tells whether any event that the feed still keeps has happened in a private directory.
func (f *Feed) HasPrivate() bool { return f.private > 0 }

// Add appends an event, and forgets the oldest events beyond the bounds.
func (f *Feed) Add(e Event) {
	f.events = append(f.events, e)
	f.bytes += e.bytes()
	f.private += e.privateCount()
	for len(f.events) > Max || f.bytes > maxBytes {
		f.bytes -= f.events[0].bytes()
		f.private -= f.events[0].privateCount()
		f.events = f.events[1:]
		f.Forgotten++
	}
}

// Since returns at most limit events that follow an index. They never change, and must not
// be changed. Errors: dfs.TooLate.
func (f *Feed) Since(index uint64, limit int) ([]Event, error) {
	if index < f.Forgotten || index > f.Last() {
		return nil, dfs.Errorf(dfs.TooLate, "it is too late to go on from event %d: only %d to %d are possible; watch from now on, and list the directory for what you have missed", index, f.Forgotten, f.Last())
	}
	rest := f.events[index-f.Forgotten:]
	return rest[:min(limit, len(rest))], nil
}

// Code writes the events into a snapshot, or reads them into a Feed that has none.
func (f *Feed) Code(x *document.Coder) {
	document.Records(x, "events", func(yield func(*Event) bool) {
		for i := range f.events {
			if !yield(&f.events[i]) {
				return
			}
		}
	}, (*Event).code, func(e *Event) error {
		hasTarget, needsTarget := !e.To.IsZero(), e.Type == Rename
		if e.Path.IsZero() || hasTarget != needsTarget {
			return errors.New("it does not say where it happened")
		}
		f.Add(*e)
		return nil
	})
}

func (e *Event) code(x *document.Coder) {
	for x.Fields() {
		document.Number(x, "type", &e.Type, uint64(Attributes))
		document.Path(x, "path", &e.Path)
		document.Path(x, "to", &e.To)
		document.SomeBool(x, "tree", &e.Tree)
		document.SomeNumber(x, "private", &e.Private, math.MaxUint64)
		document.SomeNumber(x, "private_to", &e.PrivateTo, math.MaxUint64)
	}
}
