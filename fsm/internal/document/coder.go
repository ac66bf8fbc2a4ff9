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

// A document is one JSON object: first the header, then one array per kind of
// record with a record a line, then how many there were of each, then the
// CRC-32C of all bytes before the comma that leads to it. That comma begins a
// tail of fixed length, so that a reader knows where the checksum lies.

// Coder writes a document, or reads one, a record at a time: what is in memory of it is
// about flushSize bytes and one record. After the first fault nothing more is written,
// and zero values are read.
type Coder struct {
	reader
	record
	reads    bool // the direction: false while it writes
	sections []section

	// While it writes:
	w      io.Writer
	sum    hash.Hash32 // of all that was flushed
	text   []byte      // not flushed yet
	inside bool        // it is in a section, whose records stand on lines of their own
}

// record is the Coder's position within one JSON object. Between fields, a reader stands before the name of the
// next field, or behind the last field.
type record struct {
	begun bool   // the loop of Fields has entered this object
	taken bool   // reading: this round of Fields has consumed a field; writing: a field was written
	done  bool   // reading: there is no further field
	key   []byte // reading: the name, if that was read already; good until its value is read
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

// tailLength is that of the last line: a comma, the checksum, a brace.
const tailLength = len(",\n\"crc32c\":\"00000000\"}\n")

// tailFor returns the last line of a document.
func tailFor(sum dfs.Checksum) string { return fmt.Sprintf(",\n\"crc32c\":\"%s\"}\n", sum) }

// Write writes the document that code goes through.
func Write(w io.Writer, code func(*Coder)) error {
	x := &Coder{w: w, text: make([]byte, 0, flushSize+flushSize/4), sum: dfs.NewHash()}
	code(x)
	x.counts()
	x.flush()
	if x.err == nil {
		_, x.err = io.WriteString(w, tailFor(dfs.Checksum(x.sum.Sum32())))
	}
	return x.err
}

// flush hands on what was written so far.
func (x *Coder) flush() {
	if x.err == nil {
		_, _ = x.sum.Write(x.text) // never fails: see package hash
		_, x.err = x.w.Write(x.text)
	}
	x.text = x.text[:0]
}

// Read reads a document of size bytes as code goes through it, and makes sure that its
// counts and its checksum match.
func Read(r io.Reader, size int64, code func(*Coder)) error {
	return withChecksum(r, size, func(body io.Reader) error {
		x := &Coder{reads: true, reader: newReader(body)}
		code(x)
		x.counts()
		x.rest()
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

// withChecksum checks the checksum of a document around read.
func withChecksum(r io.Reader, size int64, read func(io.Reader) error) error {
	if size < int64(tailLength) || size > MaxSize {
		return fmt.Errorf("it has %d bytes", size)
	}
	sum := dfs.NewHash()
	if err := read(io.TeeReader(io.LimitReader(r, size-int64(tailLength)), sum)); err != nil {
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

// Begin is the field that a document begins with: it decides what the rest means.
func (x *Coder) Begin(name string, format *uint64) {
	if !x.reads {
		Number(x, name, format, math.MaxUint64)
		return
	}
	x.expect('{')
	if x.nextKey(); x.err == nil && string(x.key) != name {
		x.failf("%.40q where its %s was expected", x.key, name)
	}
	Number(x, name, format, math.MaxUint64)
}

// Header is Fields for the fields between Begin and the first section. It ends at the first name that the loop
// does not know, which should be the name of that section.
func (x *Coder) Header() bool {
	if x.begun {
		if !x.reads || x.atUnknownField() {
			return false
		}
		if x.nextKey(); x.done {
			x.failf("it ends within its header")
		}
	}
	// A reader begins a new round. A writer stays in the object that Begin has opened.
	x.begun, x.taken = true, x.taken && !x.reads
	return x.err == nil
}

// Section goes through an array of records. write calls Fields for each of them; read
// reads one.
func (x *Coder) Section(name string, write func(), read func() error) {
	x.sections = append(x.sections, section{name: name})
	current := &x.sections[len(x.sections)-1]
	if !x.reads {
		x.text = append(append(append(x.text, ",\n\""...), name...), "\":["...)
		x.record, x.inside = record{}, true
		write()
		x.inside = false
		x.text = append(x.text, ']')
		return
	}
	x.named(name)
	x.list(func() {
		x.record = record{}
		x.recordStart = x.base + int64(x.pos)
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

// Optional tells whether to go through a section that is left out when it is not needed.
func (x *Coder) Optional(name string, needed bool) bool {
	if !x.reads {
		return needed
	}
	x.nextKey()
	return string(x.key) == name
}

// named makes sure of the name of what comes next in the document.
func (x *Coder) named(name string) {
	if x.nextKey(); x.err == nil && string(x.key) != name {
		x.failf("%.40q where %q was expected", x.key, name)
	}
}

// counts writes the number of records in each section. When reading, it compares those numbers with what was
// read.
func (x *Coder) counts() {
	const missing = math.MaxUint64
	said := make([]uint64, len(x.sections))
	for i := range said {
		said[i] = x.sections[i].count
		if x.reads {
			said[i] = missing
		}
	}
	if x.reads {
		x.named("counts")
	} else {
		x.text = append(x.text, ",\n\"counts\":"...)
	}
	x.record = record{}
	for x.Fields() {
		for i := range said {
			Number(x, x.sections[i].name, &said[i], math.MaxInt64)
		}
	}
	for i, s := range x.sections {
		switch {
		case x.err != nil: // only the first fault is reported
		case said[i] == missing:
			x.fail(errors.New("its counts are not complete"))
		case said[i] != s.count:
			x.failf("it holds %d %s and says %d", s.count, s.name, said[i])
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
		x.begun, x.done = true, x.skip('}')
	case x.atUnknownField():
		x.failf("a field that is not known: %.40q", x.key)
	default:
		x.nextKey()
	}
	if x.done || x.err != nil {
		x.record = record{}
		return false
	}
	x.taken = false
	return true
}

// atUnknownField tells whether a whole round of Fields has consumed nothing, although a field comes next.
func (x *Coder) atUnknownField() bool { return x.key != nil && !x.taken }

// writeFields is Fields for a writer. Its first call begins a record, and its second call ends it.
func (x *Coder) writeFields() bool {
	if x.begun {
		if !x.taken { // a record without fields: the first field would have opened the brace
			x.text = append(x.text, '{')
		}
		x.text = append(x.text, '}')
		if x.begun, x.taken = false, false; x.inside && len(x.text) >= flushSize {
			x.flush()
		}
		return false
	}
	if x.begun = true; x.inside {
		current := &x.sections[len(x.sections)-1]
		if current.count > 0 {
			x.text = append(x.text, ',')
		}
		x.text = append(x.text, '\n')
		current.count++
	}
	return true
}

// before returns the text with the name of a field appended, behind a comma or the record's opening brace.
func (x *Coder) before(name string) []byte {
	between := byte(',')
	if !x.taken {
		between, x.taken = '{', true
	}
	return append(append(append(x.text, between, '"'), name...), '"', ':')
}

// nextKey reads the name of the next field, unless that was read already.
func (x *Coder) nextKey() {
	if x.key == nil && !x.done {
		x.key = x.name()
	}
}

// at tells whether the next field is called name, and if so advances to its value. As a fast path, it compares
// the raw bytes in the buffer without parsing the name.
func (x *Coder) at(name string) bool { return !x.done && x.atNext(name) }

func (x *Coder) atNext(name string) bool {
	end := x.pos + len(name) + len(`"":`)
	if x.key != nil || end > x.end {
		x.nextKey()
		return string(x.key) == name
	}
	next := x.buf[x.pos:end]
	if next[len(name)+1] != '"' || next[0] != '"' || next[len(name)+2] != ':' || string(next[1:len(name)+1]) != name {
		return false
	}
	x.pos = end
	return true
}

// More tells whether the record may have further fields. With it, a reader need not ask for each of
// many fields that few records have.
func (x *Coder) More() bool { return !x.done }

// read ends a field that was read.
func (x *Coder) read() {
	x.taken, x.key = true, nil
	if x.pos < x.end && x.buf[x.pos] == ',' {
		x.pos++
		return
	}
	if x.done = x.skip('}'); !x.done {
		x.expect(',')
	}
}

// ErrTwice is the fault of a record whose key another record has.
var ErrTwice = errors.New("it is there twice")

// ErrNoID is for a record that lacks the ID by which it is found.
var ErrNoID = errors.New("it has no ID")

// Records is a Section of what scan yields. A reader hands each record to take.
func Records[T any](x *Coder, name string, scan iter.Seq[*T], code func(*T, *Coder), take func(*T) error) {
	x.Section(name, func() {
		scan(func(record *T) bool {
			code(record, x)
			return x.Good()
		})
	}, func() error {
		record := new(T)
		if code(record, x); !x.Good() {
			return nil // x has the fault
		}
		return take(record)
	})
}

// Values turns the Scan of a map into what Records takes.
func Values[K, V any](scan iter.Seq2[K, V]) iter.Seq[V] {
	return func(yield func(V) bool) { scan(func(_ K, v V) bool { return yield(v) }) }
}
