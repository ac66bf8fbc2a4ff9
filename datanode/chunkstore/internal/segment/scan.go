package segment

import (
	"bytes"
	"encoding/binary"
	"io"
)

const scanWindow = 2 * MaxData // bytes; any record fits

// scanResult is what was found by reading a segment from its beginning to its end.
type scanResult struct {
	records []Record // whole records, in order
	damaged []Record // live records that were durable once, and whose data is wrong now
	gaps    []gap    // parts that were durable once, and have no readable header now
	torn    []gap    // parts before end that were never durable
	end     int64    // where the last of records, damaged and gaps ends; the bytes after it are of no use
}

// gap is a range of offsets in a segment that holds no whole record.
type gap struct{ from, to int64 }

// scan reads the first size bytes of a segment and finds its records. It must tell damage, which was durable
// once, from a torn write, which never was. If sealed is set, the whole segment was durable. Otherwise the
// durable part ends at the highest offset that a record header or a commit mark declares durable, and what is
// broken beyond that is torn. It calls progress after each read, and fails only when reading fails.
func (n segmentName) scan(r io.ReaderAt, size int64, sealed bool, progress func()) (scanResult, error) {
	s := scanResult{end: headSize}
	w := &window{r: r, size: size, progress: progress}
	durable := int64(headSize)
	if sealed {
		durable = size
	}
	var broken []Record // have a valid header, but wrong or missing data
	var gaps []gap      // have no valid header
	lastHeaderEnd := int64(headSize)
	for at := int64(headSize); at+recordHead <= size; {
		head, err := w.read(at, recordHead)
		if err != nil {
			return scanResult{}, err
		}
		if zeros := w.zeros(at); zeros > 0 { // a hole, or what was allocated and never written
			at += zeros
			continue
		}
		rec, declaredDurable, isRecord := n.decodeHeader(head, uint32(at))
		if !isRecord && n.isCommitMark(head, uint32(at)) {
			durable = max(durable, at)
			at += recordHead
			continue
		}
		if !isRecord { // try the next aligned offset
			at += recordAlign
			gaps = addToGaps(gaps, lastHeaderEnd, at)
			continue
		}
		lastHeaderEnd = int64(rec.At) + recordHead
		vouched := min(int64(declaredDurable), int64(rec.At)) // a header can only vouch for bytes before it
		durable = max(durable, vouched)
		if rec.end() > size {
			broken = append(broken, rec)
			at += recordHead // its data is incomplete, so look for other records in that place
			continue
		}
		whole, err := w.read(at, int(rec.unpadded()))
		if err != nil {
			return scanResult{}, err
		}
		if rec.intact(whole) {
			s.records = append(s.records, rec)
			s.end = rec.end()
		} else {
			broken = append(broken, rec)
		}
		at = rec.end()
	}
	s.classify(broken, gaps, durable, size)
	return s, nil
}

// isCommitMark tells whether head is the commit mark for offset at. The test of the magic spares it from
// encoding a mark for every offset of a damaged part.
func (n segmentName) isCommitMark(head []byte, at uint32) bool {
	return string(head[:len(recordMagic)]) == recordMagic && bytes.Equal(head, n.commitMark(at))
}

// classify sorts broken records and gaps into damage (s.damaged, s.gaps), which lies before the offset durable,
// and torn writes (s.torn), which lie after it. It extends s.end to cover the damage.
func (s *scanResult) classify(broken []Record, gaps []gap, durable, size int64) {
	for _, rec := range broken {
		start := int64(rec.At)
		isTorn := start >= durable // then it becomes a gap, which the loops below pass on to s.torn
		switch {
		case isTorn && rec.end() > size: // only its header: other records may lie in place of its data
			gaps = append(gaps, gap{start, start + recordHead})
		case isTorn:
			gaps = append(gaps, gap{start, rec.end()})
		case !rec.Removed: // damage in a removed record does not matter
			s.damaged = append(s.damaged, rec)
			s.end = max(s.end, min(rec.end(), size))
		}
	}
	var neverDurable []gap
	for _, g := range gaps { // split each gap at durable
		if g.from < durable {
			s.gaps = append(s.gaps, gap{g.from, min(g.to, durable)})
			s.end = max(s.end, min(g.to, durable))
		}
		if g.to > durable {
			neverDurable = append(neverDurable, gap{max(g.from, durable), g.to})
		}
	}
	for _, g := range neverDurable {
		if g.to <= s.end { // a torn write beyond s.end is cut off, and need not be listed
			s.torn = append(s.torn, g)
		}
	}
}

// addToGaps adds the recordAlign bytes before offset end to the gaps. It extends the last gap if no valid header
// has come since that gap began. Otherwise data with many runs of zeros, which scan skips, would make thousands
// of gaps.
func addToGaps(gaps []gap, lastHeaderEnd, end int64) []gap {
	if n := len(gaps); n > 0 && gaps[n-1].from >= lastHeaderEnd {
		gaps[n-1].to = end
		return gaps
	}
	return append(gaps, gap{end - recordAlign, end})
}

// window reads a file forwards through a buffer of scanWindow bytes.
type window struct {
	r        io.ReaderAt
	size     int64
	progress func()
	buffer   []byte
	from     int64 // the offset of buffer in the file
}

// read returns the n bytes at offset at, which must lie within the file; n is at most scanWindow. The bytes are
// valid until the next call.
func (w *window) read(at int64, n int) ([]byte, error) {
	if at < w.from || at+int64(n) > w.from+int64(len(w.buffer)) {
		if w.buffer == nil {
			w.buffer = make([]byte, scanWindow)
		}
		w.buffer = w.buffer[:min(scanWindow, w.size-at)]
		w.from = at
		if _, err := w.r.ReadAt(w.buffer, at); err != nil {
			w.buffer = nil
			return nil, err
		}
		w.progress()
	}
	return w.buffer[at-w.from:][:n], nil
}

// zeros counts the zero bytes in the buffer from offset at, which must have been read, in multiples of
// recordAlign. It lets a scan skip holes quickly.
func (w *window) zeros(at int64) (n int64) {
	for b := w.buffer[at-w.from:]; len(b) >= recordAlign && binary.LittleEndian.Uint64(b) == 0; b = b[recordAlign:] {
		n += recordAlign
	}
	return n
}
