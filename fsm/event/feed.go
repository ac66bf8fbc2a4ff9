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

// Type says what has happened. The numbers lie in snapshots.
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
	Tree bool // of a Mkdir: the directory came with content that has no events; of a Rename, and of a Delete from level 10 on: it is a directory

	// The IDs of the innermost private directories (those whose permissions exclude others) above Path and To,
	// or 0; from feature level 13 on.
	Private, PrivateTo uint64
}

func (e *Event) bytes() int { return len(e.Path.String()) + len(e.To.String()) }

// SeenFrom returns the event as it looks to somebody who sees only dir and what is below it,
// and whether that is anything. What moves in is new, and what moves out is deleted.
func (e Event) SeenFrom(dir dfs.Path) (Event, bool) {
	inside, arrives := e.Path.Within(dir), e.Type == Rename && e.To.Within(dir)
	switch {
	case inside && (e.Type != Rename || arrives): // all of it happens inside dir
		return e, true
	case arrives && e.Tree: // a directory moves in
		return Event{Type: Mkdir, Path: e.To, Tree: true}, true
	case arrives: // a file moves in
		return Event{Type: Create, Path: e.To}, true
	case inside: // something moves out
		return Event{Type: Delete, Path: e.Path}, true
	case dir.Within(e.Path) && (e.Type == Delete || e.Type == Rename): // a directory above dir goes away
		return Event{Type: Delete, Path: dir}, true
	}
	// Otherwise the event is seen only if a whole tree arrives above dir, and so may have brought dir.
	return Event{Type: Mkdir, Path: dir, Tree: true}, e.Tree && dir.Within(cmp.Or(e.To, e.Path))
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
func (e *Event) privateCount() int { return int(min(e.Private|e.PrivateTo, 1)) }

// HasPrivate tells whether any event has happened in a private directory.
func (f *Feed) HasPrivate() bool { return f.private > 0 }

// Add appends an event.
func (f *Feed) Add(e Event) {
	f.events, f.bytes = append(f.events, e), f.bytes+e.bytes()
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
		if e.Path.IsZero() || e.To.IsZero() == (e.Type == Rename) { // exactly the renames have a To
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
