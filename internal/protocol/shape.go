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
	most     int     // the maximum length of the list; 0 for no limit
}

type field struct {
	name     string
	nonempty bool // "" is refused
	nullable bool // null means the same as a missing field, even in strict decoding
	shape    *shape
}

// anything is the shape without rules: the scanner checks only the syntax of such a value.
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

// shapes caches the results of shapeOf.
var shapes sync.Map // reflect.Type to *shape

// shapeOf returns the shape of type t, or of the type that t points to.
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

// makeShape builds the shape of a type recursively. The recursion ends because no message type contains itself.
func makeShape(t reflect.Type) *shape {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	pointer := reflect.PointerTo(t)
	if pointer.Implements(unmarshaler) || pointer.Implements(textUnmarshaler) { // the type decodes itself
		return anything
	}
	switch t.Kind() {
	case reflect.Struct:
		s := &shape{fields: []field{}} // not nil, so that even an empty struct counts as an object
		s.add(t)
		return s
	case reflect.Slice:
		return &shape{element: makeShape(t.Elem())}
	}
	return anything
}

// add adds the fields of a struct, and those of the structs that it embeds.
func (s *shape) add(t reflect.Type) {
	for goField := range t.Fields() {
		name, _, _ := strings.Cut(goField.Tag.Get("json"), ",")
		switch {
		case goField.Anonymous && name == "" && goField.Type.Kind() == reflect.Struct:
			s.add(goField.Type)
			continue
		case !goField.IsExported() || name == "-":
			continue
		case name == "":
			name = goField.Name
		}
		f := field{name: name, shape: makeShape(goField.Type)}
		for rule := range strings.SplitSeq(goField.Tag.Get(tagName), ",") {
			switch rule {
			case "required":
				s.required |= 1 << len(s.fields) // the index that f is about to get
			case "nonempty":
				f.nonempty = true
			case "nullable":
				f.nullable = true
			}
			if most, ok := strings.CutPrefix(rule, "max="); ok {
				f.shape.most, _ = strconv.Atoi(most) // TestTags checks that every tag is well formed
			}
		}
		s.fields = append(s.fields, f)
	}
}

// find returns the index of the field with that name, or -1. It ignores case, as encoding/json does. It tries the
// index hint first: names mostly come in the order of the fields, so the caller can guess the next one.
func (s *shape) find(name []byte, hint int) int {
	if hint < len(s.fields) && s.fields[hint].name == string(name) {
		return hint
	}
	for i := range s.fields {
		if strings.EqualFold(s.fields[i].name, string(name)) {
			return i
		}
	}
	return -1
}

// mayBeNull tells whether a whole body of this shape may be null. It may if it has fields, and all are nullable.
func (s *shape) mayBeNull() bool {
	return len(s.fields) > 0 && !slices.ContainsFunc(s.fields, func(f field) bool { return !f.nullable })
}

// missing returns the name of the first required field whose bit is not set in seen, or "".
func (s *shape) missing(seen uint64) string {
	if lacking := s.required &^ seen; lacking != 0 {
		return s.fields[bits.TrailingZeros64(lacking)].name
	}
	return ""
}
