package document

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/bits"
	"strings"
	"unicode/utf8"
)

// reader reads JSON whose shape is known, a value at a time. It is stricter
// than encoding/json: no null, no other case of names, no invalid UTF-8, and
// numbers only within their range. After the first fault it returns zero values,
// and err says what it was.
type reader struct {
	r    io.Reader
	buf  []byte
	pos  int // buf[pos:end] was read from r, and is not consumed yet
	end  int
	base int64 // the offset of buf[0] in the document
	err  error

	recordStart int64 // the offset at which the latest record began

	unescaped []byte // reused for the results of unescapeUsual
}

const bufferSize = 1 << 16

// A compressed backup of a few hundred kilobytes can hold a record of gigabytes, so a reader bounds what it accepts.
// Every record that a release can write must pass: never lower these bounds.
const (
	// The longest string is 64 KiB of attributes or of a policy, which escapes make 384 KiB.
	maxStringBytes = 4 << 20
	// The longest lists are the dfs.MaxExtents of a file, and twice dfs.MaxChunksPerFile allocations of an upload.
	maxListEntries = 1 << 19
	// The longest record is that upload, with dfs.MaxReplication targets in each allocation: 38 MiB.
	maxRecordBytes = 64 << 20
)

func newReader(r io.Reader) reader {
	return reader{r: r, buf: make([]byte, bufferSize)}
}

// offset returns the position in the document of the next byte.
func (d *reader) offset() int64 { return d.base + int64(d.pos) }

// fail keeps the first fault, and ends the input: it empties buf, which fill then leaves empty.
func (d *reader) fail(err error) {
	if d.err == nil {
		d.err = fmt.Errorf("at byte %d: %w", d.offset(), err)
	}
	d.base = d.offset()
	d.pos, d.end = 0, 0
}

func (d *reader) failf(format string, args ...any) { d.fail(fmt.Errorf(format, args...)) }

// fill moves the unconsumed bytes to the front of buf, reads more behind them, and tells whether it got any. If it
// got none, d.err is set; the end of the input is io.ErrUnexpectedEOF.
func (d *reader) fill() bool {
	if d.err != nil {
		return false
	}
	if d.pos > 0 {
		d.base += int64(d.pos)
		d.end = copy(d.buf, d.buf[d.pos:d.end])
		d.pos = 0
	}
	if d.base-d.recordStart > maxRecordBytes {
		d.failf("a record of more than %d MiB", maxRecordBytes>>20)
		return false
	}
	if d.end >= maxStringBytes {
		d.failf("a string of more than %d MiB", maxStringBytes>>20)
		return false
	}
	if d.end == len(d.buf) { // one string fills the whole buffer, so double it
		d.buf = append(d.buf, make([]byte, len(d.buf))...)
	}
	n, err := io.ReadAtLeast(d.r, d.buf[d.end:], 1)
	d.end += n
	if n == 0 {
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		d.fail(err)
	}
	return n > 0
}

// peek skips white space and returns the byte after it, 0 at a fault.
func (d *reader) peek() byte {
	for d.pos < d.end || d.fill() {
		switch c := d.buf[d.pos]; c {
		case ' ', '\t', '\r', '\n':
			d.pos++
		default:
			return c
		}
	}
	return 0
}

// skip consumes white space. If c comes next, skip consumes it too and returns true.
func (d *reader) skip(c byte) bool {
	if d.pos < d.end && d.buf[d.pos] > ' ' { // fast path without white space; after a fault nothing is left in buf
		if d.buf[d.pos] != c {
			return false
		}
		d.pos++
		return true
	}
	if d.peek() != c || d.err != nil {
		return false
	}
	d.pos++
	return true
}

func (d *reader) expect(c byte) {
	if !d.skip(c) && d.err == nil {
		d.failf("%q where %q was expected", d.buf[d.pos], c)
	}
}

