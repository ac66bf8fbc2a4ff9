package upload

import "math"

// gear maps each byte to a fixed pseudorandom number, for the rolling hash of boundarySearch.
var gear = func() (table [256]uint64) {
	var state uint64 // SplitMix64
	for i := range table {
		state += 0x9e3779b97f4a7c15
		z := (state ^ state>>30) * 0xbf58476d1ce4e5b9
		z = (z ^ z>>27) * 0x94d049bb133111eb
		table[i] = z ^ z>>31
	}
	return table
}()

// boundarySearch finds the content-defined end of one chunk with a gear hash, as in FastCDC. A boundary
// depends only on the 64 bytes before it, so an insertion changes the chunks around it and no others.
//
// The table and the sizes are a stored format in effect: with others, new uploads would no longer
// match old ones.
type boundarySearch struct {
	threshold uint64 // a hash below this ends the chunk
	hash      uint64
	next      int // the index of the next byte to hash
	limit     int // the largest length of the chunk
}

// newBoundarySearch begins the search for a chunk of at most limit bytes. The chunk has at least limit/16 bytes,
// and about 5*limit/16 on average.
func newBoundarySearch(limit int) boundarySearch {
	return boundarySearch{threshold: math.MaxUint64 / uint64(max(1, limit/4)), next: limit / 16, limit: limit}
}

// End returns the length of the chunk at the start of data, or 0 if the chunk does not end within data. After a 0,
// call End again with the same bytes and further ones appended.
func (s *boundarySearch) End(data []byte) int {
	data = data[:min(len(data), s.limit)]
	if s.next >= len(data) {
		return 0
	}
	hash := s.hash
	for i, b := range data[s.next:] {
		hash = hash<<1 + gear[b]
		if hash < s.threshold {
			return s.next + i + 1
		}
	}
	if len(data) == s.limit {
		return s.limit
	}
	s.hash, s.next = hash, len(data)
	return 0
}
