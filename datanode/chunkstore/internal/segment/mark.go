package segment

import (
	"cmp"
	"encoding/binary"
	"errors"
	"os"
	"slices"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
)

// To mark a record as removed is to overwrite its checksum with the complement: in the index if the segment has
// one, and else in the record's header. The mark keeps the next start from holding the chunk again.

// headersAtOnce is how many headers are marked under one hold of segment.marking in a segment without an index.
// It is small because that segment may be the tail, whose lock the log writer needs.
const headersAtOnce = 16

// Removal is a request to mark the record of a chunk as removed. Err receives the result.
type Removal struct {
	Location
	Size uint32 // bytes of data
	Err  error
}

func (r *Removal) length() int64 { return RecordSize(int64(r.Size)) }

func failAll(removals []*Removal, err error) {
	for _, r := range removals {
		r.Err = err
	}
}

// mark marks records of one segment as removed, and sets Err in each removal. They must be sorted by offset. A
// record with a damaged header counts as marked, because the next start would not find it.
func (g *Segments) mark(number uint32, removals []*Removal) {
	seg := g.lookup(number)
	if seg == nil {
		failAll(removals, ErrGone)
		return
	}
	for rest := removals; len(rest) > 0; {
		n := g.markSome(seg, rest)
		rest = rest[n:]
	}
}

// markSome marks a prefix of removals, and returns its length. Where the index is missing or damaged, it marks
// the headers instead, because the next start then scans the segment.
func (g *Segments) markSome(seg *segment, removals []*Removal) (n int) {
	seg.marking.Lock()
	defer seg.marking.Unlock()
	if seg.indexed > 0 {
		g.markIndex(seg, removals)
	} else {
		removals = removals[:min(len(removals), headersAtOnce)]
		failAll(removals, disk.Damage("there is no index")) // as if the index were damaged
	}
	var notInIndex []*Removal
	for _, r := range removals {
		if disk.IsDamage(r.Err) || disk.IsMissing(r.Err) {
			notInIndex = append(notInIndex, r)
		}
	}
	if len(notInIndex) > 0 {
		g.markHeaders(seg, notInIndex) // overwrites their Err
	}
	for _, r := range notInIndex {
		if disk.IsDamage(r.Err) { // the header is damaged too, so no scan will find the record
			r.Err = nil
		}
	}
	return len(removals)
}

// markIndex marks the index entries of records, and sets Err in each removal. The caller holds seg.marking.
func (g *Segments) markIndex(seg *segment, removals []*Removal) {
	d := g.disk
	f, err := d.OpenToMark(g.indexPath(seg.segmentName))
	if err != nil {
		failAll(removals, err)
		return
	}
	read := withPageCache(seg.indexed, func(b []byte, offset int64) error { return d.ReadWhole(f, b, offset) })
	next := int64(0) // the entry after the last match
	for _, one := range removals {
		r, offset, err := seg.findEntry(one.At, next, seg.indexed, read)
		if err == nil {
			next = (offset-indexHead)/indexEntry + 1
			r.Removed = true
			entry := seg.appendEntry(nil, r)
			const sumAt = indexEntry - checksumSize // only the entry's checksum changes
			err = d.WriteAt(f, entry[sumAt:], offset+sumAt)
		}
		one.Err = err
	}
	if err := f.Close(); err != nil {
		for _, one := range removals {
			one.Err = errors.Join(one.Err, err)
		}
	}
}

// markHeaders marks records in their headers and in seg.records, and sets Err in each removal. The caller holds
// seg.marking.
func (g *Segments) markHeaders(seg *segment, removals []*Removal) {
	f, err := g.disk.OpenToMark(g.path(seg.segmentName))
	if err != nil {
		failAll(removals, err)
		return
	}
	for _, one := range removals {
		one.Err = g.markHeader(seg, f, one.At)
	}
	closeErr := f.Close()
	byOffset := func(r Record, at uint32) int { return cmp.Compare(r.At, at) }
	for _, one := range removals {
		one.Err = errors.Join(one.Err, closeErr)
		if one.Err != nil && !disk.IsDamage(one.Err) {
			continue
		}
		// The index will be written from seg.records. It must list the record as removed, even if the header
		// was too damaged to be marked.
		i, found := slices.BinarySearchFunc(seg.records, one.At, byOffset)
		if found {
			seg.records[i].Removed = true
		}
	}
}

func (g *Segments) markHeader(seg *segment, f *os.File, at uint32) error {
	b := make([]byte, recordHead)
	if err := g.disk.ReadWhole(f, b, int64(at)); err != nil {
		return err
	}
	r, _, ok := seg.decodeHeader(b, at)
	switch {
	case !ok:
		return disk.Damage("the header of its record is damaged")
	case r.Removed:
		return nil
	}
	sum := ^binary.LittleEndian.Uint32(b[sumOffset:])
	return g.disk.WriteAt(f, binary.LittleEndian.AppendUint32(nil, sum), int64(at)+sumOffset)
}