// expectEnd makes sure that only white space follows.
func (d *reader) expectEnd() {
	if d.err != nil {
		return
	}
	c := d.peek()
	if d.err == nil {
		d.failf("%q where nothing more was expected", c)
	} else if errors.Is(d.err, io.ErrUnexpectedEOF) { // peek has reached the end, as it should
		d.err = nil
	}
}

// text reads a string. The bytes are good until the next call.
func (d *reader) text() []byte {
	d.expect('"')
	var hasEscapes, hasNonASCII bool
	for i := d.pos; ; i++ { // d.pos stays at the start of the string, so that fill keeps all of it
		i += ordinaryBytes(d.buf[i:d.end])
		if i == d.end {
			scanned := i - d.pos // fill moves the string within buf
			if !d.fill() {
				return nil
			}
			i = d.pos + scanned
		}
		switch c := d.buf[i]; {
		case c == '"':
			s := d.buf[d.pos:i]
			d.pos = i + 1
			return d.unescape(s, hasEscapes, hasNonASCII)
		case c == '\\':
			hasEscapes = true
			i++ // skip the escaped byte, which may be a quote; unescape validates it
			if i == d.end {
				scanned := i - d.pos
				if !d.fill() {
					return nil
				}
				i = d.pos + scanned
			}
		case c < ' ':
			d.failf("a control character in a string")
			return nil
		case c >= utf8.RuneSelf:
			hasNonASCII = true
		}
	}
}

// ordinaryBytes returns how many bytes at the beginning of s are printable ASCII, and neither a
// quote nor a backslash. It looks at eight at a time, and leaves up to seven at the end to the caller.
func ordinaryBytes(s []byte) (n int) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080 // c*ones has the byte c in all eight places
	for ; len(s)-n >= 8; n += 8 {
		word := binary.LittleEndian.Uint64(s[n:])
		// Each term sets the high bit of one kind of special byte. A subtraction does so by wrapping below zero.
		// Its borrow may mark later bytes too, which is harmless, because only the first mark is used.
		special := highBits & (word | // not ASCII
			(word - ' '*ones) | // a control character
			((word ^ '"'*ones) - ones) | // a quote, which the XOR has turned into 0
			((word ^ '\\'*ones) - ones)) // a backslash, likewise
		if special != 0 {
			return n + bits.TrailingZeros64(special)/8
		}
	}
	return n
}

// unescape validates and decodes s, the bytes between the quotes of a string.
func (d *reader) unescape(s []byte, hasEscapes, hasNonASCII bool) []byte {
	if hasNonASCII && !utf8.Valid(s) {
		d.failf("a string that is not UTF-8")
		return nil
	}
	if !hasEscapes {
		return s
	}
	if d.unescapeUsual(s) {
		return d.unescaped
	}
	quoted := append(append([]byte{'"'}, s...), '"')
	var decoded string
	if err := json.Unmarshal(quoted, &decoded); err != nil {
		d.fail(err)
	}
	return []byte(decoded)
}

// unescapeUsual decodes s into d.unescaped, and tells whether it could. It is a fast path that knows only the two
// escapes that are common in the records of files: \u0000, which separates their attributes, and \".
func (d *reader) unescapeUsual(s []byte) bool {
	d.unescaped = d.unescaped[:0]
	for {
		at := bytes.IndexByte(s, '\\')
		if at < 0 {
			d.unescaped = append(d.unescaped, s...)
			return true
		}
		d.unescaped = append(d.unescaped, s[:at]...)
		s = s[at:]
		switch {
		case len(s) >= 6 && string(s[:6]) == `\u0000`:
			d.unescaped = append(d.unescaped, 0)
			s = s[6:]
		case len(s) >= 2 && s[1] == '"':
			d.unescaped = append(d.unescaped, '"')
			s = s[2:]
		default:
			return false
		}
	}
}

func (d *reader) string() string { return string(d.text()) }

