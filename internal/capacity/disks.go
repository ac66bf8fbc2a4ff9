package capacity

import "slices"

const (
	// defaultChunk is the default size of a chunk.
	defaultChunk = 4 << 20
	// chunkOnDisk is the most that such a chunk, or its parity, takes on a disk, with its checksums.
	chunkOnDisk = defaultChunk + 16<<10
)

// Remainders returns how many of the free bytes of a DataNode's file systems should not be counted, because no
// chunk is split between file systems: on each, what is left over after whole chunks of the default size. The
// emptiest file system's remainder still counts, because repair puts smaller chunks there. So if a chunk of up to
// the default size fits into the bytes that are counted, it also fits on one of the file systems.
func Remainders(free []int64) (bytes int64) {
	sorted := slices.Sorted(slices.Values(free))
	for i := 0; i+1 < len(sorted); i++ {
		bytes += max(0, sorted[i]) % chunkOnDisk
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
