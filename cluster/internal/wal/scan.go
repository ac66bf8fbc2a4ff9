package wal

import (
	"encoding/binary"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// scan returns the head and the entries of a journal, given all its bytes. A broken last record may never have been
// acknowledged, and is left out. Any other damage is reported as dfs.Corrupt.
func scan(image []byte) (head, []*raft.Log, error) {
	h, err := decodeHead(image)
	if err != nil {
		return head{}, nil, err
	}
	if int64(len(image)) != h.size {
		return head{}, nil, dfs.Errorf(dfs.Corrupt, "it is %d bytes long instead of %d", len(image), h.size)
	}
	var entries []*raft.Log
	at := int64(recordsFrom)
	for {
		more, next, err := h.readRecord(image, at)
		if err != nil {
			return head{}, nil, err
		}
		if len(more) == 0 {
			break
		}
		if n := len(entries); n > 0 && more[0].Index != entries[n-1].Index+1 {
			return head{}, nil, dfs.Errorf(dfs.Corrupt, "entry %d follows entry %d", more[0].Index, entries[n-1].Index)
		}
		entries = append(entries, more...)
		at = next
	}
	// A valid header beyond the point where reading stopped proves that a durable record lay there.
	if later, ok := h.laterHeader(image, at); ok {
		return head{}, nil, dfs.Errorf(dfs.Corrupt, "the record at byte %d is damaged, and was durable when the one at byte %d was written", at, later)
	}
	return h, entries, nil
}

// readRecord returns the entries of the record at an offset, and the offset of the next record. It returns no
// entries if it finds a mark, or no intact record.
func (h head) readRecord(image []byte, at int64) ([]*raft.Log, int64, error) {
	r, ok := h.decodeHeader(image, at)
	if !ok || r.count == 0 {
		return nil, at, nil
	}
	body := image[at+recordHead:][:r.length]
	if dfs.ChecksumOf(body) != r.crc {
		return nil, at, nil
	}
	entries, err := decodeEntries(body, r.first, r.count)
	if err != nil {
		return nil, at, dfs.Errorf(dfs.Corrupt, "the record at byte %d: %w", at, err)
	}
	return entries, r.end(), nil
}

// laterHeader returns the offset of the first valid header, of a record or a mark, after the offset at.
func (h head) laterHeader(image []byte, at int64) (int64, bool) {
	for at += recordAlign; at+recordHead <= int64(len(image)); at += recordAlign {
		if binary.LittleEndian.Uint32(image[at:]) != recordMagic {
			continue
		}
		if _, ok := h.decodeHeader(image, at); ok {
			return at, true
		}
	}
	return 0, false
}
