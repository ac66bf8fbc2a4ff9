package capacity

import "slices"

const (
	// wholeChunk is the default size of a chunk.
	wholeChunk = 4 << 20
	// usualChunk is the most that such a chunk, or its parity, takes on a disk.
	usualChunk = wholeChunk + 16<<10
)

// Remainders returns how much of the free bytes of a DataNode's file systems no chunk of the usual
// size can use. The emptiest keeps its remainder, because repair puts smaller chunks there. So
// whenever the rest is as large as such a chunk, or a smaller one, some file system takes it.
func Remainders(free []int64) (bytes int64) {
	sorted := slices.Sorted(slices.Values(free))
	for i := 0; i+1 < len(sorted); i++ {
		bytes += max(0, sorted[i]) % usualChunk
	}
	return bytes
}

// PairSpace returns how many bytes of pairs fit on disks with these free bytes. The two shards of a pair
// need different disks, so at most half of the bytes go to the emptiest.
func PairSpace(free []int64) int64 {
	var all, emptiest int64
	for _, bytes := range free {
		all += max(0, bytes)
		emptiest = max(emptiest, bytes)
	}
	return min(all, 2*(all-emptiest))
}
