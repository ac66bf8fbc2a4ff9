package segment

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxData is how many bytes of data a record has at most.
const MaxData = 4 * dfs.BlockSize

// The formats of a segment.
const (
	shortFormat = 1
	longFormat  = 2 // may have long records, which a reader of shortFormat would take for damage
)

const (
	magic    = "DFSSEGMT"
	headSize = 32 // bytes of a segment's header
	suffix   = ".seg"

	recordMagic = "DFSR"
	recordHead  = 32 // bytes of a record's header
	recordAlign = 8

	checksumSize = 4 // bytes

	// maxSegment is the length beyond which a file cannot be a segment: offsets
	// in it have 32 bits.
	maxSegment = 1 << 31
)

// segmentName identifies a segment. The salt is random and goes into the checksum of each header, so that a
// header is not valid in another segment, nor inside the data of a chunk.
type segmentName struct {
	number uint32 // from 1, never used again in its directory
	salt   uint64
}

// String is the name of the segment's files without their suffix.
func (n segmentName) String() string { return fmt.Sprintf("%08x-%016x", n.number, n.salt) }

// parseSegmentName accepts exactly what String writes.
func parseSegmentName(text string) (segmentName, bool) {
	number, salt, ok := strings.Cut(text, "-")
	if !ok {
		return segmentName{}, false
	}
	n, err := strconv.ParseUint(number, 16, 32)
	if err != nil {
		return segmentName{}, false
	}
	s, err := strconv.ParseUint(salt, 16, 64)
	if err != nil {
		return segmentName{}, false
	}
	name := segmentName{uint32(n), s}
	return name, n > 0 && name.String() == text
}

// sum returns the checksum of a header or index entry p. It also covers the salt, and the offset in the segment
// that p belongs to.
func (n segmentName) sum(at uint32, p []byte) uint32 {
	var place [12]byte
	binary.LittleEndian.PutUint64(place[:], n.salt)
	binary.LittleEndian.PutUint32(place[8:], at)
	return uint32(dfs.ChecksumOf(place[:]).Update(p))
}

// head returns the header of the segment. Its offsets: magic 0, format 8, number 12, salt 16, zeros 24, checksum 28.
func (n segmentName) head(format uint32) []byte {
	b := append(make([]byte, 0, headSize), magic...)
	b = binary.LittleEndian.AppendUint32(b, format)
	b = binary.LittleEndian.AppendUint32(b, n.number)
	b = binary.LittleEndian.AppendUint64(b, n.salt)
	b = binary.LittleEndian.AppendUint32(b, 0)
	return binary.LittleEndian.AppendUint32(b, n.sum(0, b))
}

// isValidHead tells whether b begins with an intact header of a segment or an index. Such a header has size
// bytes, begins with wantMagic, and ends with its checksum.
func (n segmentName) isValidHead(b []byte, wantMagic string, size int) bool {
	if len(b) < size || string(b[:len(wantMagic)]) != wantMagic {
		return false
	}
	sumAt := size - checksumSize
	return n.sum(0, b[:sumAt]) == binary.LittleEndian.Uint32(b[sumAt:])
}

// checkHead validates the header of a segment. It fails with disk.ErrNewer, or with a disk.Damage, which is
// harmless because the file's name has the same number and salt.
func (n segmentName) checkHead(b []byte) error {
	if !n.isValidHead(b, magic, headSize) {
		return disk.Damage("its first bytes are not those of this segment")
	}
	if format := binary.LittleEndian.Uint32(b[8:]); format != shortFormat && format != longFormat {
		return disk.ErrNewer
	}
	return nil
}

// Location is where the bytes of a chunk are. It also distinguishes this copy of the chunk from earlier and later
// copies with the same ID.
type Location struct {
	Segment uint32 // 0 for a chunk that is in none
	At      uint32 // where in the segment the record begins
}

// Packed tells whether the chunk is in a segment.
func (p Location) Packed() bool { return p.Segment != 0 }

// Record is a chunk in a segment: what its header says, and where it lies.
type Record struct {
	ID      dfs.ChunkID
	At      uint32 // of the header
	Size    uint32 // bytes of data
	CRC32C  dfs.Checksum
	Removed bool // marked as removed: the checksum of its header or index entry is complemented
}

// RecordSize returns the length of a record with size bytes of data, including its header and padding.
func RecordSize(size int64) int64 {
	return (dataOffset(size) + size + recordAlign - 1) / recordAlign * recordAlign
}

// IsLong tells whether a record with size bytes of data has several blocks. Their checksums then
// follow its header.
func IsLong(size int64) bool { return size > dfs.BlockSize }

