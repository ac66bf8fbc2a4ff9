package segment

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file frees the space of removed chunks. A removed record first counts as trash ("waiting"), and its
// segment is not compacted meanwhile. After Expire the record is dead. Compact copies the live records of a
// segment with enough dead bytes to the last segment, and deletes the old file.

const (
	// A segment is compacted when 1/deadShare of its bytes are dead, or 1/deadShareFull when the disk is full.
	deadShare     = 2
	deadShareFull = 16
	// deadShareLong is for a segment with long records. Erasure coding removes half of them or more, and
	// would save nothing if a segment could stay half dead.
	deadShareLong = 4

	// compactSpell is how long one call of Compact goes on with segments that have long records.
	compactSpell = 10 * time.Second

	// deadTail is how much of the segment that is written to must be dead, unless
	// nothing lives in it.
	deadTail = 1 << 20 // bytes

	// compactRate is how much is copied in a second at most, and compactStep
	// how much at a time.
	compactRate = 16 << 20 // bytes
	compactStep = 1 << 20  // bytes

	// packedTrash is how much longer than asked for a removed chunk may stay in
	// the trash: those that are removed within that time wait together.
	packedTrash = time.Second
)

// waiting is removed chunks of one segment that are kept for a while.
type waiting struct {
	segment uint32
	chunks  int64
	bytes   int64 // of their records
	since   time.Time
}

// ThrowAway removes the record of a chunk that is not held any more.
func (g *Segments) ThrowAway(at Location, size uint32, keep time.Duration) error {
	one := &Removal{Location: at, Size: size}
	g.ThrowAwayAll([]*Removal{one}, keep, func() {})
	return one.Err
}

// ThrowAwayAll is ThrowAway for many records, sorted by segment and offset. It sets Err in each removal, and
// calls moved after each segment to show progress.
func (g *Segments) ThrowAwayAll(removals []*Removal, keep time.Duration, moved func()) {
	for rest := removals; len(rest) > 0; moved() {
		n := 1
		for n < len(rest) && rest[n].Segment == rest[0].Segment {
			n++
		}
		some := rest[:n]
		rest = rest[n:]
		g.mark(some[0].Segment, some)
		gone := waiting{segment: some[0].Segment, since: time.Now()}
		for _, r := range some {
			if r.Err == nil {
				gone.chunks++
				gone.bytes += r.length()
			}
		}
		if keep > 0 && gone.chunks > 0 {
			g.await(gone) // before Count, or compaction could delete the segment with its trash
		}
		g.Count(gone.segment, -gone.bytes, 0)
	}
}

// await puts removed records into the trash.
func (g *Segments) await(w waiting) {
	g.mu.Lock()
	defer g.mu.Unlock()
	seg := g.known[w.segment]
	if seg == nil {
		return
	}
	seg.waiting += w.bytes
	g.trashed += w.bytes
	g.trashedChunks += w.chunks
	if n := len(g.trash); n > 0 {
		last := &g.trash[n-1]
		if last.segment == w.segment && w.since.Sub(last.since) < packedTrash {
			last.chunks += w.chunks
			last.bytes += w.bytes
			return
		}
	}
	g.trash = append(g.trash, w)
}

// Expire gives up what has been in the trash since before a moment.
func (g *Segments) Expire(before time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := 0
	for ; n < len(g.trash) && !g.trash[n].since.Add(packedTrash).After(before); n++ {
		w := g.trash[n]
		g.trashed -= w.bytes
		g.trashedChunks -= w.chunks
		if seg := g.known[w.segment]; seg != nil {
			seg.waiting -= w.bytes
		}
	}
	g.trash = append([]waiting(nil), g.trash[n:]...)
}

// Status is what the segments take, in bytes.
type Status struct {
	Bytes   int64 // of all records, live or not
	Dead    int64 // of those that wait for their segment to be compacted
	Trashed int64 // of those that are in the trash
	Chunks  int64 // in the trash
}

// Status tells what the segments take.
func (g *Segments) Status() Status {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := Status{Trashed: g.trashed, Chunks: g.trashedChunks}
	for _, seg := range g.known {
		s.Bytes += seg.length - headSize
		s.Dead += seg.dead()
	}
	return s
}

// dead is how many bytes of a segment nobody needs.
func (seg *segment) dead() int64 { return seg.length - headSize - seg.live - seg.waiting }

// Compact gives back the space of removed chunks: that of the segment with the most to give, if that
// is enough. What lives in it is copied to another. Long records fill a segment with few chunks, so
// after such a segment Compact takes the next. It ends with ctx.
func (g *Segments) Compact(ctx context.Context) {
	for began := time.Now(); time.Since(began) < compactSpell; {
		seg := g.worst(g.disk.IsShort())
		if seg == nil {
			return
		}
		err := g.compact(ctx, seg)
		if err != nil && ctx.Err() == nil && dfs.CodeOf(err) != dfs.NoSpace {
			g.disk.Log.Warn("a segment could not be compacted", "segment", seg.segmentName, "error", err)
		}
		// Continue only if the segment is gone and had long records.
		if err != nil || g.lookup(seg.number) != nil || !seg.long { // nobody changes a segment that is gone
			return
		}
	}
}

