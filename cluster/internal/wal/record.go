package wal

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	headMagic   = "dfsjrnl1"
	headLength  = 56   // bytes; in one sector, which a disk writes wholly or not at all
	recordsFrom = 4096 // where the first record lies

	recordMagic = 0x314c4a52 // "RJL1"
	recordHead  = 32         // bytes of a record's header; see record
	recordAlign = 8          // records begin at multiples of it
	entryHead   = 25         // bytes of an entry before its data
)

// ID tells which journal belongs to which store.
type ID [16]byte

// head is the beginning of a journal. All integers are little-endian:
//
//	 0  magic, 8 bytes
//	 8  id, 16 bytes
//	24  generation
//	32  size of the file in bytes
//	40  limit
//	48  how far the file has been written to at least once, in KiB, 4 bytes
//	52  CRC-32C of all before, 4 bytes
type head struct {
	id         ID
	generation uint64 // one more each time the journal is emptied: that invalidates all older records
	size       int64  // of the file, in bytes
	limit      uint64 // the last index that the store behind may hold without a record in the journal
	written    int64  // see file.written
}

// noLimit is the head.limit that lets the store behind hold any entries.
const noLimit = math.MaxUint64

func (h head) encode() []byte {
	b := make([]byte, 0, headLength)
	b = append(b, headMagic...)
	b = append(b, h.id[:]...)
	b = binary.LittleEndian.AppendUint64(b, h.generation)
	b = binary.LittleEndian.AppendUint64(b, uint64(h.size))
	b = binary.LittleEndian.AppendUint64(b, h.limit)
	b = binary.LittleEndian.AppendUint32(b, uint32(h.written>>10))
	return binary.LittleEndian.AppendUint32(b, uint32(dfs.ChecksumOf(b)))
}

func decodeHead(b []byte) (head, error) {
	if len(b) < recordsFrom {
		return head{}, dfs.Errorf(dfs.Corrupt, "it is only %d bytes long", len(b))
	}
	b = b[:headLength]
	sum := binary.LittleEndian.Uint32(b[headLength-4:])
	if string(b[:8]) != headMagic || dfs.Checksum(sum) != dfs.ChecksumOf(b[:headLength-4]) {
		return head{}, dfs.Errorf(dfs.Corrupt, "its first bytes are damaged")
	}
	return head{
		id:         ID(b[8:24]),
		generation: binary.LittleEndian.Uint64(b[24:]),
		size:       int64(binary.LittleEndian.Uint64(b[32:])),
		limit:      binary.LittleEndian.Uint64(b[40:]),
		written:    int64(binary.LittleEndian.Uint32(b[48:])) << 10,
	}, nil
}

// A record is a header, the entries, and zeros up to a multiple of 8:
//
//	 0  magic, 4 bytes
//	 4  CRC-32C of id, generation, place in the file (8 bytes) and bytes 8 to 31, 4 bytes
//	 8  length of the entries in bytes, 4 bytes
//	12  CRC-32C of the entries, 4 bytes
//	16  index of the first entry, 8 bytes
//	24  number of entries, 4 bytes; 0 for a mark
//	28  0, 4 bytes
//
// An entry is its term (8 bytes), its type (1), when it was appended (8, Unix
// nanoseconds), the lengths of data and extensions (4 each), and those two.
type record struct {
	at     int64        // offset in the file
	length int64        // of the entries, in bytes
	crc    dfs.Checksum // of the entries
	first  uint64       // index of the first entry
	count  uint32       // of entries; 0 for a mark
}

func (r record) end() int64 { return r.at + recordSize(r.length) }

// recordSize returns the size of a record with length bytes of entries, including its header and its padding.
func recordSize(length int64) int64 {
	return recordHead + (length+recordAlign-1)/recordAlign*recordAlign
}

// payloadSize returns how many bytes entries take in a record.
func payloadSize(entries []*raft.Log) int64 {
	var n int64
	for _, e := range entries {
		n += entryHead + int64(len(e.Data)) + int64(len(e.Extensions))
	}
	return n
}

