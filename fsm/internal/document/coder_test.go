package document

import (
	"bytes"
	"slices"
	"testing"
)

// Whichever byte of a document is changed, and to whatever, the reading ends with an error.
func TestEveryDamagedByteIsReported(t *testing.T) {
	var damaged []byte
	code := func(x *Coder) {
		format, a, b, rounds := uint64(1), int64(123), int64(-45), 0
		fields := func(more func() bool) {
			for more() {
				if rounds++; rounds > 100 {
					t.Fatalf("the reading of %q does not end", damaged)
				}
				Int(x, "a", &a)
				Int(x, "b", &b)
			}
		}
		x.Begin("format", &format)
		fields(x.Header)
		Records(x, "records", slices.Values(make([]*int, 2)), func(*int, *Coder) { fields(x.Fields) }, func(*int) error { return nil })
	}
	var whole bytes.Buffer
	if err := Write(&whole, code); err != nil {
		t.Fatal(err)
	}
	for at := range whole.Len() {
		for bits := range 256 {
			damaged = bytes.Clone(whole.Bytes())
			damaged[at] ^= byte(bits)
			if err := Read(bytes.NewReader(damaged), int64(len(damaged)), code); (err == nil) != (bits == 0) {
				t.Fatalf("%q: %v", damaged, err)
			}
		}
	}
}
