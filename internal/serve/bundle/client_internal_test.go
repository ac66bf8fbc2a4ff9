package bundle

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
)

// The client side of the format, which only tests and earlier releases have.

// encoded returns a request as a part of a bundle: its length in 4 bytes,
// method, target and header with their lengths, and the body to the end. All
// numbers are big-endian.
func encoded(t testing.TB, r *http.Request, body string) []byte {
	t.Helper()
	target := r.URL.RequestURI()
	if len(r.Method) > 255 || len(target) > maxPart || !isTarget(target) {
		t.Fatalf("%.80q %.80q cannot be in a bundle", r.Method, target)
	}
	b := []byte{0, 0, 0, 0, byte(len(r.Method))}
	b = append(b, r.Method...)
	b = binary.BigEndian.AppendUint16(b, uint16(len(target)))
	b = append(b, target...)
	b, err := appendHeader(b, r.Header)
	if err != nil {
		t.Fatal(err)
	}
	b = append(b, body...)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

// readAnswer reads the next answer. io.EOF means that there is none.
func readAnswer(r io.Reader) (*answer, error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(length[:])
	if size > maxAnswer {
		return nil, fmt.Errorf("%w: an answer of %d bytes is too long", errDamaged, size)
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(r, data); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, err
	}
	c := cursor{data: data}
	a := &answer{index: c.number(2), status: c.number(2), header: c.header()}
	a.body = c.data
	if c.failed || a.status != statusCutOff && a.status != statusTooLong && (a.status < 200 || a.status > 999) {
		return nil, errDamaged
	}
	return a, nil
}