// worst returns the segment with the largest share of dead bytes among those worth compacting, or nil. When the
// disk is full, it first expires the whole trash.
func (g *Segments) worst(full bool) *segment {
	if full {
		g.Expire(time.Now().Add(packedTrash)) // late enough for all of it
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	var best *segment
	for _, seg := range g.known {
		if !seg.worthCompacting(full) {
			continue
		}
		// Compare dead/length without dividing. Of equal shares, more dead bytes win.
		if best == nil || cmp.Or(cmp.Compare(seg.dead()*best.length, best.dead()*seg.length), cmp.Compare(seg.dead(), best.dead())) > 0 {
			best = seg
		}
	}
	return best
}

// worthCompacting tells whether enough of a segment is dead. A segment that is still written to also needs
// deadTail dead bytes, unless nothing in it is live. The caller holds Segments.mu.
func (seg *segment) worthCompacting(full bool) bool {
	share := int64(deadShare)
	if full {
		share = deadShareFull
	} else if seg.long {
		share = deadShareLong
	}
	switch {
	case seg.failed, seg.waiting > 0, !seg.sealed && seg.length == headSize: // set aside, has trash, or is new and empty
		return false
	case seg.live == 0:
		return true
	case !seg.sealed && seg.dead() < deadTail:
		return false
	}
	return seg.dead()*share >= seg.length
}

// compact copies what lives in a segment, and unlinks it when nothing does.
func (g *Segments) compact(ctx context.Context, seg *segment) error {
	d := g.disk
	if task, err := g.End(seg.number); err != nil || task.Wait(disk.WriteTimeout) != nil { // seals the tail
		return errors.Join(err, d.Failure())
	}
	var records []Record
	err := d.Within(disk.LoadTimeout, "read an index", func() (err error) {
		records, err = g.recordsOf(seg)
		return err
	})
	if err != nil {
		if !isPassing(err) {
			g.setAside(seg)
		}
		return err
	}
	var moved []*Removal // in order
	defer func() { g.markMoved(seg, moved) }()
	for rest := records; len(rest) > 0; {
		began, n, size := time.Now(), 0, int64(0)
		for n < len(rest) && size < compactStep {
			size += rest[n].length()
			n++
		}
		some, err := g.moveRecords(seg.number, rest[:n])
		if moved = append(moved, some...); err != nil {
			return err
		}
		copied := int64(0)
		for _, r := range some {
			copied += r.length()
		}
		rest = rest[n:]
		due := began.Add(time.Duration(float64(copied) / compactRate * float64(time.Second))) // keeps to compactRate
		if dfs.Sleep(ctx, time.Until(due)) != nil {
			return ctx.Err()
		}
	}
	if g.owner.Held(seg.number, records) { // a held chunk could not be moved
		g.setAside(seg)
		return nil
	}
	if !g.isEmpty(seg) {
		return nil // something has come into the trash
	}
	return d.Within(disk.HangTimeout, "remove a segment", func() error {
		g.unlink(seg)
		return nil
	})
}

// markMoved marks the old records of moved chunks as removed if their segment is still there.
// Otherwise the next start would bring back those that are removed in their new place.
func (g *Segments) markMoved(seg *segment, moved []*Removal) {
	if len(moved) == 0 || g.lookup(seg.number) == nil || !g.disk.Responds() {
		return
	}
	err := g.disk.Within(disk.LoadTimeout, "mark moved records", func() (err error) {
		g.mark(seg.number, moved)
		for _, r := range moved {
			err = cmp.Or(err, r.Err)
		}
		return err
	})
	if err != nil {
		g.disk.Log.Warn("the old records of moved chunks stay until the next start", "segment", seg.segmentName, "error", err)
	}
}

func (g *Segments) isEmpty(seg *segment) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return seg.live == 0 && seg.waiting == 0
}

// setAside excludes a segment from compaction until the next start.
func (g *Segments) setAside(seg *segment) {
	g.mu.Lock()
	defer g.mu.Unlock()
	seg.failed = true
}

// moveRecords copies those of some records that are held. It returns the old places of those that
// are durable in a new one, also with an error.
func (g *Segments) moveRecords(segment uint32, records []Record) (moved []*Removal, err error) {
	var writes []*Write
	var last *disk.Task
	for _, r := range records {
		var w *Write
		if w, err = g.owner.Move(segment, r); err != nil {
			break
		}
		if w == nil {
			continue
		}
		var task *disk.Task
		if task, err = g.Write(w); err != nil {
			w.Done()
			break
		}
		writes, last = append(writes, w), task
	}
	if last != nil { // they end in order
		if err := last.Wait(disk.WriteTimeout); err != nil {
			return nil, err
		}
	}
	for _, w := range writes {
		if w.Err == nil {
			moved = append(moved, &Removal{Location: w.From, Size: uint32(len(w.Data))})
		} else if dfs.CodeOf(w.Err) != dfs.NotFound { // removed meanwhile
			err = cmp.Or(err, w.Err)
		}
	}
	return moved, err
}

// isPassing tells whether err is temporary and not the segment's fault, so that compaction can try again later.
func isPassing(err error) bool { return disk.IsShortage(err) || errors.As(err, new(*disk.NoResponse)) }

// recordsOf lists what a sealed segment had when it was sealed.
func (g *Segments) recordsOf(seg *segment) ([]Record, error) {
	seg.marking.Lock()
	defer seg.marking.Unlock()
	if seg.indexed == 0 {
		return append([]Record(nil), seg.records...), nil
	}
	records, _, err := g.readIndex(seg.segmentName)
	return records, err
}
