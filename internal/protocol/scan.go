package protocol

import (
	"bytes"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxDepth  = 32 // nesting of lists and objects; real messages have up to 5 levels
	maxNumber = 32 // characters of a number; the longest that fits has 20
)

// scanner makes the checks that Decode lists, before encoding/json sees the text. It is a recursive-descent parser
// that compares the text with the shape of the target type (shape.go). It makes one pass, and builds no values. Each
// method that is named after a part of JSON checks that part, and advances past it.
type scanner struct {
	data   []byte
	at     int // the next byte of data
	depth  int
	strict bool // unknown fields are refused, and so is null unless the field is nullable
}

// fault is an error in the JSON text. Its path, like "chunks[2].id", is built from the inside out as the scanner
// returns; see fault.in.
type fault struct {
	code   dfs.Code
	path   string
	reason string
}

// Error returns the path and the reason.
func (f *fault) Error() string {
	if f.path == "" {
		return f.reason
	}
	return fmt.Sprintf("field %.80q: %s", f.path, f.reason)
}

func faultf(format string, args ...any) *fault {
	return &fault{code: dfs.Invalid, reason: fmt.Sprintf(format, args...)}
}

// in puts a field name or an index in front of the fault's path. It returns nil for a nil fault.
func (f *fault) in(name string) *fault {
	switch {
	case f == nil:
		return nil
	case f.path == "" || f.path[0] == '[':
		f.path = name + f.path
	default:
		f.path = name + "." + f.path
	}
	return f
}

// document checks the whole text.
func (s *scanner) document(shape *shape) error {
	if f := s.whole(shape); f != nil {
		return dfs.Errorf(f.code, "the body is not the JSON that is needed: %s", f)
	}
	return nil
}

func (s *scanner) whole(shape *shape) *fault {
	c := s.peek()
	if s.atEnd() {
		return faultf("it is empty; JSON is needed")
	}
	if c == 'n' && !shape.mayBeNull() { // encoding/json would accept null, and fill in nothing
		return faultf("it has to begin with { and not with %.20q", s.data[s.at:])
	}
	if f := s.value(shape); f != nil {
		return f
	}
	s.peek() // skips trailing white space
	if !s.atEnd() {
		return faultf("there is something after the JSON value")
	}
	return nil
}

func (s *scanner) atEnd() bool { return s.at >= len(s.data) }

// peek skips white space, and returns the next byte without consuming it, or 0 at the end.
func (s *scanner) peek() byte {
	for s.at < len(s.data) {
		switch c := s.data[s.at]; c {
		case ' ', '\t', '\n', '\r':
			s.at++
		default:
			return c
		}
	}
	return 0
}

// take skips white space. If the next byte is c, which must not be 0, it consumes that byte and returns true.
func (s *scanner) take(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.at++
	return true
}

// value checks one value, and advances past it.
func (s *scanner) value(shape *shape) *fault {
	switch c := s.peek(); {
	case c == '{' || c == '[':
		s.depth++
		if s.depth > maxDepth {
			return faultf("there are more than %d lists and objects in one another", maxDepth)
		}
		s.at++
		var f *fault
		if c == '{' {
			f = s.object(shape)
		} else {
			f = s.list(shape)
		}
		s.depth--
		return f
	case c == '"':
		_, _, f := s.text()
		return f
	case c == '-' || c >= '0' && c <= '9':
		return s.number()
	case c == 't':
		return s.literal("true")
	case c == 'f':
		return s.literal("false")
	case c == 'n':
		return s.literal("null")
	}
	return s.syntaxFault()
}

// object checks the rest of an object, after its opening brace.
func (s *scanner) object(shape *shape) *fault {
	var seen uint64 // a bit for each field of shape
	if s.take('}') {
		return s.checkRequired(shape, seen)
	}
	hint := 0 // the index of the field that is likely to come next
	for {
		if s.peek() != '"' {
			return s.syntaxFault()
		}
		name, escaped, f := s.text()
		if f != nil {
			return f
		}
		if escaped {
			name = unescape(name)
		}
		if !s.take(':') {
			return s.syntaxFault()
		}
		if hint, f = s.field(shape, name, hint, &seen); f != nil {
			return f
		}
		if s.take(',') {
			continue
		}
		if !s.take('}') {
			return s.syntaxFault()
		}
		return s.checkRequired(shape, seen)
	}
}

// field checks the value of the named field, and sets the field's bit in seen. hint is passed to shape.find, and
// nextHint is the hint for the following field.
func (s *scanner) field(shape *shape, name []byte, hint int, seen *uint64) (nextHint int, f *fault) {
	// The target is no struct. Either it takes any object, or encoding/json will report the wrong type.
	if shape.fields == nil {
		return 0, s.value(anything)
	}
	i := shape.find(name, hint)
	if i < 0 {
		if s.strict {
			return 0, faultf("the field %.40q is not known here", name)
		}
		return hint, s.value(anything)
	}
	known := &shape.fields[i]
	bit := uint64(1) << i
	if *seen&bit != 0 {
		return 0, faultf("the field %q is there twice", known.name)
	}
	*seen |= bit
	if s.peek() == 'n' {
		// null is never accepted for a required field, and in strict mode only for a nullable field.
		if s.strict && !known.nullable || shape.required&bit != 0 {
			return 0, faultf("it cannot be null").in(known.name)
		}
	}
	if known.nonempty && bytes.HasPrefix(s.data[s.at:], []byte(`""`)) {
		return 0, faultf("it cannot be empty").in(known.name)
	}
	return i + 1, s.value(known.shape).in(known.name)
}

