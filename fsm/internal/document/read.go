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
	pos  int   // of the next byte, in buf
	end  int   // of what was read into buf
	base int64 // bytes before buf
	err  error

	recordStart int64 // the byte at which the latest record began

	plain []byte // the last string that had escapes
}

const bufferSize = 1 << 16

// A compressed backup of a few hundred kilobytes can hold a record of gigabytes, so a reader bounds each.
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

// fail keeps the first fault, and ends the input.
func (d *reader) fail(err error) {
	if d.err == nil {
		d.err = fmt.Errorf("at byte %d: %w", d.base+int64(d.pos), err)
	}
	d.base, d.pos, d.end = d.base+int64(d.pos), 0, 0
}

func (d *reader) failf(format string, args ...any) { d.fail(fmt.Errorf(format, args...)) }

// more reads more into buf, behind what was not consumed yet, and tells whether
// there was any.
func (d *reader) more() bool {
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
	if d.end == len(d.buf) { // a long string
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
	for d.pos < d.end || d.more() {
		switch c := d.buf[d.pos]; c {
		case ' ', '\t', '\r', '\n':
			d.pos++
		default:
			return c
		}
	}
	return 0
}

// skip skips white space and a byte, if it is the next, and tells whether it was.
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

// rest makes sure that only white space follows.
func (d *reader) rest() {
	if d.err != nil {
		return
	}
	if c := d.peek(); d.err == nil {
		d.failf("%q where nothing more was expected", c)
	} else if errors.Is(d.err, io.ErrUnexpectedEOF) {
		d.err = nil
	}
}

// text reads a string. The bytes are good until the next call.
func (d *reader) text() []byte {
	d.expect('"')
	var escaped, wide bool // the string has a backslash; it has a byte beyond ASCII
	for i := d.pos; ; i++ {
		if i += ordinaryBytes(d.buf[i:d.end]); i == d.end {
			seen := i - d.pos
			if !d.more() {
				return nil
			}
			i = d.pos + seen
		}
		switch c := d.buf[i]; {
		case c == '"':
			s := d.buf[d.pos:i]
			d.pos = i + 1
			return d.unescape(s, escaped, wide)
		case c == '\\':
			escaped = true
			i++ // what follows is no end; the checks of unescape see it
			if i == d.end {
				seen := i - d.pos
				if !d.more() {
					return nil
				}
				i = d.pos + seen
			}
		case c < ' ':
			d.failf("a control character in a string")
			return nil
		case c >= utf8.RuneSelf:
			wide = true
		}
	}
}

// ordinaryBytes returns how many bytes at the beginning of s are printable ASCII, and neither a
// quote nor a backslash. It looks at eight at a time, and leaves the last seven to the caller.
func ordinaryBytes(s []byte) (n int) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; len(s)-n >= 8; n += 8 {
		word := binary.LittleEndian.Uint64(s[n:])
		// A subtraction sets the high bit of a byte that was too small. Its borrow reaches only later bytes.
		special := (word | (word - ' '*ones) | ((word ^ '"'*ones) - ones) | ((word ^ '\\'*ones) - ones)) & highBits
		if special != 0 {
			return n + bits.TrailingZeros64(special)/8
		}
	}
	return n
}

// unescape returns what s, between its quotes, says.
func (d *reader) unescape(s []byte, escaped, wide bool) []byte {
	if wide && !utf8.Valid(s) {
		d.failf("a string that is not UTF-8")
		return nil
	}
	if !escaped {
		return s
	}
	if d.unescapeUsual(s) {
		return d.plain
	}
	var plain string
	if err := json.Unmarshal(append(append([]byte{'"'}, s...), '"'), &plain); err != nil {
		d.fail(err)
	}
	return []byte(plain)
}

// unescapeUsual puts what s says into d.plain, and tells whether it could. It knows only the escapes
// that most files have: the NULs between their attributes, and quotes.
func (d *reader) unescapeUsual(s []byte) bool {
	d.plain = d.plain[:0]
	for {
		at := bytes.IndexByte(s, '\\')
		if at < 0 {
			d.plain = append(d.plain, s...)
			return true
		}
		d.plain = append(d.plain, s[:at]...)
		switch s = s[at:]; {
		case len(s) >= 6 && string(s[:6]) == `\u0000`:
			d.plain = append(d.plain, 0)
			s = s[6:]
		case len(s) >= 2 && s[1] == '"':
			d.plain = append(d.plain, '"')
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
	c := d.peek()
	if c < '0' || c > '9' {
		d.failf("%q where a number was expected", c)
		return 0
	}
	v, digits := uint64(0), 0
	for d.pos < d.end || d.more() {
		c := d.buf[d.pos] - '0'
		if c > 9 { // no digit; a byte below '0' wraps around
			break
		}
		if v > (limit-uint64(c))/10 || uint64(c) > limit || digits > 0 && v == 0 { // above limit, or a leading zero
			d.failf("a number that is not from 0 to %d", limit)
			return 0
		}
		v = v*10 + uint64(c)
		d.pos++
		digits++
	}
	return v
}

// shortNumber returns the number that s begins with. Digits is 0 unless that number is well formed,
// ends within s, and is too short to overflow.
func shortNumber(s []byte) (v uint64, digits int) {
	const maxDigits = 19 // so many always fit a uint64
	for i, c := range s {
		if c -= '0'; c <= 9 {
			v = v*10 + uint64(c)
			continue
		}
		if i > maxDigits || i > 1 && s[0] == '0' { // it may have overflowed, or has a leading zero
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
	if (d.pos < d.end || d.more()) && (d.buf[d.pos] < '1' || d.buf[d.pos] > '9') {
		d.failf("%q where a number was expected", d.buf[d.pos])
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
		if d.pos == d.end && !d.more() {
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

// hex reads a string of so many lower-case hexadecimal digits.
func (d *reader) hex(digits int) uint64 {
	// The fast path is for a whole string in the buffer, with its two quotes.
	if next := d.buf[d.pos:d.end]; len(next) > digits+1 && next[0] == '"' && next[digits+1] == '"' {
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
	key = bytes.Clone(key) // to look for the colon may move the buffer
	d.expect(':')
	return key
}
