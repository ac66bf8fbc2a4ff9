package segment

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	magic    = "DFSSEGMT"
	format   = 1
	headSize = 32 // bytes
	suffix   = ".seg"

	recordMagic = "DFSR"
	recordHead  = 32 // bytes
	recordAlign = 8

	checksumSize = 4 // bytes

	// maxSegment is the length beyond which a file cannot be a segment: places
	// in it have 32 bits.
	maxSegment = 1 << 31
)

// segmentName says which segment it is. The salt is random: it makes the
// checksums of one segment worthless in any other, and in any chunk.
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

// sum is the checksum of what lies in the segment at some place.
func (n segmentName) sum(at uint32, p []byte) uint32 {
	var place [12]byte
	binary.LittleEndian.PutUint64(place[:], n.salt)
	binary.LittleEndian.PutUint32(place[8:], at)
	return uint32(dfs.ChecksumOf(place[:]).Update(p))
}

// head is the beginning of the segment.
func (n segmentName) head() []byte {
	b := append(make([]byte, 0, headSize), magic...)
	b = binary.LittleEndian.AppendUint32(b, format)
	b = binary.LittleEndian.AppendUint32(b, n.number)
	b = binary.LittleEndian.AppendUint64(b, n.salt)
	b = binary.LittleEndian.AppendUint32(b, 0)
	return binary.LittleEndian.AppendUint32(b, n.sum(0, b))
}

// checkHead fails with errNewer, or with a damage, which costs nothing: the
// name says the same.
func (n segmentName) checkHead(b []byte) error {
	if len(b) < headSize || string(b[:8]) != magic || n.sum(0, b[:28]) != binary.LittleEndian.Uint32(b[28:]) {
		return disk.Damage("its first bytes are not those of this segment")
	}
	if binary.LittleEndian.Uint32(b[8:]) != format {
		return disk.ErrNewer
	}
	return nil
}

// Place is where the bytes of a chunk are. It tells them from others that were,
// or will be, held under the same ID.
type Place struct {
	Segment uint32 // 0 for a chunk that is in none
	At      uint32 // where in the segment the record begins
}

// Packed tells whether the chunk is in a segment.
func (p Place) Packed() bool { return p.Segment != 0 }

// Record is a chunk in a segment: what its header says, and where it lies.
type Record struct {
	ID      dfs.ChunkID
	At      uint32 // of the header
	Size    uint32 // bytes of data
	CRC32C  dfs.Checksum
	Removed bool // the checksum is the complement of what it was
}

// RecordSize is how long a record with so many bytes of data is.
func RecordSize(size int64) int64 {
	return (recordHead + size + recordAlign - 1) / recordAlign * recordAlign
}

func (r Record) length() int64 { return RecordSize(int64(r.Size)) }

func (r Record) end() int64 { return int64(r.At) + r.length() }

func (r Record) info() chunkfile.Info {
	return chunkfile.Info{ID: r.ID, Size: int64(r.Size), CRC32C: r.CRC32C}
}

// appendRecord appends the header and the data of a record. Durable is how much
// of the segment has been fsynced.
func (n segmentName) appendRecord(b []byte, r Record, durable uint32, data []byte) []byte {
	from := len(b)
	b = append(b, recordMagic...)
	b = binary.LittleEndian.AppendUint32(b, r.Size)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.ID))
	b = binary.LittleEndian.AppendUint32(b, uint32(r.CRC32C))
	b = binary.LittleEndian.AppendUint32(b, durable)
	b = binary.LittleEndian.AppendUint32(b, 0)
	b = binary.LittleEndian.AppendUint32(b, n.sum(r.At, b[from:]))
	b = append(b, data...)
	for range int(r.length()) - recordHead - len(data) {
		b = append(b, 0)
	}
	return b
}

// decodeHeader reads the header of the record at a place, if there is one.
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
	if sum != want && !r.Removed || r.ID == 0 || r.Size < 1 || r.Size > dfs.BlockSize {
		return Record{}, 0, false
	}
	return r, binary.LittleEndian.Uint32(b[20:]), true
}

// sumOffset is where in a header its checksum is.
const sumOffset = recordHead - checksumSize