// checkRequired checks at the end of an object that all required fields were seen.
func (s *scanner) checkRequired(shape *shape, seen uint64) *fault {
	if name := shape.missing(seen); name != "" {
		return faultf("the field %q is missing", name)
	}
	return nil
}

// list checks the rest of a list, after its opening bracket.
func (s *scanner) list(shape *shape) *fault {
	if s.take(']') {
		return nil
	}
	element := shape.element
	if element == nil {
		element = anything
	}
	for count := 0; ; count++ {
		if shape.most > 0 && count >= shape.most {
			return &fault{code: dfs.TooLarge, reason: fmt.Sprintf("at most %d are allowed", shape.most)}
		}
		if s.peek() == 'n' && shape.element != nil { // a Go slice takes no null
			return faultf("it cannot be null").in("[" + strconv.Itoa(count) + "]")
		}
		if f := s.value(element); f != nil {
			return f.in("[" + strconv.Itoa(count) + "]")
		}
		if s.take(',') {
			continue
		}
		if !s.take(']') {
			return s.syntaxFault()
		}
		return nil
	}
}

// text skips a string and returns what is between its quotes, and whether
// something in it is escaped.
func (s *scanner) text() (content []byte, escaped bool, f *fault) {
	s.at++ // the opening quote
	begin := s.at
	for s.at < len(s.data) {
		switch c := s.data[s.at]; {
		case c == '"':
			s.at++
			return s.data[begin : s.at-1], escaped, nil
		case c == '\\':
			escaped = true
			if f := s.escape(); f != nil {
				return nil, false, f
			}
		case c < ' ':
			return nil, false, faultf("a control character in a string is written like \\u%04x", c)
		default:
			s.at++
		}
	}
	return nil, false, s.syntaxFault()
}

// escape checks and skips the escape sequence that begins at the current backslash.
func (s *scanner) escape() *fault {
	if s.at+1 >= len(s.data) {
		s.at = len(s.data)
		return s.syntaxFault()
	}
	switch s.data[s.at+1] {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		s.at += 2
		return nil
	case 'u':
		high, ok := s.unicodeEscape()
		if !ok {
			return s.syntaxFault()
		}
		if high < 0xd800 || high > 0xdfff { // no surrogate, so a whole character
			return nil
		}
		// A high surrogate (d800 to dbff) must be followed by a low one (dc00 to dfff).
		low, ok := s.unicodeEscape()
		isHigh := high <= 0xdbff
		lowFollows := ok && 0xdc00 <= low && low <= 0xdfff
		if !isHigh || !lowFollows {
			return faultf("\\u%04x is half of a character, and the other half is not beside it", high)
		}
		return nil
	}
	return s.syntaxFault()
}

const unicodeEscapeLength = len(`\u0000`)

// unicodeEscape consumes \u and four hexadecimal digits, if those come next, and returns their UTF-16 code unit.
func (s *scanner) unicodeEscape() (rune, bool) {
	r, ok := parseUnicodeEscape(s.data[s.at:])
	if ok {
		s.at += unicodeEscapeLength
	}
	return r, ok
}

func parseUnicodeEscape(text []byte) (r rune, ok bool) {
	if len(text) < unicodeEscapeLength || text[0] != '\\' || text[1] != 'u' {
		return 0, false
	}
	for _, c := range text[2:unicodeEscapeLength] {
		switch {
		case c >= '0' && c <= '9':
			r = r<<4 | rune(c-'0')
		case c >= 'a' && c <= 'f':
			r = r<<4 | rune(c-'a'+10)
		case c >= 'A' && c <= 'F':
			r = r<<4 | rune(c-'A'+10)
		default:
			return 0, false
		}
	}
	return r, true
}

// unescape decodes the \u escapes in a field name that the scanner has accepted. It need not be fast: normal names
// have no escapes. It decodes neither surrogate pairs nor escapes like \n, because no known name has those
// characters.
func unescape(name []byte) []byte {
	var plain []byte
	for i := 0; i < len(name); i++ {
		if name[i] != '\\' {
			plain = append(plain, name[i])
			continue
		}
		if r, ok := parseUnicodeEscape(name[i:]); ok {
			plain = utf8.AppendRune(plain, r)
			i += unicodeEscapeLength - 1
			continue
		}
		i++ // another escape: keep both of its bytes
		plain = append(plain, '\\', name[i])
	}
	return plain
}

// number skips the characters of a number, and checks only their count. encoding/json checks the syntax.
func (s *scanner) number() *fault {
	begin := s.at
	for s.at < len(s.data) {
		switch c := s.data[s.at]; {
		case c >= '0' && c <= '9', c == '-', c == '+', c == '.', c == 'e', c == 'E':
			s.at++
			if s.at-begin > maxNumber {
				return faultf("a number of more than %d characters is not possible", maxNumber)
			}
		default:
			return nil
		}
	}
	return nil
}

// literal consumes want, which is true, false or null.
func (s *scanner) literal(want string) *fault {
	if len(s.data)-s.at < len(want) || string(s.data[s.at:s.at+len(want)]) != want {
		return s.syntaxFault()
	}
	s.at += len(want)
	return nil
}

// syntaxFault returns the fault for a syntax error at the current position.
func (s *scanner) syntaxFault() *fault {
	if s.at >= len(s.data) {
		return faultf("it ends in the middle of the JSON")
	}
	return faultf("it is not valid JSON from %.20q on", s.data[s.at:])
}
