package document

import (
	"errors"
	"fmt"
	"hash"
	"io"
	"iter"
	"math"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A document is one JSON object with four parts:
//
//   - the fields of the header
//   - the sections: one array for each kind of record, with one record on each line
//   - "counts": the number of records in each section
//   - the tail: a comma and the CRC-32C of all bytes before that comma. The tail has a fixed length, so a reader
//     knows where the checksummed bytes end.

// Coder writes a document, or reads one, a record at a time: what is in memory of it is
// about flushSize bytes and one record. After the first fault nothing more is written,
// and zero values are read.
type Coder struct {
	reader
	record
	reads    bool // the direction: false while it writes
	sections []section

	// While it writes:
	w        io.Writer
	sum      hash.Hash32 // of all that was flushed
	out      []byte      // not flushed yet
	ownLines bool        // the records are those of a section, and each gets a line of its own
}

// record is the Coder's position within one JSON object. It is zero before the object begins. A round is one pass
// through the body of a loop over Fields or Header.
type record struct {
	begun bool // the first round has begun

	opened bool // writing: the opening brace was written, together with the first field

	// Between fields, a reader stands before the name of the next field, or behind that name if key is set.
	consumed bool   // reading: this round has consumed a field
	done     bool   // reading: the closing brace was consumed
	key      []byte // reading: the name of the next field, or nil if it was not read yet; valid until the value is read
}

// section is an array of records.
type section struct {
	name  string
	count uint64
}

// flushSize is how many bytes of a document are written at once.
const flushSize = 1 << 16

// MaxSize bounds, in bytes, what a document may claim to hold.
const MaxSize = 1 << 40

// tailLength is the length of the tail: a comma, the checksum, a brace.
const tailLength = len(",\n\"crc32c\":\"00000000\"}\n")

// tailFor returns the last line of a document.
func tailFor(sum dfs.Checksum) string { return fmt.Sprintf(",\n\"crc32c\":\"%s\"}\n", sum) }

// Write writes the document that code goes through.
func Write(w io.Writer, code func(*Coder)) error {
	x := &Coder{w: w, out: make([]byte, 0, flushSize+flushSize/4), sum: dfs.NewHash()}
	code(x)
	x.writeCounts()
	x.flush()
	if x.err == nil {
		_, x.err = io.WriteString(w, tailFor(dfs.Checksum(x.sum.Sum32())))
	}
	return x.err
}

// flush hands on what was written so far.
func (x *Coder) flush() {
	if x.err == nil {
		_, _ = x.sum.Write(x.out) // never fails: see package hash
		_, x.err = x.w.Write(x.out)
	}
	x.out = x.out[:0]
}

// Read reads a document of size bytes as code goes through it, and makes sure that its
// counts and its checksum match.
func Read(r io.Reader, size int64, code func(*Coder)) error {
	return withChecksum(r, size, func(body io.Reader) error {
		x := &Coder{reads: true, reader: newReader(body)}
		code(x)
		x.checkCounts()
		x.expectEnd()
		return x.err
	})
}

// Verify reads a document of size bytes to its end and makes sure that its checksum
// matches, in bounded memory. What it says is not looked at.
func Verify(r io.Reader, size int64) error {
	return withChecksum(r, size, func(body io.Reader) error {
		_, err := io.Copy(io.Discard, body)
		return err
	})
}

// withChecksum passes a document without its tail to read, which must consume all of it. It then compares the
// checksum of those bytes with the tail.
func withChecksum(r io.Reader, size int64, read func(io.Reader) error) error {
	if size < int64(tailLength) || size > MaxSize {
		return fmt.Errorf("it has %d bytes", size)
	}
	sum := dfs.NewHash()
	body := io.LimitReader(r, size-int64(tailLength))
	if err := read(io.TeeReader(body, sum)); err != nil {
		return err
	}
	tail := make([]byte, tailLength)
	if _, err := io.ReadFull(r, tail); err != nil {
		return fmt.Errorf("it ends too early: %w", err)
	}
	if string(tail) != tailFor(dfs.Checksum(sum.Sum32())) {
		return errors.New("its checksum does not match")
	}
	return nil
}

// Reads tells whether the document is read, not written.
func (x *Coder) Reads() bool { return x.reads }

// Good tells whether there was no error so far. A loop that writes many records should stop when it is false.
func (x *Coder) Good() bool { return x.err == nil }

// Fail ends the reading with a fault, unless there was one before.
func (x *Coder) Fail(err error) { x.fail(err) }

// Begin opens the document, and writes or reads its first field: the format, which decides what the rest means.
func (x *Coder) Begin(name string, format *uint64) {
	if !x.reads {
		Number(x, name, format, math.MaxUint64)
		return
	}
	x.expect('{')
	x.nextKey()
	if x.err == nil && string(x.key) != name {
		x.failf("%.40q where its %s was expected", x.key, name)
	}
	Number(x, name, format, math.MaxUint64)
}

// Header is the condition of the loop around the fields between Begin and the first section. It works like Fields,
// but stays in the object that Begin has opened. When reading, the loop ends at the first name that it does not know,
// which should be the name of the first section.
func (x *Coder) Header() bool {
	if !x.reads { // a writer takes one round
		firstRound := !x.begun
		x.begun = true
		return firstRound && x.err == nil
	}
	if x.begun {
		if x.atUnknownField() {
			return false
		}
		x.nextKey()
		if x.done {
			x.failf("it ends within its header")
		}
	}
	x.begun = true
	x.consumed = false
	return x.err == nil
}

// Section writes or reads an array of records. When writing, it calls write once, which must write all records.
// When reading, it calls read once for each record.
func (x *Coder) Section(name string, write func(), read func() error) {
	x.sections = append(x.sections, section{name: name})
	current := &x.sections[len(x.sections)-1]
	if !x.reads {
		x.out = append(x.out, ",\n\""...)
		x.out = append(x.out, name...)
		x.out = append(x.out, "\":["...)
		x.record = record{}
		x.ownLines = true
		write()
		x.ownLines = false
		x.out = append(x.out, ']')
		return
	}
	x.expectName(name)
	x.list(func() {
		x.record = record{}
		x.recordStart = x.offset()
		err := read()
		if x.err == nil && err != nil {
			x.fail(err)
		}
		if x.err != nil {
			x.err = fmt.Errorf("%s, record %d: %w", name, current.count, x.err)
		}
		current.count++
	})
	x.expect(',')
	x.record = record{}
}

// Optional tells whether to go through a section that may be left out. When writing, it returns needed. When reading,
// it tells whether that section comes next.
func (x *Coder) Optional(name string, needed bool) bool {
	if !x.reads {
		return needed
	}
	x.nextKey()
	return string(x.key) == name
}

// expectName fails unless the next field of the document is called name.
func (x *Coder) expectName(name string) {
	x.nextKey()
	if x.err == nil && string(x.key) != name {
		x.failf("%.40q where %q was expected", x.key, name)
	}
}

// writeCounts writes the number of records in each section.
func (x *Coder) writeCounts() {
	x.out = append(x.out, ",\n\"counts\":"...)
	x.record = record{}
	for x.Fields() {
		for _, s := range x.sections {
			Number(x, s.name, &s.count, math.MaxInt64)
		}
	}
}

// checkCounts reads what writeCounts has written, and compares it with the number of records that were read.
func (x *Coder) checkCounts() {
	const missing = math.MaxUint64
	stated := make([]uint64, len(x.sections))
	for i := range stated {
		stated[i] = missing
	}
	x.expectName("counts")
	x.record = record{}
	for x.Fields() {
		for i, s := range x.sections {
			Number(x, s.name, &stated[i], math.MaxInt64)
		}
	}
	for i, s := range x.sections {
		switch {
		case x.err != nil: // only the first fault is reported
		case stated[i] == missing:
			x.fail(errors.New("its counts are not complete"))
		case stated[i] != s.count:
			x.failf("it holds %d %s and says %d", s.count, s.name, stated[i])
		}
	}
}

// Fields is the condition of the loop around the fields of a record (see doc.go), and handles its braces. When
// writing, the loop runs once. When reading, each round consumes the fields that come in the order of the
// loop's body, so a record in its written order also takes one round. Otherwise the loop repeats until the
// record ends. A round that consumes nothing has met an unknown field, which is an error.
func (x *Coder) Fields() bool {
	if !x.reads {
		return x.writeFields()
	}
	switch {
	case !x.begun:
		x.expect('{')
		x.begun = true
		x.done = x.skip('}') // a record may be empty
	case x.atUnknownField():
		x.failf("a field that is not known: %.40q", x.key)
	default:
		x.nextKey()
	}
	if x.done || x.err != nil {
		x.record = record{}
		return false
	}
	x.consumed = false
	return true
}

// atUnknownField tells whether a whole round of Fields has consumed nothing, although a field comes next.
func (x *Coder) atUnknownField() bool { return x.key != nil && !x.consumed }

// writeFields is Fields for a writer. Its first call begins a record, and its second call ends it.
func (x *Coder) writeFields() bool {
	if !x.begun {
		x.begun = true
		if x.ownLines {
			current := &x.sections[len(x.sections)-1]
			if current.count > 0 {
				x.out = append(x.out, ',')
			}
			x.out = append(x.out, '\n')
			current.count++
		}
		return true
	}
	if !x.opened { // a record without fields: the first field would have opened the brace
		x.out = append(x.out, '{')
	}
	x.out = append(x.out, '}')
	x.begun, x.opened = false, false
	if x.ownLines && len(x.out) >= flushSize {
		x.flush()
	}
	return false
}

// beginField returns x.out with a comma, or the record's opening brace, and the name of a field appended. The caller
// appends the value, and stores the result in x.out.
func (x *Coder) beginField(name string) []byte {
	separator := byte(',')
	if !x.opened {
		separator = '{'
		x.opened = true
	}
	out := append(x.out, separator, '"')
	out = append(out, name...)
	return append(out, '"', ':')
}

// nextKey reads the name of the next field, unless that was read already.
func (x *Coder) nextKey() {
	if x.key == nil && !x.done {
		x.key = x.name()
	}
}

// enterField tells whether the record's next field is called name, and if so advances to its value. The caller then
// reads the value, and calls endField.
func (x *Coder) enterField(name string) bool { return !x.done && x.matchName(name) }

// matchName is enterField for a record that has a next field. As a fast path, it compares the raw bytes in the
// buffer with `"name":`. A name that is spelt otherwise, for example with white space, does not match in this round.
// Fields then parses it into x.key, and it matches in the next round.
func (x *Coder) matchName(name string) bool {
	end := x.pos + len(name) + len(`"":`)
	if x.key != nil || end > x.end { // the name was parsed already, or the buffer is too short to compare
		x.nextKey()
		return string(x.key) == name
	}
	next := x.buf[x.pos:end]
	closingQuote := len(name) + 1
	punctuated := next[closingQuote] == '"' && next[0] == '"' && next[closingQuote+1] == ':'
	if !punctuated || string(next[1:closingQuote]) != name {
		return false
	}
	x.pos = end
	return true
}

// More tells whether the record may have further fields. It lets a reader skip the calls for fields that few
// records have. When writing, it is always true.
func (x *Coder) More() bool { return !x.done }

// endField consumes the comma or the closing brace behind a value that was read.
func (x *Coder) endField() {
	x.consumed = true
	x.key = nil
	if x.pos < x.end && x.buf[x.pos] == ',' { // fast path
		x.pos++
		return
	}
	x.done = x.skip('}')
	if !x.done {
		x.expect(',')
	}
}

// ErrTwice is the fault of a record whose key another record has.
var ErrTwice = errors.New("it is there twice")

// ErrNoID is for a record that lacks the ID by which it is found.
var ErrNoID = errors.New("it has no ID")

// Records writes or reads a Section whose records have type T, with code for the fields of each. When writing, the
// records come from scan. When reading, each record is newly allocated and passed to take.
func Records[T any](x *Coder, name string, scan iter.Seq[*T], code func(*T, *Coder), take func(*T) error) {
	x.Section(name, func() {
		scan(func(r *T) bool {
			code(r, x)
			return x.Good()
		})
	}, func() error {
		r := new(T)
		code(r, x)
		if !x.Good() {
			return nil // x has the fault
		}
		return take(r)
	})
}

// Values turns the Scan of a map into what Records takes.
func Values[K, V any](scan iter.Seq2[K, V]) iter.Seq[V] {
	return func(yield func(V) bool) { scan(func(_ K, v V) bool { return yield(v) }) }
}
