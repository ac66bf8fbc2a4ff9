package segment

import (
	"encoding/binary"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// An index lists the records of a sealed segment. Its header has, at these offsets: magic 0, format 8, segment
// number 12, salt 16, used length 24, count of entries 32, checksum 36. Each entry has: chunk ID 0, offset of the
// record 8, size 12, CRC-32C of the data 16, checksum of the entry 20 (its complement if the record is removed).

const (
	indexMagic  = "DFSINDEX"
	indexFormat = 1
	indexHead   = 40 // bytes
	indexEntry  = 24 // bytes
	indexSuffix = ".idx"

	// maxIndex is longer than the index of any segment.
	maxIndex = indexHead + maxSegment/recordHead*indexEntry
)

// encodeIndex returns the index of a segment with these records, in order, and length used bytes.
func (n segmentName) encodeIndex(records []Record, length int64) []byte {
	b := make([]byte, 0, indexHead+len(records)*indexEntry)
	b = append(b, indexMagic...)
	b = binary.LittleEndian.AppendUint32(b, indexFormat)
	b = binary.LittleEndian.AppendUint32(b, n.number)
	b = binary.LittleEndian.AppendUint64(b, n.salt)
	b = binary.LittleEndian.AppendUint64(b, uint64(length))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(records)))
	b = binary.LittleEndian.AppendUint32(b, n.sum(0, b))
	for _, r := range records {
		b = n.appendEntry(b, r)
	}
	return b
}

func (n segmentName) appendEntry(b []byte, r Record) []byte {
	from := len(b)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.ID))
	b = binary.LittleEndian.AppendUint32(b, r.At)
	b = binary.LittleEndian.AppendUint32(b, r.Size)
	b = binary.LittleEndian.AppendUint32(b, uint32(r.CRC32C))
	sum := n.sum(r.At, b[from:])
	if r.Removed {
		sum = ^sum
	}
	return binary.LittleEndian.AppendUint32(b, sum)
}

// indexLength computes from the header of an index how long its file must be, so that a file of another length
// is rejected without reading it.
func (n segmentName) indexLength(head []byte) (length int64, ok bool) {
	if len(head) < indexHead || string(head[:8]) != indexMagic || n.sum(0, head[:36]) != binary.LittleEndian.Uint32(head[36:]) {
		return 0, false
	}
	length = indexHead + int64(binary.LittleEndian.Uint32(head[32:]))*indexEntry
	return length, length <= maxIndex
}

// decodeIndex returns the records and how much of the segment is used. An index
// in which anything is wrong is of no use.
func (n segmentName) decodeIndex(b []byte) (records []Record, length int64, ok bool) {
	if len(b) < indexHead || string(b[:8]) != indexMagic || n.sum(0, b[:36]) != binary.LittleEndian.Uint32(b[36:]) ||
		binary.LittleEndian.Uint32(b[8:]) != indexFormat {
		return nil, 0, false
	}
	length = int64(binary.LittleEndian.Uint64(b[24:]))
	count := int64(binary.LittleEndian.Uint32(b[32:]))
	if length < headSize || length > maxSegment || int64(len(b)) != indexHead+count*indexEntry {
		return nil, 0, false
	}
	records = make([]Record, 0, count)
	end := int64(headSize)
	for b = b[indexHead:]; len(b) > 0; b = b[indexEntry:] {
		r, ok := n.decodeEntry(b)
		if !ok || int64(r.At) < end || r.end() > length {
			return nil, 0, false
		}
		end = r.end()
		records = append(records, r)
	}
	return records, length, true
}

func (n segmentName) decodeEntry(b []byte) (Record, bool) {
	r := Record{
		ID:     dfs.ChunkID(binary.LittleEndian.Uint64(b)),
		At:     binary.LittleEndian.Uint32(b[8:]),
		Size:   binary.LittleEndian.Uint32(b[12:]),
		CRC32C: dfs.Checksum(binary.LittleEndian.Uint32(b[16:])),
	}
	sum, want := binary.LittleEndian.Uint32(b[20:]), n.sum(r.At, b[:20])
	r.Removed = sum == ^want
	return r, (sum == want || r.Removed) && r.ID != 0 && r.Size >= 1 && r.Size <= MaxData && r.At%recordAlign == 0
}

// findEntry searches entries from to count-1 of an index for the record at offset at, and returns the record
// and the offset of its entry. With from == 0 it is a binary search. Otherwise it probes near from first, in
// doubling steps, because a caller that looks up many records in order passes the entry after its last match.
func (n segmentName) findEntry(at uint32, from, count int64, read func(b []byte, offset int64) error) (r Record, offset int64, err error) {
	b := make([]byte, indexEntry)
	step := int64(0)
	if from == 0 {
		step = count
	}
	for low, high := from, count; low < high; step = 2*step + 1 {
		middle := min(low+step, (low+high)/2)
		offset = indexHead + middle*indexEntry
		if err := read(b, offset); err != nil {
			return Record{}, 0, err
		}
		r, ok := n.decodeEntry(b)
		switch {
		case !ok:
			return Record{}, 0, disk.Damage("an entry of the index is damaged")
		case r.At == at:
			return r, offset, nil
		case r.At < at:
			low = middle + 1
		default:
			high = middle
		}
	}
	return Record{}, 0, disk.Damagef("the index does not have the record at byte %d", at)
}

// nearby wraps read with a cache of one page of an index that has count entries. Consecutive lookups are
// usually close together.
func nearby(count int64, read func(b []byte, offset int64) error) func(b []byte, offset int64) error {
	const page = 4096
	end := indexHead + count*indexEntry
	buffer := make([]byte, page+indexEntry) // the last entry of a page may end in the next
	var start, length int64                 // of what is in the buffer
	return func(b []byte, offset int64) error {
		if offset < start || offset+int64(len(b)) > start+length {
			start = offset - offset%page
			length = min(int64(len(buffer)), end-start)
			if err := read(buffer[:length], start); err != nil {
				length = 0
				return err
			}
		}
		copy(b, buffer[offset-start:])
		return nil
	}
}
