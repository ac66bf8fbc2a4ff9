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

// In MessagePack, the first byte of a value gives its type. The number in a name is the size in bits of the value
// that follows or, for a type of variable length, of its length. Within a run such as mpUint8 to mpUint64 each code
// doubles the size, so 1 << (first - mpUint8) is the size in bytes.
const (
	mpMaxSmallInt = 0x7f // up to here, the first byte is itself the number
	mpShortMap    = 0x80 // plus the length, up to 0x0f
	mpShortList   = 0x90 // plus the length, up to 0x0f
	mpShortString = 0xa0 // plus the length, up to 0x1f
	mpNil         = 0xc0
	mpMinNegative = 0xe0 // from here, the first byte is itself a negative number

	mpFalse, mpTrue                   = 0xc2, 0xc3
	mpBinary8, mpBinary32             = 0xc4, 0xc6
	mpExt8, mpExt32                   = 0xc7, 0xc9 // an extension: a length, a type byte, and the data
	mpFloat32, mpFloat64              = 0xca, 0xcb
	mpUint8, mpUint64                 = 0xcc, 0xcf
	mpInt8, mpInt64                   = 0xd0, 0xd3
	mpFixExt8, mpFixExt128            = 0xd4, 0xd8 // an extension of fixed size: a type byte, and the data
	mpString8, mpString16, mpString32 = 0xd9, 0xda, 0xdb
	mpList16, mpList32                = 0xdc, 0xdd
	mpMap16, mpMap32                  = 0xde, 0xdf
)

