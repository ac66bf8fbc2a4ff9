package s3

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// Bounds of a document in a request.
const (
	maxXML      = 1 << 20 // bytes
	maxListXML  = 4 << 20 // bytes of a list of parts or of keys
	maxDepth    = 16
	maxElements = 5 * s3meta.MaxParts
)

const (
	xmlType      = "application/xml"
	xmlHeader    = xml.Header
	xmlNamespace = ` xmlns="http://s3.amazonaws.com/doc/2006-03-01/"`
	timeLayout   = "2006-01-02T15:04:05.000Z"
)

// document returns the whole body, once it has the digests that the request gives.
func (c *call) document(limit int) ([]byte, error) {
	tooLong := problem(http.StatusBadRequest, "MaxMessageLengthExceeded", "Your request was too big.").with("MaxMessageLengthBytes", limit)
	if c.Request.ContentLength > int64(limit) {
		return nil, tooLong
	}
	var promised s3meta.Checksum
	if c.op.name != "CompleteMultipartUpload" { // there it is that of the object
		var err error
		if promised, err = c.promised(); err != nil {
			return nil, err
		}
	}
	body, err := c.verified(rawBody{c.Exchange}, c.Request.ContentLength, promised)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(body, int64(limit)+1))
	switch {
	case err != nil:
		return nil, err
	case len(text) > limit:
		return nil, tooLong
	case c.op.flags&needsDigest != 0 && len(text) > 0 && promised.Algorithm == "" && body.wantMD5 == "":
		return nil, invalidRequest("Missing required header for this request: Content-MD5 OR x-amz-checksum-*")
	}
	return text, nil
}

// readXML decodes the body.
func (c *call) readXML(into any) error { return c.readXMLUpTo(maxXML, into) }

func (c *call) readXMLUpTo(limit int, into any) error {
	text, err := c.document(limit)
	if err != nil {
		return err
	}
	if len(text) == 0 {
		return problem(http.StatusBadRequest, "MissingRequestBodyError", "Request Body is empty")
	}
	return decodeXML(text, into)
}

// decodeXML takes exactly one element, within the bounds, and no DOCTYPE.
func decodeXML(text []byte, into any) error {
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	tokens := xml.NewDecoder(bytes.NewReader(text))
	for depth, elements := 0, 0; ; {
		token, err := tokens.RawToken()
		if err == io.EOF {
			break
		}
		bad := err != nil
		switch token := token.(type) {
		case xml.StartElement:
			depth, elements = depth+1, elements+1
			bad = depth > maxDepth || elements > maxElements || depth == 1 && elements > 1
		case xml.EndElement:
			depth--
			bad = depth < 0
		case xml.CharData:
			bad = depth == 0 && len(bytes.TrimSpace(token)) > 0
		case xml.Directive:
			bad = true
		}
		if bad {
			return errMalformedXML
		}
	}
	if xml.Unmarshal(text, into) != nil {
		return errMalformedXML
	}
	return nil
}

// unknown, as a field with the tag `xml:",any"`, collects the elements that a struct has no field for.
type unknown []struct{ XMLName xml.Name }

// first names the first of them, for a message.
func (u unknown) first() string { return fmt.Sprintf("%.40s", u[0].XMLName.Local) }

// replyXML answers with a document, whose root gets the namespace of S3.
func (c *call) replyXML(document any) error {
	text, err := xml.Marshal(document)
	if err != nil {
		return err
	}
	end := bytes.IndexAny(text, " >")
	w := append(append(make(xmlWriter, 0, len(text)+128), xmlHeader...), text[:end]...)
	if !bytes.HasPrefix(text[end:], []byte(" xmlns=")) {
		w = append(w, xmlNamespace...)
	}
	c.Reply(http.StatusOK, xmlType, append(w, text[end:]...))
	return nil
}

// timestamp is a time as S3's documents have it.
type timestamp time.Time

func (t timestamp) MarshalText() ([]byte, error) {
	return time.Time(t).UTC().AppendFormat(nil, timeLayout), nil
}

func (t *timestamp) UnmarshalText(text []byte) error { return (*time.Time)(t).UnmarshalText(text) }

// xmlWriter writes listings, and whatever else has keys in it. It is many times as fast as
// encoding/xml, which also replaces control characters.
type xmlWriter []byte

func newDocument(root string, size int) xmlWriter {
	w := append(make(xmlWriter, 0, size+256), xmlHeader+"<"...)
	return append(append(w, root...), xmlNamespace+">"...)
}

// reply ends the document and answers with it.
func (c *call) reply(w xmlWriter, root string) error {
	w.end(root)
	c.Reply(http.StatusOK, xmlType, w)
	return nil
}

func (w *xmlWriter) begin(name string) { *w = append(append(append(*w, '<'), name...), '>') }
func (w *xmlWriter) end(name string)   { *w = append(append(append(*w, "</"...), name...), '>') }

func (w *xmlWriter) text(name, value string) {
	w.begin(name)
	done := 0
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
		case r == utf8.RuneError && value[i:min(i+3, len(value))] != string(utf8.RuneError):
			escaped = string(utf8.RuneError)
		default:
			continue
		}
		*w, done = append(append(*w, value[done:i]...), escaped...), i+1
	}
	*w = append(*w, value[done:]...)
	w.end(name)
}

// optional leaves the element out when it is empty.
func (w *xmlWriter) optional(name, value string) {
	if value != "" {
		w.text(name, value)
	}
}

func (w *xmlWriter) number(name string, value int64) {
	w.begin(name)
	*w = strconv.AppendInt(*w, value, 10)
	w.end(name)
}

func (w *xmlWriter) flag(name string, value bool) { w.text(name, strconv.FormatBool(value)) }

func (w *xmlWriter) time(name string, value time.Time) {
	w.begin(name)
	*w = value.UTC().AppendFormat(*w, timeLayout)
	w.end(name)
}

// account writes an Owner or an Initiator.
func (w *xmlWriter) account(name, id string) {
	w.begin(name)
	w.text("ID", id)
	w.text("DisplayName", id)
	w.end(name)
}