// dataOffset returns where the data begins within a record that has size bytes of data.
func dataOffset(size int64) int64 {
	if !IsLong(size) {
		return recordHead
	}
	blocks := (size + dfs.BlockSize - 1) / dfs.BlockSize
	return recordHead + blocks*checksumSize
}

func (r Record) long() bool { return IsLong(int64(r.Size)) }

func (r Record) dataOffset() int64 { return dataOffset(int64(r.Size)) }

// DataAt is where in the segment the data of the record begins.
func (r Record) DataAt() int64 { return int64(r.At) + r.dataOffset() }

// unpadded is the length of the record up to the end of its data.
func (r Record) unpadded() int64 { return r.dataOffset() + int64(r.Size) }

// footer returns the footer that the chunk would have as a chunk file. The argument head has the bytes of the
// record, at least up to its data.
func (r Record) footer(head []byte) chunkfile.Footer {
	foot := chunkfile.Footer{ID: r.ID, Size: int64(r.Size), CRC32C: r.CRC32C}
	if !r.long() {
		foot.Blocks = []dfs.Checksum{r.CRC32C}
	}
	blockSums := head[recordHead:r.dataOffset()] // empty unless the record is long
	for sum := range slices.Chunk(blockSums, checksumSize) {
		foot.Blocks = append(foot.Blocks, dfs.Checksum(binary.LittleEndian.Uint32(sum)))
	}
	return foot
}

// intact tells whether the data in b, the record without its padding, matches all its checksums.
func (r Record) intact(b []byte) bool {
	data := b[r.dataOffset():]
	if !r.long() {
		return dfs.ChecksumOf(data) == r.CRC32C
	}
	foot := r.footer(b)
	return foot.AddsUp() && bytes.Equal(appendBlockSums(nil, data), b[recordHead:r.dataOffset()])
}

func appendBlockSums(b, data []byte) []byte {
	for block := range slices.Chunk(data, dfs.BlockSize) {
		b = binary.LittleEndian.AppendUint32(b, uint32(dfs.ChecksumOf(block)))
	}
	return b
}

func (r Record) length() int64 { return RecordSize(int64(r.Size)) }

func (r Record) end() int64 { return int64(r.At) + r.length() }

// appendRecord encodes a record, with its padding, at the end of b. The argument durable is the offset up to which
// the segment has been fsynced. The header's offsets: magic 0, size 4, chunk ID 8, CRC-32C 16, durable 20,
// zeros 24, checksum 28.
func (n segmentName) appendRecord(b []byte, r Record, durable uint32, data []byte) []byte {
	from := len(b)
	b = append(b, recordMagic...)
	b = binary.LittleEndian.AppendUint32(b, r.Size)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.ID))
	b = binary.LittleEndian.AppendUint32(b, uint32(r.CRC32C))
	b = binary.LittleEndian.AppendUint32(b, durable)
	b = binary.LittleEndian.AppendUint32(b, 0)
	b = binary.LittleEndian.AppendUint32(b, n.sum(r.At, b[from:]))
	if r.long() {
		b = appendBlockSums(b, data)
	}
	b = append(b, data...)
	for range r.length() - r.unpadded() {
		b = append(b, 0)
	}
	return b
}

// commitMark returns a record header without a chunk, which says that the segment is durable up to its offset.
func (n segmentName) commitMark(at uint32) []byte {
	return n.appendRecord(nil, Record{At: at}, at, nil)
}

// decodeHeader decodes b as the header of a record at offset at. It also returns how far the segment was durable
// when the record was written. It returns false for anything else, including a commit mark.
func (n segmentName) decodeHeader(b []byte, at uint32) (r Record, durable uint32, ok bool) {
	if len(b) < recordHead || string(b[:4]) != recordMagic {
		return Record{}, 0, false
	}
	sum, want := binary.LittleEndian.Uint32(b[28:]), n.sum(at, b[:28])
	r = Record{
		ID:      dfs.ChunkID(binary.LittleEndian.Uint64(b[8:])),
		At:      at,
		Size:    binary.LittleEndian.Uint32(b[4:]),
		CRC32C:  dfs.Checksum(binary.LittleEndian.Uint32(b[16:])),
		Removed: sum == ^want,
	}
	sumMatches := sum == want || r.Removed
	if !sumMatches || !r.plausible() {
		return Record{}, 0, false
	}
	return r, binary.LittleEndian.Uint32(b[20:]), true
}

// plausible tells whether the ID and the size of a decoded record are possible.
func (r Record) plausible() bool { return r.ID != 0 && r.Size >= 1 && r.Size <= MaxData }

// sumOffset is where in a record's header its checksum is.
const sumOffset = recordHead - checksumSize