// appendRecord encodes entries as a record, or a mark if there are none, and appends it to b. offset is where the
// record will lie in the file, which its checksum covers.
func (h head) appendRecord(b []byte, offset int64, entries []*raft.Log) []byte {
	start := len(b)
	b = append(b, make([]byte, recordHead)...)
	for _, e := range entries {
		b = appendEntry(b, e)
	}
	header, body := b[start:start+recordHead], b[start+recordHead:]
	binary.LittleEndian.PutUint32(header, recordMagic)
	binary.LittleEndian.PutUint32(header[8:], uint32(len(body)))
	binary.LittleEndian.PutUint32(header[12:], uint32(dfs.ChecksumOf(body)))
	if len(entries) > 0 {
		binary.LittleEndian.PutUint64(header[16:], entries[0].Index)
	}
	binary.LittleEndian.PutUint32(header[24:], uint32(len(entries)))
	binary.LittleEndian.PutUint32(header[4:], h.headerSum(offset, header))
	for (len(b)-start)%recordAlign != 0 {
		b = append(b, 0)
	}
	return b
}

func appendEntry(b []byte, e *raft.Log) []byte {
	b = binary.LittleEndian.AppendUint64(b, e.Term)
	b = append(b, byte(e.Type))
	b = binary.LittleEndian.AppendUint64(b, uint64(unixNano(e.AppendedAt)))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(e.Data)))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(e.Extensions)))
	b = append(b, e.Data...)
	return append(b, e.Extensions...)
}

// headerSum returns the checksum of a record's header. It also covers the journal's ID and generation and the
// record's offset, so that neither a copy of a record elsewhere nor a record of an older generation passes as valid.
// Consecutive generations never give the same sum: a CRC-32 detects every change that spans at most 32 bits.
func (h head) headerSum(offset int64, header []byte) uint32 {
	var prefix [32]byte
	copy(prefix[:], h.id[:])
	binary.LittleEndian.PutUint64(prefix[16:], h.generation)
	binary.LittleEndian.PutUint64(prefix[24:], uint64(offset))
	return uint32(dfs.ChecksumOf(prefix[:]).Update(header[8:recordHead]))
}

// decodeHeader decodes the record header at an offset of image, the bytes of the whole file. It returns false if
// there is no valid header, or if the record would reach beyond the file.
func (h head) decodeHeader(image []byte, at int64) (record, bool) {
	if at+recordHead > int64(len(image)) {
		return record{}, false
	}
	b := image[at : at+recordHead]
	if binary.LittleEndian.Uint32(b) != recordMagic || binary.LittleEndian.Uint32(b[4:]) != h.headerSum(at, b) {
		return record{}, false
	}
	r := record{
		at:     at,
		length: int64(binary.LittleEndian.Uint32(b[8:])),
		crc:    dfs.Checksum(binary.LittleEndian.Uint32(b[12:])),
		first:  binary.LittleEndian.Uint64(b[16:]),
		count:  binary.LittleEndian.Uint32(b[24:]),
	}
	return r, r.end() <= int64(len(image))
}

var errNoEntries = errors.New("not log entries")

// decodeEntries decodes count entries, numbered from first, from the body of a record. Their data alias body.
func decodeEntries(body []byte, first uint64, count uint32) ([]*raft.Log, error) {
	tooShort := int64(len(body)) < int64(count)*entryHead
	indexOverflows := first > math.MaxUint64-uint64(count)
	if tooShort || indexOverflows {
		return nil, errNoEntries
	}
	entries := make([]*raft.Log, 0, count)
	for i := range count {
		if len(body) < entryHead {
			return nil, errNoEntries
		}
		// The offsets in an entry: term 0, type 8, time 9, length of data 17, length of extensions 21.
		dataLen := uint64(binary.LittleEndian.Uint32(body[17:]))
		extensionsLen := uint64(binary.LittleEndian.Uint32(body[21:]))
		if uint64(len(body)-entryHead) < dataLen+extensionsLen {
			return nil, errNoEntries
		}
		e := &raft.Log{
			Index:      first + uint64(i),
			Term:       binary.LittleEndian.Uint64(body),
			Type:       raft.LogType(body[8]),
			AppendedAt: fromUnixNano(int64(binary.LittleEndian.Uint64(body[9:]))),
		}
		body = body[entryHead:]
		e.Data, body = body[:dataLen:dataLen], body[dataLen:]
		e.Extensions, body = body[:extensionsLen:extensionsLen], body[extensionsLen:]
		entries = append(entries, e)
	}
	if len(body) > 0 {
		return nil, errNoEntries
	}
	return entries, nil
}

// noTime encodes the zero time, which Unix nanoseconds cannot express.
const noTime = math.MinInt64

func unixNano(t time.Time) int64 {
	if t.IsZero() {
		return noTime
	}
	return t.UnixNano()
}

func fromUnixNano(n int64) time.Time {
	if n == noTime {
		return time.Time{}
	}
	return time.Unix(0, n)
}
