package wire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"math"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxNesting    = 4       // depth of an unknown field that is skipped
	maxFields     = 32      // of a map, in a message; the longest has ten
	maxFieldName  = 64      // bytes
	unpackAtLeast = 4 << 10 // bytes that may be allocated before they have arrived
)

// In MessagePack, the first byte of a value gives its type. Where a range has several sizes, each is twice the last.
//
//	00-7f  that number         c0     nil                       cc-cf  unsigned, 1 to 8 bytes
//	80-8f  short map           c2 c3  false, true               d0-d3  signed, 1 to 8 bytes
//	90-9f  short list          c4-c6  binary, 1 to 4 of length  d4-d8  extension, 1 to 16 bytes
//	a0-bf  short string        c7-c9  extension, likewise       d9-db  string, 1 to 4 of length
//	e0-ff  negative number     ca cb  float, 4 and 8 bytes      dc dd  list; de df map

// unpacker reads MessagePack, as raft's peers write it, from a connection. It
// never takes more than left bytes, and allocates memory for the bytes that have arrived, not for
// the announced length. It remembers the first error; after that, all reads return zero values.
type unpacker struct {
	r    *bufio.Reader
	left int // bytes that may still be taken for this message
	err  error

	name   [maxFieldName]byte // of the field that is being read
	digits [8]byte            // of the number
}

// Fault marks an error in the content of a message, as opposed to a failure of the connection.
type Fault struct{ Err error }

// Error is part of error.
func (f Fault) Error() string { return f.Err.Error() }

// Unwrap is for errors.Is and errors.As.
func (f Fault) Unwrap() error { return f.Err }

func (u *unpacker) fail(why string) {
	if u.err == nil {
		u.err = Fault{Err: dfs.Errorf(dfs.Invalid, "malformed message: %s", why)}
	}
}

// take counts n bytes, and tells whether they may be read.
func (u *unpacker) take(n int) bool {
	switch {
	case u.err != nil:
		return false
	case n > u.left:
		u.err = Fault{Err: dfs.Errorf(dfs.TooLarge, "the message is longer than is possible")}
		return false
	}
	u.left -= n
	return true
}

func (u *unpacker) byte() byte {
	if !u.take(1) {
		return 0
	}
	b, err := u.r.ReadByte()
	if err != nil {
		u.broken(err)
	}
	return b
}

// broken records a failure of the connection. An EOF is unexpected within a message.
func (u *unpacker) broken(err error) {
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	u.err = err
}

// number reads a big-endian number of size bytes.
func (u *unpacker) number(size int) uint64 {
	if !u.take(size) {
		return 0
	}
	clear(u.digits[:])
	if _, err := io.ReadFull(u.r, u.digits[8-size:]); err != nil {
		u.broken(err)
		return 0
	}
	return binary.BigEndian.Uint64(u.digits[:])
}

// uint reads a number that is not negative.
func (u *unpacker) uint() uint64 {
	switch b := u.byte(); {
	case b <= 0x7f:
		return uint64(b)
	case b == 0xc0: // nil
		return 0
	case b >= 0xcc && b <= 0xcf: // unsigned
		return u.number(1 << (b - 0xcc))
	case b >= 0xd0 && b <= 0xd3: // signed: accepted if the sign bit is clear
		size := 1 << (b - 0xd0)
		if v := u.number(size); v>>(8*size-1) == 0 {
			return v
		}
	}
	u.fail("a number was expected")
	return 0
}

func (u *unpacker) bool() bool {
	switch u.byte() {
	case 0xc3:
		return true
	case 0xc0, 0xc2: // nil, false
	default:
		u.fail("yes or no was expected")
	}
	return false
}

// length reads the length of a string, a list or a map, given its first byte. In the short form, first is fixed
// plus the length in the bits of mask. sizes are the first bytes of the forms with a length of 1, 2 and 4 bytes;
// 0 stands for a form that the type lacks. ok is false if first is of another type.
func (u *unpacker) length(first, fixed byte, mask byte, sizes ...byte) (n uint64, ok bool) {
	if first&^mask == fixed {
		return uint64(first & mask), true
	}
	for i, b := range sizes {
		if b != 0 && b == first {
			return u.number(1 << i), true
		}
	}
	return 0, false
}

// text reads the length of a string or of binary data. list and dict do the same for a list and a map.
func (u *unpacker) text(first byte) (n uint64, ok bool) {
	if n, ok = u.length(first, 0xa0, 0x1f, 0xd9, 0xda, 0xdb); ok {
		return n, true
	}
	if first >= 0xc4 && first <= 0xc6 {
		return u.number(1 << (first - 0xc4)), true
	}
	return 0, false
}

func (u *unpacker) list(first byte) (n uint64, ok bool) {
	return u.length(first, 0x90, 0x0f, 0, 0xdc, 0xdd)
}

func (u *unpacker) dict(first byte) (n uint64, ok bool) {
	return u.length(first, 0x80, 0x0f, 0, 0xde, 0xdf)
}