// uint reads a number from 0 to limit.
func (d *reader) uint(limit uint64) uint64 {
	if v, digits := shortNumber(d.buf[d.pos:d.end]); digits > 0 && v <= limit {
		d.pos += digits
		return v
	}
	// The slow path handles white space, a number that crosses the end of buf, and all faults.
	c := d.peek()
	if c < '0' || c > '9' {
		d.failf("%q where a number was expected", c)
		return 0
	}
	v, digits := uint64(0), 0
	for d.pos < d.end || d.fill() {
		digit := uint64(d.buf[d.pos] - '0')
		if digit > 9 { // no digit; a byte below '0' wraps around
			break
		}
		aboveLimit := digit > limit || v > (limit-digit)/10
		leadingZero := digits > 0 && v == 0
		if aboveLimit || leadingZero {
			d.failf("a number that is not from 0 to %d", limit)
			return 0
		}
		v = v*10 + digit
		d.pos++
		digits++
	}
	return v
}

// shortNumber returns the number that s begins with, and its length. digits is 0 unless that number is well formed,
// ends within s, and is too short to overflow.
func shortNumber(s []byte) (v uint64, digits int) {
	const maxDigits = 19 // so many always fit a uint64
	for i, c := range s {
		if digit := c - '0'; digit <= 9 {
			v = v*10 + uint64(digit)
			continue
		}
		leadingZero := i > 1 && s[0] == '0'
		if i > maxDigits || leadingZero {
			break
		}
		return v, i
	}
	return 0, 0
}

// int reads a number that fits an int64.
func (d *reader) int() int64 {
	if !d.skip('-') {
		return int64(d.uint(math.MaxInt64))
	}
	if d.pos < d.end || d.fill() {
		if c := d.buf[d.pos]; c < '1' || c > '9' { // uint would accept "-0", and white space behind the sign
			d.failf("%q where a number was expected", c)
		}
	}
	return -int64(d.uint(-math.MinInt64))
}

// bool reads true or false.
func (d *reader) bool() bool {
	word, value := "false", false
	if d.peek() == 't' {
		word, value = "true", true
	}
	for i := range len(word) {
		if d.pos == d.end && !d.fill() {
			return false
		}
		if d.buf[d.pos] != word[i] {
			d.failf("%q where true or false was expected", d.buf[d.pos])
			return false
		}
		d.pos++
	}
	return value
}

// hexValues has the value of each lower-case hexadecimal digit, and notHex for all other bytes.
var hexValues = func() (values [256]byte) {
	for c := range values {
		values[c] = byte(strings.IndexByte("0123456789abcdef", byte(c))) // -1 becomes notHex
	}
	return values
}()

const notHex = 0xff

func parseHex(s []byte) (v uint64, ok bool) {
	var all byte
	for _, c := range s {
		all |= hexValues[c] // one notHex sets all bits
		v = v<<4 | uint64(hexValues[c])
	}
	return v, all != notHex
}

// hex reads a string of exactly the given number of lower-case hexadecimal digits.
func (d *reader) hex(digits int) uint64 {
	// The fast path is for a whole string in the buffer, with its two quotes.
	next := d.buf[d.pos:d.end]
	if len(next) > digits+1 && next[0] == '"' && next[digits+1] == '"' {
		if v, ok := parseHex(next[1 : digits+1]); ok {
			d.pos += digits + 2
			return v
		}
	}
	s := d.text()
	if d.err != nil {
		return 0
	}
	v, ok := parseHex(s)
	if !ok {
		d.failf("%.40q where hexadecimal digits were expected", s)
		return 0
	}
	if len(s) != digits {
		d.failf("%.40q where %d hexadecimal digits were expected", s, digits)
		return 0
	}
	return v
}

// list reads a list: fn reads each of its values.
func (d *reader) list(fn func()) {
	d.expect('[')
	for first := true; d.err == nil && !d.skip(']'); first = false {
		if !first {
			d.expect(',')
		}
		if d.err == nil {
			fn()
		}
	}
}

// name reads the name of a field. The bytes are good until the value is read.
func (d *reader) name() []byte {
	key := d.text()
	if d.pos < d.end && d.buf[d.pos] == ':' {
		d.pos++
		return key
	}
	key = bytes.Clone(key) // key points into buf, which expect may overwrite
	d.expect(':')
	return key
}
