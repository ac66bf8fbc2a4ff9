package document

import (
	"fmt"
	"sync/atomic"
)

const (
	batchRecords = 512 // records that go from the parser to the other goroutine at once
	batchCount   = 8   // batches that are allocated at most
)

// batch is consecutive records of a section.
type batch[T any] struct {
	records [batchRecords]T
	ends    [batchRecords]int64 // the offset in the document behind each record, for error messages
	first   uint64              // the number of records[0] in the section
	count   int
}

// Pipelined writes or reads a Section that may have millions of records. When writing, it only calls write.
//
// When reading, parse reads the fields of each record, and take then gets the records in their order. take runs on
// another goroutine while parse reads later records, so the two must share no state. The memory of a record is
// reused: parse must reset it, and take must not keep it. As with Section, the fault that is reported is the first
// in the document.
func Pipelined[T any](x *Coder, name string, write func(), parse func(*T), take func(*T) error) {
	if !x.reads {
		x.Section(name, write, nil)
		return
	}
	p := &pipeline[T]{name: name, take: take}
	x.Section(name, nil, func() error {
		parse(p.next())
		if x.Good() {
			p.add(x.offset())
		}
		if fault := p.fault.Load(); fault != nil {
			return *fault
		}
		return nil
	})
	if fault := p.finish(); fault != nil {
		x.fail(fault) // ends the input
		x.err = fault // fail keeps an earlier x.err, but the parser runs ahead: its fault lies later in the document
	}
}

// pipeline carries batches from the parser to take. A section of one batch needs no goroutine.
type pipeline[T any] struct {
	name  string
	take  func(*T) error
	fault atomic.Pointer[error] // the first error that take has returned

	// These belong to the parser.
	filling    *batch[T]      // nil between two batches
	parsed     uint64         // records in full batches
	made       int            // batches allocated so far
	full, free chan *batch[T] // nil until the first batch is full
	ended      chan struct{}  // closed when the goroutine has taken all batches
}

// next returns the memory for the next record. If all batches are in use, it waits for a free one.
func (p *pipeline[T]) next() *T {
	if p.filling == nil {
		if p.made < batchCount {
			p.made++
			p.filling = new(batch[T])
		} else {
			p.filling = <-p.free
		}
		p.filling.first = p.parsed
		p.filling.count = 0
	}
	return &p.filling.records[p.filling.count]
}

// add completes the record that next has returned, which ends at the offset end. It sends a full batch to the
// goroutine, which it starts for the first such batch.
func (p *pipeline[T]) add(end int64) {
	b := p.filling
	b.ends[b.count] = end
	b.count++
	if b.count < batchRecords {
		return
	}
	if p.full == nil {
		p.start()
	}
	p.parsed += batchRecords
	p.full <- b
	p.filling = nil
}

func (p *pipeline[T]) start() {
	p.full = make(chan *batch[T], batchCount)
	p.free = make(chan *batch[T], batchCount)
	p.ended = make(chan struct{})
	go func() { // finish waits for it
		defer close(p.ended)
		for b := range p.full {
			p.takeAll(b)
			p.free <- b
		}
	}()
}

// takeAll passes the records of a batch to take, unless take has failed before.
func (p *pipeline[T]) takeAll(b *batch[T]) {
	if p.fault.Load() != nil {
		return
	}
	for i := range b.count {
		if err := p.take(&b.records[i]); err != nil {
			fault := fmt.Errorf("%s, record %d: at byte %d: %w", p.name, b.first+uint64(i), b.ends[i], err)
			p.fault.Store(&fault)
			return
		}
	}
}

// finish waits for the goroutine, and passes the last, partial batch to take itself. It returns take's first error.
func (p *pipeline[T]) finish() error {
	if p.full != nil {
		close(p.full)
		<-p.ended
	}
	if p.filling != nil {
		p.takeAll(p.filling)
	}
	if fault := p.fault.Load(); fault != nil {
		return *fault
	}
	return nil
}
