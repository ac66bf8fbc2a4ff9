package s3xml

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
	"github.com/dfs-go/dfs-go/internal/textfile"
)

// Bounds of a document in a request.
const (
	maxDepth    = 16
	maxElements = 5 * s3meta.MaxParts
)

const (
	ContentType  = "application/xml"
	xmlNamespace = ` xmlns="http://s3.amazonaws.com/doc/2006-03-01/"`
	TimeLayout   = "2006-01-02T15:04:05.000Z"
)

// Decode parses a document into a struct. It accepts exactly one root element, within the bounds, and no DOCTYPE.
// It refuses anything that the struct has no field for, and names it in the error.
func Decode(text []byte, into any) error {
	text = textfile.TrimMark(text)
	tokens := xml.NewDecoder(bytes.NewReader(text))
	c := checker{root: schemaOf(reflect.TypeOf(into))}
	for elements := 0; ; {
		token, err := tokens.RawToken()
		if err == io.EOF {
			break
		} else if err != nil {
			return malformed(err)
		}
		depth := len(c.open)
		switch token := token.(type) {
		case xml.StartElement:
			elements++
			secondRoot := depth == 0 && elements > 1
			if secondRoot || depth >= maxDepth || elements > maxElements {
				return s3err.ErrMalformedXML
			}
			err = c.start(token)
		case xml.EndElement:
			if depth == 0 {
				return s3err.ErrMalformedXML
			}
			err = c.end()
		case xml.CharData:
			if depth == 0 && len(bytes.TrimSpace(token)) > 0 {
				return s3err.ErrMalformedXML
			}
			err = c.text(token)
		case xml.Directive: // such as DOCTYPE
			return s3err.ErrMalformedXML
		}
		if err != nil {
			return err
		}
	}
	if err := xml.Unmarshal(text, into); err != nil {
		return malformed(err)
	}
	return nil
}

// malformed returns the error MalformedXML. For a syntax error, its message has the line and the cause.
func malformed(err error) error {
	rejection := s3err.ErrMalformedXML
	if syntax, ok := errors.AsType[*xml.SyntaxError](err); ok {
		rejection.Message = fmt.Sprintf("The XML is not well-formed in line %d: %.200s.", syntax.Line, dfs.Printable(syntax.Msg))
	}
	return rejection
}

// Unknown, as a field with the tag `xml:",any"`, collects the elements that a struct has no field for.
// Without such a field, Decode refuses them.
type Unknown []struct{ XMLName xml.Name }

// First returns the name of the first unknown element, shortened for a message. u must not be empty.
func (u Unknown) First() string { return fmt.Sprintf("%.40s", u[0].XMLName.Local) }

// Marshal returns a struct as an XML document. Its root element gets the namespace of S3, unless it has its own.
func Marshal(document any) ([]byte, error) {
	text, err := xml.Marshal(document)
	if err != nil {
		return nil, err
	}
	nameEnd := bytes.IndexAny(text, " >") // in the start tag of the root
	w := make(Writer, 0, len(text)+128)
	w = append(w, xml.Header...)
	w = append(w, text[:nameEnd]...)
	if !bytes.HasPrefix(text[nameEnd:], []byte(" xmlns=")) {
		w = append(w, xmlNamespace...)
	}
	return append(w, text[nameEnd:]...), nil
}

// Timestamp is a time as S3's documents have it.
type Timestamp time.Time

func (t Timestamp) MarshalText() ([]byte, error) {
	return time.Time(t).UTC().AppendFormat(nil, TimeLayout), nil
}

func (t *Timestamp) UnmarshalText(text []byte) error { return (*time.Time)(t).UnmarshalText(text) }

// Writer builds XML by appending. It is for listings and all other documents with object keys: it is many times as
// fast as encoding/xml, which would also replace the control characters in a key.
type Writer []byte

// NewDocument begins a document with its root element. Size is a guess at the bytes to come, to save allocations.
func NewDocument(root string, size int) Writer {
	w := append(make(Writer, 0, size+256), xml.Header+"<"...)
	return append(append(w, root...), xmlNamespace+">"...)
}

func (w *Writer) Begin(name string) { *w = append(append(append(*w, '<'), name...), '>') }
func (w *Writer) End(name string)   { *w = append(append(append(*w, "</"...), name...), '>') }

// Text writes an element with escaped text.
func (w *Writer) Text(name, value string) {
	w.Begin(name)
	written := 0 // bytes of value
	for i, r := range value {
		var escaped string
		switch {
		case r == '<':
			escaped = "&lt;"
		case r == '>':
			escaped = "&gt;"
		case r == '&':
			escaped = "&amp;"
		case r == '"':
			escaped = "&quot;"
		case r < ' ':
			escaped = "&#x" + strconv.FormatInt(int64(r), 16) + ";"
		case r == utf8.RuneError: // a byte that is not valid UTF-8, or a real replacement character
			if _, width := utf8.DecodeRuneInString(value[i:]); width > 1 {
				continue
			}
			escaped = string(utf8.RuneError)
		default:
			continue
		}
		*w = append(*w, value[written:i]...)
		*w = append(*w, escaped...)
		written = i + 1 // each case above replaces a single byte
	}
	*w = append(*w, value[written:]...)
	w.End(name)
}

// Optional is Text, but writes nothing for an empty value.
func (w *Writer) Optional(name, value string) {
	if value != "" {
		w.Text(name, value)
	}
}

func (w *Writer) Number(name string, value int64) {
	w.Begin(name)
	*w = strconv.AppendInt(*w, value, 10)
	w.End(name)
}

func (w *Writer) Flag(name string, value bool) { w.Text(name, strconv.FormatBool(value)) }

func (w *Writer) Time(name string, value time.Time) {
	w.Begin(name)
	*w = value.UTC().AppendFormat(*w, TimeLayout)
	w.End(name)
}

// Account writes an Owner or an Initiator.
func (w *Writer) Account(name, id string) {
	w.Begin(name)
	w.Text("ID", id)
	w.Text("DisplayName", id)
	w.End(name)
}

func (w *Writer) Checksum(s s3meta.Checksum) { w.Optional("Checksum"+string(s.Algorithm), s.Value) }

// Some returns a pointer to value, or nil for the zero value, so that encoding/xml leaves the element out.
func Some[T comparable](value T) *T {
	if value == *new(T) {
		return nil
	}
	return &value
}

// Error returns the document of an error.
func Error(e s3err.Error, requestID string) []byte {
	w := append(make(Writer, 0, 512), xml.Header+"<Error>"...)
	w.Text("Code", e.Code)
	w.Text("Message", e.Message)
	for _, detail := range e.Details {
		w.Optional(detail.Name, detail.Value)
	}
	w.Text("RequestId", requestID)
	w.Text("HostId", requestID)
	return append(w, "</Error>"...)
}
