package s3xml

import (
	"bytes"
	"encoding"
	"encoding/xml"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
)

// encoding/xml drops what a Go type has no place for: text beside elements, elements within text,
// attributes, and all but the last of a repeated element. That can change the meaning of a rule:
// <Filter>logs/</Filter> would select every object. So a document is checked against its type first.

// schema says what an element may contain.
type schema struct {
	children map[string]*schema // nil for an element that holds text
	other    *schema            // of children with any other name; nil if there must be none
	repeats  bool               // it may occur several times in its parent
	number   bool               // its text is an integer, so it must not be empty
	ignored  bool               // it goes into a field of type Unknown, so its content is not checked
}

var schemas sync.Map // of *schema, by reflect.Type

func schemaOf(t reflect.Type) *schema {
	known, ok := schemas.Load(t)
	if !ok {
		known = buildSchema(t, make(map[reflect.Type]*schema))
		schemas.Store(t, known)
	}
	return known.(*schema)
}

// buildSchema derives the schema of a type from its xml tags. The map begun holds the structs that are being built,
// which ends the recursion for a type that contains itself, such as a filter.
func buildSchema(t reflect.Type, begun map[reflect.Type]*schema) *schema {
	switch {
	case t == reflect.TypeFor[Unknown](), t == reflect.TypeFor[[]xml.Name]():
		return &schema{ignored: true, repeats: true}
	case t.Kind() == reflect.Pointer:
		return buildSchema(t.Elem(), begun)
	case t.Kind() == reflect.Slice:
		element := *buildSchema(t.Elem(), begun)
		element.repeats = true
		return &element
	case holdsText(t):
		zero := reflect.Zero(t)
		return &schema{number: zero.CanInt() || zero.CanUint()}
	case begun[t] != nil:
		return begun[t]
	}
	s := &schema{children: make(map[string]*schema)}
	begun[t] = s
	for _, field := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(field.Tag.Get("xml"), ",")
		switch {
		case field.Anonymous, !field.IsExported(), field.Name == "XMLName": // no element of its own
		case options == "chardata": // the whole struct is an element that holds text
			return &schema{}
		case options == "any":
			s.other = buildSchema(field.Type, begun)
		case name == "":
			s.children[field.Name] = buildSchema(field.Type, begun)
		default:
			s.add(name, buildSchema(field.Type, begun))
		}
	}
	return s
}

// holdsText tells whether the element for a type holds text, and no other elements.
func holdsText(t reflect.Type) bool {
	return t.Kind() != reflect.Struct || reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// add registers a child under a name that may be nested, like "TagSet>Tag".
func (s *schema) add(name string, child *schema) {
	first, rest, nested := strings.Cut(name, ">")
	if !nested {
		s.children[name] = child
		return
	}
	if s.children[first] == nil {
		s.children[first] = &schema{children: make(map[string]*schema)}
	}
	s.children[first].add(rest, child)
}

// openElement is an element whose end tag has not been read yet.
type openElement struct {
	*schema
	name     string
	position int            // among its parent's children of this name, from 1
	counts   map[string]int // of its own children
	hasText  bool
}

// checker follows the tokens of one document.
type checker struct {
	root *schema
	open []openElement // from the root inwards
}

// fault returns MalformedXML for the innermost open element, with a place like "LifecycleConfiguration/Rule[2]/Filter".
func (c *checker) fault(format string, args ...any) error {
	var place []string
	for _, e := range c.open {
		name := fmt.Sprintf("%.40s", e.name)
		if e.repeats {
			name += fmt.Sprintf("[%d]", e.position)
		}
		place = append(place, name)
	}
	rejection := s3err.ErrMalformedXML
	rejection.Message += fmt.Sprintf(" %s %s.", strings.Join(place, "/"), fmt.Sprintf(format, args...))
	return rejection
}

// start checks that an element and its attributes are allowed where it begins, and adds it to c.open.
func (c *checker) start(token xml.StartElement) error {
	e := openElement{schema: c.root, name: token.Name.Local}
	if len(c.open) > 0 {
		parent := &c.open[len(c.open)-1]
		if e.schema = parent.child(e.name); e.schema == nil {
			return c.fault("cannot contain the element %.40s", e.name)
		}
		e.position = parent.record(e.name)
		if e.position > 1 && !e.repeats {
			return c.fault("has %.40s twice", e.name)
		}
	}
	c.open = append(c.open, e)
	for _, a := range token.Attr {
		aboutNamespace := a.Name.Space != "" || strings.EqualFold(a.Name.Local, "xmlns")
		harmless := aboutNamespace || a.Name.Local == "type" // a Grantee has a type
		if !harmless && !e.ignored {
			return c.fault("has the attribute %.40s; write it as an element", a.Name.Local)
		}
	}
	return nil
}

// child returns the schema of a child element, or nil if no child may have that name.
func (s *schema) child(name string) *schema {
	if s.ignored {
		return s
	}
	if known := s.children[name]; known != nil {
		return known
	}
	return s.other
}

// record counts a child, and returns how many of that name there are by now.
func (e *openElement) record(name string) int {
	if e.counts == nil {
		e.counts = make(map[string]int)
	}
	e.counts[name]++
	return e.counts[name]
}

func (c *checker) text(token xml.CharData) error {
	text := bytes.TrimSpace(token)
	if len(text) == 0 {
		return nil
	}
	e := &c.open[len(c.open)-1]
	if e.children != nil {
		return c.fault("has the text %.40q, and can contain only elements", text)
	}
	e.hasText = true
	return nil
}

func (c *checker) end() error {
	if e := c.open[len(c.open)-1]; e.number && !e.hasText {
		return c.fault("is empty, and must be a number")
	}
	c.open = c.open[:len(c.open)-1]
	return nil
}