// unpacker reads MessagePack, as raft's peers write it, from a connection. It
// never takes more than left bytes, and allocates memory for the bytes that have arrived, not for
// the announced length. It remembers the first error; after that, all reads return zero values.
type unpacker struct {
	r    *bufio.Reader
	left int // bytes that may still be taken for this message
	err  error

	name   [maxFieldName]byte // of the field that is being read
	digits [8]byte            // of the number that is being read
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

// reserve subtracts n bytes from u.left, and tells whether they may be read. It reads nothing itself.
func (u *unpacker) reserve(n int) bool {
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
	if !u.reserve(1) {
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
	if !u.reserve(size) {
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
	case b <= mpMaxSmallInt:
		return uint64(b)
	case b == mpNil:
		return 0
	case b >= mpUint8 && b <= mpUint64:
		return u.number(1 << (b - mpUint8))
	case b >= mpInt8 && b <= mpInt64: // signed: accepted if the sign bit is clear
		size := 1 << (b - mpInt8)
		v := u.number(size)
		if signBit := v >> (8*size - 1); signBit == 0 {
			return v
		}
	}
	u.fail("a number was expected")
	return 0
}

func (u *unpacker) bool() bool {
	switch u.byte() {
	case mpTrue:
		return true
	case mpNil, mpFalse:
	default:
		u.fail("yes or no was expected")
	}
	return false
}

// textLength returns the length of the string or binary data that begins with the byte first, reading more bytes
// if needed. ok is false if first is of another type. listLength and mapLength do the same for a list and a map.
func (u *unpacker) textLength(first byte) (n uint64, ok bool) {
	switch {
	case first&^0x1f == mpShortString:
		return uint64(first & 0x1f), true
	case first >= mpString8 && first <= mpString32:
		return u.number(1 << (first - mpString8)), true
	case first >= mpBinary8 && first <= mpBinary32:
		return u.number(1 << (first - mpBinary8)), true
	}
	return 0, false
}

func (u *unpacker) listLength(first byte) (n uint64, ok bool) {
	switch {
	case first&^0x0f == mpShortList:
		return uint64(first & 0x0f), true
	case first == mpList16, first == mpList32:
		return u.number(2 << (first - mpList16)), true
	}
	return 0, false
}

func (u *unpacker) mapLength(first byte) (n uint64, ok bool) {
	switch {
	case first&^0x0f == mpShortMap:
		return uint64(first & 0x0f), true
	case first == mpMap16, first == mpMap32:
		return u.number(2 << (first - mpMap16)), true
	}
	return 0, false
}

// bytes reads a string or binary data of at most limit bytes. MessagePack's nil yields nil.
func (u *unpacker) bytes(limit int) []byte {
	first := u.byte()
	if u.err != nil || first == mpNil {
		return nil
	}
	n, ok := u.textLength(first)
	switch {
	case u.err != nil:
		return nil
	case !ok:
		u.fail("a text was expected")
		return nil
	case n > uint64(limit):
		u.fail("a field is too long")
		return nil
	case !u.reserve(int(n)):
		return nil
	}
	return u.fill(int(n))
}

// fill reads n reserved bytes. Its buffer doubles as they arrive, so a false length costs little memory.
func (u *unpacker) fill(n int) []byte {
	b := make([]byte, min(n, max(unpackAtLeast, u.r.Buffered())))
	for have := 0; ; {
		if _, err := io.ReadFull(u.r, b[have:]); err != nil {
			u.broken(err)
			return nil
		}
		have = len(b)
		if have == n {
			return b
		}
		more := make([]byte, min(n, 2*have))
		copy(more, b)
		b = more
	}
}

// listHeader reads the header of a list of at most limit elements, and returns their number.
func (u *unpacker) listHeader(limit int) int {
	first := u.byte()
	if u.err != nil || first == mpNil {
		return 0
	}
	n, ok := u.listLength(first)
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

// fields reads a map, and calls readValue with the name of each field. readValue either reads the field's value and
// returns true, or returns false to have the value skipped.
func (u *unpacker) fields(readValue func(name []byte) bool) {
	first := u.byte()
	n, ok := u.mapLength(first)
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
		if !readValue(name) {
			u.skip(maxNesting)
		}
		if u.err != nil {
			return
		}
	}
}

func (u *unpacker) fieldName() []byte {
	n, ok := u.textLength(u.byte())
	switch {
	case u.err != nil:
		return nil
	case !ok || n > maxFieldName:
		u.fail("a name was expected")
		return nil
	case !u.reserve(int(n)):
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
	if n, ok := u.textLength(first); ok {
		u.discard(n)
		return
	}
	values, ok := u.listLength(first)
	if !ok {
		values, ok = u.mapLength(first)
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

// skipScalar passes over the rest of a value that is no string, binary data, list or map.
func (u *unpacker) skipScalar(first byte) {
	switch {
	case first <= mpMaxSmallInt, first >= mpMinNegative, first == mpNil, first == mpFalse, first == mpTrue:
		// first is the whole value.
	case first >= mpExt8 && first <= mpExt32:
		length := u.number(1 << (first - mpExt8))
		u.discard(length + 1) // with the type byte
	case first == mpFloat32, first == mpFloat64:
		u.discard(4 << (first - mpFloat32))
	case first >= mpUint8 && first <= mpUint64:
		u.discard(1 << (first - mpUint8))
	case first >= mpInt8 && first <= mpInt64:
		u.discard(1 << (first - mpInt8))
	case first >= mpFixExt8 && first <= mpFixExt128:
		u.discard(1<<(first-mpFixExt8) + 1) // with the type byte
	default:
		u.fail("a value of an unknown type")
	}
}

func (u *unpacker) discard(n uint64) {
	if n > math.MaxInt32 || !u.reserve(int(n)) {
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
		b = append(b, mpShortString|byte(n))
	case n <= math.MaxUint16:
		b = binary.BigEndian.AppendUint16(append(b, mpString16), uint16(n))
	default:
		b = binary.BigEndian.AppendUint32(append(b, mpString32), uint32(n))
	}
	return append(b, s...)
}

func packUint(b []byte, v uint64) []byte {
	if v <= mpMaxSmallInt {
		return append(b, byte(v))
	}
	return binary.BigEndian.AppendUint64(append(b, mpUint64), v)
}

func packBool(b []byte, v bool) []byte {
	if v {
		return append(b, mpTrue)
	}
	return append(b, mpFalse)
}
