package protocol

import (
	"encoding"
	"encoding/json"
	"math/bits"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// shape is what the scanner (scan.go), which checks JSON before it is decoded, needs to know of a Go type: the names
// of its fields, which of them are required, and how long a list may be. Whether a value has the right JSON type is
// left to encoding/json.
type shape struct {
	fields   []field // of an object; nil for all else
	required uint64  // which fields must be there, a bit for each: a type has at most 64
	element  *shape  // of a list; nil for all else
	most     int     // elements of the list, 0: as many as fit
}

type field struct {
	name     string
	nonempty bool // "" is not the same as nothing, and refused
	nullable bool // null is the same as nothing, also for a strict reader
	shape    *shape
}

// anything is the shape of values that have nothing to be looked into.
var anything = &shape{}

// tagName is the key of the struct tag with the rules that encoding/json lacks, separated by commas:
//
//   - required: the field must be present, and not null
//   - nonempty: a string may be missing, but not ""
//   - nullable: null is accepted, and means the same as a missing field
//   - max=N: a list has at most N elements
//
// Make no new field nullable: a condition that is null by mistake must not make a change unconditional.
const tagName = "dfs"

// shapes is the shape of each type that was met, made once.
var shapes sync.Map // reflect.Type to *shape

// shapeOf returns the shape of what a pointer of type t leads to.
func shapeOf(t reflect.Type) *shape {
	if known, ok := shapes.Load(t); ok {
		return known.(*shape)
	}
	known, _ := shapes.LoadOrStore(t, makeShape(t))
	return known.(*shape)
}

var (
	unmarshaler     = reflect.TypeFor[json.Unmarshaler]()
	textUnmarshaler = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// makeShape follows a type all the way down: none of those that are sent
// contains itself.
func makeShape(t reflect.Type) *shape {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if at := reflect.PointerTo(t); at.Implements(unmarshaler) || at.Implements(textUnmarshaler) { // it decodes itself
		return anything
	}
	switch t.Kind() {
	case reflect.Struct:
		made := &shape{fields: []field{}}
		made.add(t)
		return made
	case reflect.Slice:
		return &shape{element: makeShape(t.Elem())}
	}
	return anything
}

// add adds the fields of a struct, and those of the structs that it embeds.
func (s *shape) add(t reflect.Type) {
	for of := range t.Fields() {
		of := of
		name, _, _ := strings.Cut(of.Tag.Get("json"), ",")
		switch {
		case of.Anonymous && name == "" && of.Type.Kind() == reflect.Struct:
			s.add(of.Type)
			continue
		case !of.IsExported() || name == "-":
			continue
		case name == "":
			name = of.Name
		}
		made, nonempty, nullable := makeShape(of.Type), false, false
		for rule := range strings.SplitSeq(of.Tag.Get(tagName), ",") {
			switch rule {
			case "required":
				s.required |= 1 << len(s.fields)
			case "nonempty":
				nonempty = true
			case "nullable":
				nullable = true
			}
			if most, ok := strings.CutPrefix(rule, "max="); ok {
				made.most, _ = strconv.Atoi(most) // TestTags checks that every tag is well formed
			}
		}
		s.fields = append(s.fields, field{name, nonempty, nullable, made})
	}
}

// find returns which field a name belongs to, -1 for none. It ignores case, as
// encoding/json does. Names mostly come in the order of the fields, so it tries the one
// after the last first.
func (s *shape) find(name []byte, next int) int {
	if next < len(s.fields) && s.fields[next].name == string(name) {
		return next
	}
	for i := range s.fields {
		if strings.EqualFold(s.fields[i].name, string(name)) {
			return i
		}
	}
	return -1
}

// mayBeNull tells whether the value has fields, and each of them is nullable.
func (s *shape) mayBeNull() bool {
	return len(s.fields) > 0 && !slices.ContainsFunc(s.fields, func(f field) bool { return !f.nullable })
}

// missing returns the first name that is required and was not seen, "" for none.
func (s *shape) missing(seen uint64) string {
	if lacking := s.required &^ seen; lacking != 0 {
		return s.fields[bits.TrailingZeros64(lacking)].name
	}
	return ""
}
