package leader

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	maxElement = 128 << 10 // bytes of one list element, and of all other fields together
	readAtOnce = 64 << 10  // a response of up to so many bytes is decoded in one piece

	firstElements = 256 // initial capacity of a long list

	lenient = false // the argument strict of protocol.DecodeJSON: a later version may send unknown fields
)

// decodeResponse decodes a JSON response into out. Its length is in bytes, or -1 if unknown. If the route's response
// has a list (bound.List) and may be long, the list is decoded element by element, so that decoding stops as soon as
// the list exceeds its limit.
func decodeResponse(body io.Reader, length int64, bound protocol.ResponseLimit, out any) error {
	knownToBeShort := length >= 0 && length <= readAtOnce
	if bound.List == "" || knownToBeShort {
		return protocol.DecodeJSON(body, bound.Bytes, lenient, out)
	}
	source := &limitedReader{r: bufio.NewReaderSize(body, readAtOnce), left: bound.Bytes}
	d := longDecoder{ResponseLimit: bound, source: source, out: out}
	list, ok := fieldOf(reflect.ValueOf(out).Elem(), bound.List)
	if !ok {
		return dfs.Errorf(dfs.Internal, "%T has no list of %s", out, bound.List)
	}
	d.into = list
	return d.decode()
}

// limitedReader fails with dfs.TooLarge once either of its two limits is used up.
type limitedReader struct {
	r           io.Reader
	left        int64 // bytes that the rest of the response may have
	leftInValue int64 // bytes that the current JSON value or token may still take; longDecoder resets it for each
}

func (l *limitedReader) Read(p []byte) (int, error) {
	switch {
	case l.left <= 0:
		return 0, dfs.Errorf(dfs.TooLarge, "the response exceeds the maximum size")
	case l.leftInValue <= 0:
		return 0, dfs.Errorf(dfs.TooLarge, "a part of the response is longer than %d bytes", maxElement)
	}
	n, err := l.r.Read(p[:min(int64(len(p)), l.left, l.leftInValue)])
	l.left -= int64(n)
	l.leftInValue -= int64(n)
	return n, err
}

// longDecoder decodes a JSON object that has one long list. It decodes the list's elements one by one into d.made.
// It collects the text of the other fields in d.others, and decodes that text into d.out at the end.
type longDecoder struct {
	protocol.ResponseLimit
	source *limitedReader
	json   *json.Decoder
	out    any           // points to a struct
	into   reflect.Value // the field of that struct that gets the list
	others bytes.Buffer  // the JSON of the object, with the list left empty
	made   reflect.Value // the slice of decoded elements; invalid until the list begins
}

func (d *longDecoder) decode() error {
	d.json = json.NewDecoder(d.source)
	if err := d.expect(json.Delim('{')); err != nil {
		return err
	}
	d.others.WriteByte('{')
	for d.json.More() {
		if err := d.field(); err != nil {
			return err
		}
	}
	if err := d.expect(json.Delim('}')); err != nil {
		return err
	}
	if _, err := d.token(); err != io.EOF {
		return notJSON("there is something after it")
	}
	d.others.WriteByte('}')
	if err := protocol.DecodeJSON(&d.others, maxElement, lenient, d.out); err != nil {
		return err
	}
	if d.made.IsValid() {
		d.into.Set(d.made)
	}
	return nil
}

// field reads one name and value of the object.
func (d *longDecoder) field() error {
	name, err := d.token()
	if err != nil {
		return jsonError(err)
	}
	if name == d.List {
		return d.readList()
	}
	var value json.RawMessage
	if err := d.readValue(&value); err != nil {
		return err
	}
	return d.appendOther(name, value)
}

// appendOther appends a field to d.others.
func (d *longDecoder) appendOther(name any, value []byte) error {
	key, err := json.Marshal(name)
	if err != nil {
		return notJSON(err.Error())
	}
	if d.others.Len() > 1 { // more than the opening brace
		d.others.WriteByte(',')
	}
	d.others.Write(key)
	d.others.WriteByte(':')
	d.others.Write(value)
	if d.others.Len() > maxElement {
		return dfs.Errorf(dfs.TooLarge, "the response exceeds the maximum size")
	}
	return nil
}

// readList decodes the long list into d.made. In d.others it leaves an empty list or null, so that
// protocol.DecodeJSON still sees the field.
func (d *longDecoder) readList() error {
	if d.made.IsValid() {
		return notJSON("it has two lists of " + d.List)
	}
	switch begin, err := d.token(); {
	case err != nil:
		return jsonError(err)
	case begin == nil:
		return d.appendOther(d.List, []byte("null"))
	case begin != json.Delim('['):
		return notJSON("its " + d.List + " are not a list")
	}
	d.made = reflect.New(d.into.Type()).Elem()
	d.made.Grow(firstElements)
	for i := 0; d.json.More(); i++ {
		if d.made.Len() == d.Elements {
			return dfs.Errorf(dfs.TooLarge, "it lists more than %d %s", d.Elements, d.List)
		}
		if i == d.made.Cap() {
			d.made.Grow(min(i, d.Elements-i)) // double the capacity, up to the limit
		}
		d.made.SetLen(i + 1)
		element := d.made.Index(i).Addr().Interface()
		if err := d.readValue(element); err != nil {
			return err
		}
	}
	if err := d.expect(json.Delim(']')); err != nil {
		return err
	}
	return d.appendOther(d.List, []byte("[]"))
}

// fieldOf returns the field of the struct v whose JSON name is name.
func fieldOf(v reflect.Value, name string) (reflect.Value, bool) {
	for i := range v.NumField() {
		if tag, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ","); tag == name {
			return v.Field(i), true
		}
	}
	return reflect.Value{}, false
}

func (d *longDecoder) readValue(value any) error {
	d.source.leftInValue = maxElement
	return jsonError(d.json.Decode(value))
}

func (d *longDecoder) token() (json.Token, error) {
	d.source.leftInValue = maxElement
	return d.json.Token()
}

func (d *longDecoder) expect(want json.Delim) error {
	got, err := d.token()
	if err != nil {
		return jsonError(err)
	}
	if got != want {
		return notJSON(fmt.Sprintf("%v is not %v", got, want))
	}
	return nil
}

// jsonError turns an error of the json.Decoder into dfs.Invalid. It passes on nil and dfs.TooLarge.
func jsonError(err error) error {
	switch err {
	case nil:
		return nil
	case io.EOF, io.ErrUnexpectedEOF:
		return notJSON("it ends in the middle")
	}
	if dfs.CodeOf(err) == dfs.TooLarge {
		return err
	}
	return notJSON(err.Error())
}

func notJSON(why string) error {
	return dfs.Errorf(dfs.Invalid, "it is not the JSON that is needed: %.200s", why)
}
