package segment

import (
	"errors"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file is the log writer, which commits in groups: writes queue up in a batch while the previous batch is
// being written, and each batch is appended to the last segment (the tail) with a shared fdatasync. Start at
// run.

// logBuffer is how much is written to a segment at a time.
const logBuffer = 1 << 20 // bytes

// A write of up to smallWrite bytes that makes its segment longer is followed by zerosAhead bytes
// of zeros. The next ones overwrite those, so their fdatasync commits neither a size nor an
// extent. For larger writes the zeros would cost more than they save.
const (
	smallWrite = 32 << 10
	zerosAhead = 256 << 10
)

// Write is a chunk on its way into a segment.
type Write struct {
	ID     dfs.ChunkID
	Data   []byte
	CRC32C dfs.Checksum
	From   Location // of a chunk that is moved: where it was
	Done   func()   // called when it has come to an end, if not nil

	At  Location // where it lies; set when Err is nil
	Err error    // set before the batch's task ends
}

func (w *Write) length() int64 { return RecordSize(int64(len(w.Data))) }

func (w *Write) long() bool { return IsLong(int64(len(w.Data))) }

// Moves tells whether the chunk is held already. Such a write may use the
// reserve: it is what gives space back.
func (w *Write) Moves() bool { return w.From.Packed() }

// batch is what is made durable together.
type batch struct {
	task   *disk.Task
	writes []*Write
}

// logWriter is the state of the goroutine that appends to the last segment.
// There is one at most, and none while there is nothing to write.
type logWriter struct {
	tail      *segment // nil when a new one is needed
	file      *os.File // of tail
	allocated int64    // bytes of disk space that tail has
	written   int64    // length of its file: records, and then zeros
	buffer    []byte
	long      bool // a long record has come: tail and all later segments have longFormat
}

// Write queues records and returns the task that ends when they are durable and held,
// or have failed. It fails with Unavailable when the disk is being closed; then Done is
// not called.
func (g *Segments) Write(writes ...*Write) (*disk.Task, error) { return g.enqueue(writes, nil) }

// End queues the sealing of a segment, if it is the tail. Its results are like those of Write.
func (g *Segments) End(number uint32) (*disk.Task, error) { return g.enqueue(nil, g.lookup(number)) }

func (g *Segments) enqueue(writes []*Write, ending *segment) (*disk.Task, error) {
	if !g.disk.Enter() {
		return nil, disk.ErrClosed()
	}
	g.mu.Lock()
	if g.next == nil {
		g.next = &batch{task: g.disk.NewTask("write small chunks")}
	}
	b, starts := g.next, !g.writing // starts: no log writer is running
	b.writes = append(b.writes, writes...)
	g.writing = true
	if ending != nil {
		g.ending = ending
	}
	g.mu.Unlock()
	if starts {
		go g.run() // Close waits for it, see disk.Disk.Close
	} else {
		g.disk.Exit()
	}
	return b.task, nil
}

// run writes batches until there are none. While one is being written, the next
// one fills.
func (g *Segments) run() {
	defer g.disk.Exit()
	for {
		g.mu.Lock()
		b, ending := g.next, g.ending
		g.next, g.ending = nil, nil
		g.writing = b != nil
		g.mu.Unlock()
		if b == nil {
			return
		}
		if ending != nil && ending == g.log.tail {
			g.seal()
		}
		for rest := b.writes; len(rest) > 0; {
			n, err := g.writeSome(rest)
			if err == nil {
				g.owner.Hold(rest[:n])
				g.leave(rest[:n])
			}
			for _, w := range rest[:n] {
				if err != nil {
					w.Err = g.failed(w.ID, err)
				}
				if w.Done != nil {
					w.Done()
				}
			}
			rest = rest[n:]
			b.task.Moved()
		}
		b.task.End(nil)
		runtime.Gosched() // those who were served may have more to write
	}
}

// leave subtracts moved chunks from the live bytes of their old segments.
func (g *Segments) leave(writes []*Write) {
	for _, w := range writes {
		if w.Moves() && w.Err == nil {
			g.Count(w.From.Segment, -w.length(), 0)
		}
	}
}

// failed converts a disk fault into an error for the sender of a chunk.
func (g *Segments) failed(id dfs.ChunkID, err error) error {
	if fault, ok := errors.AsType[*disk.Fault](err); ok {
		return fault.ForChunk(id)
	}
	return err
}

// writeSome makes as many records durable as fit into one segment, at least one,
// and returns how many. An error is that of all of them.
func (g *Segments) writeSome(writes []*Write) (n int, err error) {
	if err := g.disk.Failure(); err != nil {
		return len(writes), err
	}
	n, size, err := g.prepare(writes)
	if err == nil {
		err = g.append(writes[:n], size)
	}
	if fault, ok := errors.AsType[*disk.Fault](err); ok {
		g.disk.Blame(fault) // may stop all writes to the disk
		g.giveUpTail()
	}
	return n, err
}

// prepare makes sure that the tail has allocated space for at least the first write, and returns how many
// writes to append together and their size. Moves and new chunks are never appended together, because only
// moves may use the disk's reserve. The first long record starts a new segment, which has longFormat.
func (g *Segments) prepare(writes []*Write) (n int, size int64, err error) {
	l := &g.log
	firstLong := !l.long && slices.ContainsFunc(writes, (*Write).long)
	// Seal the tail if the format changes, the next record does not fit, or the tail has too many records.
	if l.tail != nil && (firstLong || l.tail.length+writes[0].length() > g.Limit || len(l.tail.records) >= maxRecords) {
		g.seal()
	}
	l.long = l.long || firstLong
	if l.tail == nil {
		if err := g.begin(writes[0]); err != nil {
			return 1, 0, err
		}
	}
	for _, w := range writes {
		if n > 0 && l.tail.length+size+w.length() > g.Limit || w.Moves() != writes[0].Moves() {
			break
		}
		size += w.length()
		n++
	}
	err = g.allocate(writes[0], l.tail.length+size)
	if n > 1 && dfs.CodeOf(err) == dfs.NoSpace {
		n, size = 1, writes[0].length() // one may still fit
		err = g.allocate(writes[0], l.tail.length+size)
	}
	return n, size, err
}

// allocate makes sure that the tail has disk space up to offset end. It allocates a whole Step if the disk has
// that much.
func (g *Segments) allocate(first *Write, end int64) error {
	l := &g.log
	if end <= l.allocated {
		return nil
	}
	until, err := g.disk.Grow(disk.Growth{
		File: l.file, Chunk: first.ID, From: l.allocated, To: end, Step: g.Step, FromReserve: first.Moves(),
	})
	if err != nil {
		return err
	}
	l.allocated = until
	return nil
}

// begin makes a new segment. It is durable, with its name, when it returns.
func (g *Segments) begin(first *Write) (err error) {
	l, d := &g.log, g.disk
	if err := g.disk.HasSpace(first.ID, headSize+first.length(), disk.FilesOfASegment); err != nil && !first.Moves() {
		return err // and no file was made in vain
	}
	g.mu.Lock()
	g.last++
	name := segmentName{g.last, rand.Uint64()}
	g.mu.Unlock()
	var f *os.File
	err = g.disk.WithSpace(func() (err error) {
		f, err = g.disk.MakeFile(g.path(name))
		return err
	})
	if err != nil {
		return &disk.Fault{What: "create a file", Err: err}
	}
	l.tail, l.file, l.allocated = &segment{segmentName: name, file: f, length: headSize}, f, 0
	g.mu.Lock()
	g.known[name.number] = l.tail
	g.open++
	g.mu.Unlock()
	if err := g.allocate(first, headSize+first.length()); err != nil {
		g.giveUpTail()
		return err
	}
	format := uint32(shortFormat)
	if l.long {
		format = longFormat
	}
	if err := d.WriteAt(f, name.head(format), 0); err != nil {
		return &disk.Fault{What: "write", Err: err}
	}
	if err := d.SyncFile(f); err != nil {
		return &disk.Fault{What: "fsync of a file", Err: err, OfSync: true}
	}
	if err := d.SyncDir(g.Dir()); err != nil {
		return &disk.Fault{What: "fsync of a directory", Err: err, OfSync: true}
	}
	return nil
}

// append writes records behind the others, and makes them durable.
func (g *Segments) append(writes []*Write, size int64) error {
	l, d := &g.log, g.disk
	durable := l.tail.length
	at, from := durable, durable // of the next record, of the buffer
	buffer := slices.Grow(l.buffer[:0], int(min(size, logBuffer+RecordSize(MaxData))))
	records := make([]Record, 0, len(writes))
	for _, w := range writes {
		r := Record{ID: w.ID, At: uint32(at), Size: uint32(len(w.Data)), CRC32C: w.CRC32C}
		buffer = l.tail.appendRecord(buffer, r, uint32(durable), w.Data)
		at = r.end()
		records = append(records, r)
		w.At = Location{l.tail.number, r.At}
		if at == durable+size && at > l.written && size <= smallWrite { // the last record; see smallWrite
			ahead := min(zerosAhead, l.allocated-at, g.Limit-at) // only space that is the segment's already
			buffer = append(buffer, make([]byte, max(0, ahead))...)
		}
		if len(buffer) >= logBuffer || at == durable+size {
			if err := d.WriteAt(l.file, buffer, from); err != nil {
				return &disk.Fault{What: "write", Err: err}
			}
			l.written = max(l.written, from+int64(len(buffer)))
			buffer, from = buffer[:0], at
		}
	}
	l.buffer = buffer
	if err := d.SyncData(l.file); err != nil {
		return &disk.Fault{What: "fsync of a file", Err: err, OfSync: true}
	}
	// Without the mark, a start would take damage in these records for a torn tail, and cut off their good blocks.
	long := slices.ContainsFunc(records, Record.long)
	if long && at+recordHead <= l.allocated {
		if err := d.WriteAt(l.file, l.tail.commitMark(uint32(at)), at); err != nil {
			return &disk.Fault{What: "write", Err: err}
		}
	}
	l.tail.marking.Lock()
	l.tail.records = append(l.tail.records, records...)
	l.tail.marking.Unlock()
	g.mu.Lock()
	l.tail.length += size
	l.tail.live += size
	l.tail.long = l.tail.long || long
	g.mu.Unlock()
	g.disk.WentWell(size, durable == headSize) // the first append counts as a new file
	return nil
}

// seal ends a segment that is full. That it has no index is no harm: the next
// start makes one.
func (g *Segments) seal() {
	l, d := &g.log, g.disk
	if err := d.Truncate(l.file, l.tail.length); err != nil {
		d.Log.Warn("a segment keeps space that it does not need", "segment", l.tail.segmentName, "error", err)
	}
	if err := g.writeIndex(l.tail, l.tail.records); err != nil {
		d.Log.Warn("a segment has no index until the next start", "segment", l.tail.segmentName, "error", err)
	}
	g.endTail()
}

// giveUpTail cuts off what was not acknowledged, and appends nothing to that
// segment again: what a failed write or fsync has left in it is not known.
func (g *Segments) giveUpTail() {
	l, d := &g.log, g.disk
	if l.tail == nil {
		return
	}
	seg := l.tail
	switch {
	case seg.length == headSize: // no record was ever durable in it
		g.endTail()
		g.unlink(seg)
	case d.Failure() == nil: // the disk still takes writes
		g.seal()
		g.settleEnd(seg)
	default:
		if err := d.Truncate(l.file, seg.length); err != nil {
			d.Log.Warn("chunks that were refused may stay on the disk", "segment", seg.segmentName, "error", err)
		}
		g.endTail()
	}
}

// settleEnd fsyncs a segment after its failed writes were cut off. If a power cut brought them back, they would
// be reported as damage, which is only a false alarm.
func (g *Segments) settleEnd(seg *segment) {
	_, f, err := g.acquire(seg.number)
	if err == nil {
		err = g.disk.SyncFile(f)
		g.release(seg)
	}
	if err != nil {
		g.disk.Log.Warn("chunks that were refused may be reported as damaged after a power cut", "segment", seg.segmentName, "error", err)
	}
}

func (g *Segments) endTail() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.log.tail.sealed = true
	g.log.tail, g.log.file, g.log.allocated, g.log.written = nil, nil, 0, 0
}

// writeIndex writes the index of a segment that is sealed. It is checked when it
// is read, so nothing needs to be fsynced.
func (g *Segments) writeIndex(seg *segment, records []Record) error {
	seg.marking.Lock()
	defer seg.marking.Unlock()
	temp := g.index(seg.segmentName) + ".tmp"
	f, err := g.disk.Create(temp)
	if err != nil {
		return err
	}
	err = g.disk.Write(f, seg.encodeIndex(records, seg.length))
	err = errors.Join(err, f.Close())
	if err == nil {
		err = g.disk.Replace(temp, g.index(seg.segmentName))
	}
	if err != nil {
		_ = os.Remove(temp) // or the next start does
		return err
	}
	seg.indexed = int64(len(records))
	seg.records = nil
	return nil
}
