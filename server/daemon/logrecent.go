package daemon

import "bytes"

// RecentLogLimit is how many bytes of its latest lines a LogSink remembers.
const RecentLogLimit = 1 << 20

// recentLog is a ring of the latest bytes. It takes memory only as it fills.
type recentLog struct {
	ring    []byte
	oldest  int  // where the next byte goes, once the ring is full
	wrapped bool // something has been overwritten
}

func (r *recentLog) add(line []byte) {
	fits := min(len(line), RecentLogLimit-len(r.ring))
	r.ring = append(r.ring, line[:fits]...)
	rest := line[fits:]
	for len(rest) > 0 { // the ring is full, so overwrite its oldest bytes
		n := copy(r.ring[r.oldest:], rest)
		rest = rest[n:]
		r.oldest = (r.oldest + n) % RecentLogLimit
		r.wrapped = true
	}
}

// Recent returns a copy of the latest whole lines, the oldest first, at most RecentLogLimit bytes. It includes
// lines that were dropped or are not written yet.
func (s *LogSink) Recent() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.recent
	lines := append(bytes.Clone(r.ring[r.oldest:]), r.ring[:r.oldest]...)
	if r.wrapped {
		_, lines, _ = bytes.Cut(lines, []byte{'\n'}) // drop the first line, whose beginning may be overwritten
	}
	return lines
}
