package segment

import (
	"bytes"
	"encoding/binary"
	"io"
)

const scanWindow = 2 * MaxData // bytes; any record fits

// scan is what was found by reading a segment from its beginning to its end.
type scan struct {
	records []Record // whole ones, in order
	damaged []Record // were durable once, and their data is not what was written
	gaps    []gap    // were durable once, and it cannot be told what they were
	torn    []gap    // were never durable, and lie before the end
	end     int64    // of the last that is whole, or was durable once: what follows is of no use
}

// gap is a part of a segment.
type gap struct{ from, to int64 }

// scan reads the first size bytes of a segment and finds its records. It must tell damage, which was durable
// once, from a torn write, which never was. If sealed is set, the whole segment was durable. Otherwise the
// durable part ends at the highest offset that a record header or a commit mark declares durable, and what is
// broken beyond that is torn. It fails only when reading fails.
func (n segmentName) scan(r io.ReaderAt, size int64, sealed bool, moved func()) (scan, error) {
	s := scan{end: headSize}
	w := &window{r: r, size: size, moved: moved}
	durable := int64(headSize)
	if sealed {
		durable = size
	}
	var broken []Record
	var gaps []gap
	known := int64(headSize) // the end of the last header that is one
	for at := int64(headSize); at+recordHead <= size; {
		head, err := w.read(at, recordHead)
		if err != nil {
			return scan{}, err
		}
		rec, declaredDurable, ok := n.decodeHeader(head, uint32(at))
		if zeros := w.zeros(at); zeros > 0 { // a hole, or what was allocated and never written
			at += zeros
			continue
		}
		if !ok && string(head[:len(recordMagic)]) == recordMagic && bytes.Equal(head, n.commitMark(uint32(at))) {
			durable = max(durable, at)
			at += recordHead
			continue
		}
		if !ok { // no header here: try the next aligned offset
			at += recordAlign
			gaps = widen(gaps, head, known, at)
			continue
		}
		known = int64(rec.At) + recordHead
		durable = max(durable, min(int64(declaredDurable), int64(rec.At)))
		if rec.end() > size {
			broken = append(broken, rec)
			at += recordHead // something may lie in what is said to be its data
			continue
		}
		whole, err := w.read(at, int(rec.unpadded()))
		if err != nil {
			return scan{}, err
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

// classify tells what was durable, and is damage, from what is torn.
func (s *scan) classify(broken []Record, gaps []gap, durable, size int64) {
	for _, rec := range broken {
		switch {
		case int64(rec.At) >= durable && rec.end() > size: // others may lie where its data should
			gaps = append(gaps, gap{int64(rec.At), int64(rec.At) + recordHead})
		case int64(rec.At) >= durable: // never durable, so torn
			gaps = append(gaps, gap{int64(rec.At), rec.end()})
		case !rec.Removed: // durable once and still wanted, so damaged
			s.damaged = append(s.damaged, rec)
			s.end = max(s.end, min(rec.end(), size))
		}
	}
	var behind []gap // the parts of gaps beyond durable
	for _, g := range gaps {
		if g.from < durable {
			s.gaps = append(s.gaps, gap{g.from, min(g.to, durable)})
			s.end = max(s.end, min(g.to, durable))
		}
		if g.to > durable {
			behind = append(behind, gap{max(g.from, durable), g.to})
		}
	}
	for _, g := range behind {
		if g.to <= s.end {
			s.torn = append(s.torn, g)
		}
	}
}

// widen adds the 8 bytes before end, with which head begins, to the gaps, unless they are zeros, which were
// never written. All such bytes after known, the end of the last valid header, form one gap; otherwise data
// with many zeros would make thousands of gaps.
func widen(gaps []gap, head []byte, known, end int64) []gap {
	if binary.LittleEndian.Uint64(head) == 0 {
		return gaps
	}
	if n := len(gaps); n > 0 && gaps[n-1].from >= known {
		gaps[n-1].to = end
		return gaps
	}
	return append(gaps, gap{end - recordAlign, end})
}

// window reads a file forwards, much at a time.
type window struct {
	r      io.ReaderAt
	size   int64
	moved  func()
	buffer []byte
	from   int64
}

// read returns n bytes, at most scanWindow, that are there. They hold until the
// next call.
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
		w.moved()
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