// bytes reads a text of at most limit bytes.
func (u *unpacker) bytes(limit int) []byte {
	first := u.byte()
	if u.err != nil || first == 0xc0 {
		return nil
	}
	n, ok := u.text(first)
	switch {
	case u.err != nil:
		return nil
	case !ok:
		u.fail("a text was expected")
		return nil
	case n > uint64(limit):
		u.fail("a field is too long")
		return nil
	case !u.take(int(n)):
		return nil
	}
	return u.fill(int(n))
}

// fill reads n bytes that take has counted. Its buffer doubles as they arrive, so a false length costs little memory.
func (u *unpacker) fill(n int) []byte {
	b := make([]byte, min(n, max(unpackAtLeast, u.r.Buffered())))
	for have := 0; ; {
		if _, err := io.ReadFull(u.r, b[have:]); err != nil {
			u.broken(err)
			return nil
		}
		if have = len(b); have == n {
			return b
		}
		more := make([]byte, min(n, 2*have))
		copy(more, b)
		b = more
	}
}

// entries reads the header of a list of at most limit elements, and returns their number.
func (u *unpacker) entries(limit int) int {
	first := u.byte()
	if u.err != nil || first == 0xc0 {
		return 0
	}
	n, ok := u.list(first)
	switch {
	case u.err != nil:
	case !ok:
		u.fail("a list was expected")
	case n > uint64(limit):
		u.fail("a list is too long")
	default:
		return int(n)
	}
	return 0
}

// fields reads a map. field is given the name of each value, and tells whether it
// has read it; whatever it does not know is passed over.
func (u *unpacker) fields(field func(name []byte) bool) {
	first := u.byte()
	n, ok := u.dict(first)
	switch {
	case u.err != nil:
		return
	case !ok:
		u.fail("fields with names were expected")
		return
	case n > maxFields:
		u.fail("it has too many fields")
		return
	}
	for range n {
		name := u.fieldName()
		if u.err != nil {
			return
		}
		if !field(name) {
			u.skip(maxNesting)
		}
		if u.err != nil {
			return
		}
	}
}

func (u *unpacker) fieldName() []byte {
	n, ok := u.text(u.byte())
	switch {
	case u.err != nil:
		return nil
	case !ok || n > maxFieldName:
		u.fail("a name was expected")
		return nil
	case !u.take(int(n)):
		return nil
	}
	if _, err := io.ReadFull(u.r, u.name[:n]); err != nil {
		u.broken(err)
		return nil
	}
	return u.name[:n]
}

// skip passes over one value, in which lists and maps may be nested depth levels deep.
func (u *unpacker) skip(depth int) {
	first := u.byte()
	if u.err != nil {
		return
	}
	if n, ok := u.text(first); ok {
		u.discard(n)
		return
	}
	values, ok := u.list(first)
	if !ok {
		values, ok = u.dict(first)
		values *= 2 // a key and a value each; no overflow, as the length has at most 32 bits
	}
	if ok {
		if depth == 0 {
			u.fail("it is nested too deeply")
		}
		for i := uint64(0); i < values && u.err == nil; i++ {
			u.skip(depth - 1)
		}
		return
	}
	u.skipScalar(first)
}

func (u *unpacker) skipScalar(first byte) {
	switch {
	case first <= 0x7f, first >= 0xe0, first == 0xc0, first == 0xc2, first == 0xc3: // first is the whole value
	case first >= 0xc7 && first <= 0xc9: // extension: its length, its type, its bytes
		u.discard(u.number(1<<(first-0xc7)) + 1)
	case first == 0xca, first == 0xcb:
		u.discard(4 << (first - 0xca))
	case first >= 0xcc && first <= 0xcf:
		u.discard(1 << (first - 0xcc))
	case first >= 0xd0 && first <= 0xd3:
		u.discard(1 << (first - 0xd0))
	case first >= 0xd4 && first <= 0xd8:
		u.discard(1<<(first-0xd4) + 1)
	default:
		u.fail("a value of an unknown type")
	}
}

func (u *unpacker) discard(n uint64) {
	if n > math.MaxInt32 || !u.take(int(n)) {
		u.fail("a field is too long")
		return
	}
	if _, err := u.r.Discard(int(n)); err != nil {
		u.broken(err)
	}
}

// The pack functions append one MessagePack value to b. PackResponse uses them.

func packText(b []byte, s string) []byte {
	switch n := len(s); {
	case n <= 0x1f:
		b = append(b, 0xa0|byte(n))
	case n <= math.MaxUint16:
		b = binary.BigEndian.AppendUint16(append(b, 0xda), uint16(n))
	default:
		b = binary.BigEndian.AppendUint32(append(b, 0xdb), uint32(n))
	}
	return append(b, s...)
}

func packUint(b []byte, v uint64) []byte {
	if v <= 0x7f {
		return append(b, byte(v))
	}
	return binary.BigEndian.AppendUint64(append(b, 0xcf), v)
}

func packBool(b []byte, v bool) []byte {
	if v {
		return append(b, 0xc3)
	}
	return append(b, 0xc2)
}
