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

// encodeIndex returns the index of a segment. The records are in order, and length is where the last one ends.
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
	if !n.isValidHead(head, indexMagic, indexHead) {
		return 0, false
	}
	count := int64(binary.LittleEndian.Uint32(head[32:]))
	length = indexHead + count*indexEntry
	return length, length <= maxIndex
}

// decodeIndex returns the records and how much of the segment is used. It returns false if anything in the index
// is wrong.
func (n segmentName) decodeIndex(b []byte) (records []Record, length int64, ok bool) {
	if !n.isValidHead(b, indexMagic, indexHead) || binary.LittleEndian.Uint32(b[8:]) != indexFormat {
		return nil, 0, false
	}
	length = int64(binary.LittleEndian.Uint64(b[24:]))
	count := int64(binary.LittleEndian.Uint32(b[32:]))
	possibleLength := length >= headSize && length <= maxSegment
	if !possibleLength || int64(len(b)) != indexHead+count*indexEntry {
		return nil, 0, false
	}
	records = make([]Record, 0, count)
	previousEnd := int64(headSize)
	for b = b[indexHead:]; len(b) > 0; b = b[indexEntry:] {
		r, ok := n.decodeEntry(b)
		if !ok || int64(r.At) < previousEnd || r.end() > length {
			return nil, 0, false
		}
		previousEnd = r.end()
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
	sumMatches := sum == want || r.Removed
	aligned := r.At%recordAlign == 0
	return r, sumMatches && aligned && r.plausible()
}

// indexReader fills b from an offset of an index file.
type indexReader func(b []byte, offset int64) error

// findEntry searches an index with count entries for the record that begins at recordAt. It returns the record,
// and the offset of its entry in the index. It ignores the entries before number first.
//
// A caller that looks up many records in order passes the entry after its last match as first. The next match is
// usually close to that entry, so the search gallops: it probes forwards in doubling steps, but never beyond the
// middle of the remaining range. With first == 0 it is a plain binary search.
func (n segmentName) findEntry(recordAt uint32, first, count int64, read indexReader) (Record, int64, error) {
	b := make([]byte, indexEntry)
	step := int64(0)
	if first == 0 {
		step = count // so large that each probe is the middle
	}
	for low, high := first, count; low < high; step = 2*step + 1 {
		probe := min(low+step, (low+high)/2)
		offset := indexHead + probe*indexEntry
		if err := read(b, offset); err != nil {
			return Record{}, 0, err
		}
		r, ok := n.decodeEntry(b)
		switch {
		case !ok:
			return Record{}, 0, disk.Damage("an entry of the index is damaged")
		case r.At == recordAt:
			return r, offset, nil
		case r.At < recordAt:
			low = probe + 1
		default:
			high = probe
		}
	}
	return Record{}, 0, disk.Damagef("the index does not have the record at byte %d", recordAt)
}

// withPageCache wraps the reader of an index that has count entries with a cache of one page. Consecutive
// lookups are usually close together.
func withPageCache(count int64, read indexReader) indexReader {
	const page = 4096
	fileSize := indexHead + count*indexEntry
	buffer := make([]byte, page+indexEntry) // the last entry of a page may end in the next
	var start, length int64                 // of what is in the buffer
	return func(b []byte, offset int64) error {
		if offset < start || offset+int64(len(b)) > start+length {
			start = offset - offset%page
			length = min(int64(len(buffer)), fileSize-start)
			if err := read(buffer[:length], start); err != nil {
				length = 0
				return err
			}
		}
		copy(b, buffer[offset-start:])
		return nil
	}
}
