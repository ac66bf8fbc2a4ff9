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
	for line = line[fits:]; len(line) > 0; r.wrapped = true {
		n := copy(r.ring[r.oldest:], line)
		line, r.oldest = line[n:], (r.oldest+n)%RecentLogLimit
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
		_, lines, _ = bytes.Cut(lines, []byte{'\n'}) // its beginning is gone
	}
	return lines
}
