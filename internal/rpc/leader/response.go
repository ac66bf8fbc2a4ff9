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
	readAtOnce = 64 << 10  // bytes of a response that are decoded in one piece

	firstElements = 256 // initial capacity of a long list
)

// decodeResponse decodes a JSON response into out. Its length is in bytes, or -1 if unknown. If the route's response
// has a list (bound.List) and may be long, the list is decoded element by element, so that decoding stops as soon as
// the list exceeds its limit.
func decodeResponse(body io.Reader, length int64, bound protocol.ResponseLimit, out any) error {
	if bound.List == "" || length >= 0 && length <= readAtOnce {
		return protocol.DecodeJSON(body, bound.Bytes, false, out)
	}
	d := longDecoder{ResponseLimit: bound, source: &measured{r: bufio.NewReaderSize(body, readAtOnce), left: bound.Bytes}, out: out}
	list, ok := fieldOf(reflect.ValueOf(out).Elem(), bound.List)
	if !ok {
		return dfs.Errorf(dfs.Internal, "%T has no list of %s", out, bound.List)
	}
	d.into = list
	return d.decode()
}

// measured is a reader with two limits: left bounds the whole response, and atOnce the next JSON value or token.
type measured struct {
	r      io.Reader
	left   int64
	atOnce int64
}

func (m *measured) Read(p []byte) (int, error) {
	switch {
	case m.left <= 0:
		return 0, dfs.Errorf(dfs.TooLarge, "the response exceeds the maximum size")
	case m.atOnce <= 0:
		return 0, dfs.Errorf(dfs.TooLarge, "a part of the response is longer than %d bytes", maxElement)
	}
	n, err := m.r.Read(p[:min(int64(len(p)), m.left, m.atOnce)])
	m.left, m.atOnce = m.left-int64(n), m.atOnce-int64(n)
	return n, err
}

// longDecoder decodes a JSON object that has one long list. It decodes the list's elements one by one into made, and
// collects the other fields in others, which it decodes at the end.
type longDecoder struct {
	protocol.ResponseLimit
	source *measured
	json   *json.Decoder
	out    any           // points to a struct
	into   reflect.Value // the field of it that gets the list
	others bytes.Buffer  // the object without the elements
	made   reflect.Value // the list; the zero Value before it came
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
	if err := protocol.DecodeJSON(&d.others, maxElement, false, d.out); err != nil {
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
		return d.elementsOf()
	}
	var value json.RawMessage
	if err := d.next(&value); err != nil {
		return err
	}
	return d.other(name, value)
}

// other appends a field to d.others.
func (d *longDecoder) other(name any, value []byte) error {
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

// elementsOf reads the list.
func (d *longDecoder) elementsOf() error {
	if d.made.IsValid() {
		return notJSON("it has two lists of " + d.List)
	}
	if begin, err := d.token(); err != nil || begin != json.Delim('[') {
		if err == nil && begin == nil { // the list is null
			return d.other(d.List, []byte("null"))
		}
		return jsonError(err)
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
		if err := d.next(d.made.Index(i).Addr().Interface()); err != nil {
			return err
		}
	}
	if err := d.expect(json.Delim(']')); err != nil {
		return err
	}
	return d.other(d.List, []byte("[]"))
}

// fieldOf returns the field of a struct that has a JSON name.
func fieldOf(v reflect.Value, name string) (reflect.Value, bool) {
	for i := range v.NumField() {
		if tag, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ","); tag == name {
			return v.Field(i), true
		}
	}
	return reflect.Value{}, false
}

func (d *longDecoder) next(value any) error {
	d.source.atOnce = maxElement
	return jsonError(d.json.Decode(value))
}

func (d *longDecoder) token() (json.Token, error) {
	d.source.atOnce = maxElement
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
