package offsite

import (
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/dfs-go/dfs-go/cmd/internal/offsite/archive"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/compressed"
)

// Why a chunk is not mended, besides damage of the archive.
var (
	errNotArchived = errors.New("the archive lacks the lost bytes; they were written after its last point, left out, or pruned")
	errPartial     = errors.New("the archive has only a part of a lost chunk, as after an edit in place")
	errMismatch    = errors.New("the archived bytes do not have the checksum of the lost chunk")
	errCompression = errors.New("this version compresses the archived bytes to another chunk than the lost one")
	errUnreported  = errors.New("a DataNode has taken the lost chunk, but the leader does not count that replica; see 'dfs fsck'")
)

// lostChunk collects what the archive has of a lost chunk. It is not safe for concurrent use.
type lostChunk struct {
	protocol.LostChunk
	parts   []part
	seen    map[partKey]bool // also the parts that were given up
	changed bool             // it has got a part since the last attempt
	why     error            // the chunk is not mended; nil once it is
}

// part says that the archive has the bytes of a chunk between two offsets.
type part struct {
	from, to int64
	ranges   []archive.Range // whose At is an offset in the chunk; gaps are zeros
	// certain is false if only the checksum of the whole chunk can show that these are its bytes.
	certain bool
}

type partKey struct {
	from, to int64
	first    blobPlace
	certain  bool
}

func newLostChunk(c protocol.LostChunk) *lostChunk {
	return &lostChunk{LostChunk: c, seen: make(map[partKey]bool), why: errNotArchived}
}

func (c *lostChunk) length() int64 { return int64(c.Content.Length) }

func (c *lostChunk) add(p part) {
	key := partKey{from: p.from, to: p.to, certain: p.certain}
	if len(p.ranges) > 0 {
		key.first = placeOf(&p.ranges[0])
	}
	if c.seen[key] {
		return
	}
	c.seen[key] = true
	c.parts = append(c.parts, p)
	c.changed = true
	if c.why == errNotArchived {
		c.why = errPartial
	}
}

// addBlob takes a blob that was filed under the ID of the chunk.
func (c *lostChunk) addBlob(b *archive.Blob) {
	certain := b.ChunkBytes == c.length() && b.ChunkCRC32C == c.Content.Checksum
	if certain || b.ChunkBytes == 0 {
		c.add(part{b.From, b.From + b.Bytes, []archive.Range{{At: b.From, Size: b.Bytes, Blob: *b}}, certain})
	}
}

// addExtent takes the bytes that an archived file has where the damaged one has the chunk.
func (c *lostChunk) addExtent(e *archive.Entry, x protocol.Extent, certain bool) {
	end := min(x.Offset+x.Length, e.Size)
	if end <= x.Offset {
		return
	}
	ranges := clip(e.Content, x.Offset, end)
	for i := range ranges {
		ranges[i].At += x.Skip - x.Offset
	}
	c.add(part{x.Skip, x.Skip + end - x.Offset, ranges, certain})
}

// clip returns what lies between two offsets of ranges that are in order.
func clip(ranges []archive.Range, from, to int64) (within []archive.Range) {
	first, _ := slices.BinarySearchFunc(ranges, from, func(r archive.Range, at int64) int {
		if r.At+r.Size <= at {
			return -1
		}
		return 1
	})
	for _, r := range ranges[first:] {
		if r.At >= to {
			break
		}
		start := max(r.At, from)
		r.Size = min(r.At+r.Size, to) - start
		r.Skip += start - r.At
		r.At = start
		within = append(within, r)
	}
	return within
}

// cover returns the ranges that hold the bytes between two offsets. It prefers certain parts, and
// takes no others unless it may guess.
func (c *lostChunk) cover(from, to int64, guess bool) (ranges []archive.Range, whole bool) {
	for at := from; at < to; {
		var best *part
		for i := range c.parts {
			p := &c.parts[i]
			if p.from > at || p.to <= at || !p.certain && !guess {
				continue
			}
			if best == nil || p.certain && !best.certain || p.certain == best.certain && p.to > best.to {
				best = p
			}
		}
		if best == nil {
			return nil, false
		}
		ranges = append(ranges, clip(best.ranges, at, min(best.to, to))...)
		at = best.to
	}
	return ranges, true
}

// rangeReader reads a range from the archive.
type rangeReader func(archive.Range) ([]byte, error)

// gather returns the bytes between two offsets, or nil if the archive lacks some. It gives up the
// parts that are damaged, since another point may have the same bytes in another pack.
func (c *lostChunk) gather(read rangeReader, from, to int64, guess bool) ([]byte, error) {
	ranges, whole := c.cover(from, to, guess)
	if !whole {
		return nil, nil
	}
	data := make([]byte, to-from)
	for _, r := range ranges {
		piece, err := read(r)
		if archive.IsDamage(err) {
			c.why = err
			c.parts = slices.DeleteFunc(c.parts, func(p part) bool {
				return slices.ContainsFunc(p.ranges, func(other archive.Range) bool { return placeOf(&other) == placeOf(&r) })
			})
			return c.gather(read, from, to, guess)
		} else if err != nil {
			return nil, err
		}
		copy(data[r.At-from:], piece)
	}
	return data, nil
}

// rebuild returns the chunk as it was stored, or nil if the parts do not make it.
func (c *lostChunk) rebuild(read rangeReader) ([]byte, error) {
	data, err := c.gather(read, 0, c.length(), true)
	if data == nil {
		return nil, err
	}
	digest := c.Content.Digest
	if dfs.ChecksumOf(data) != c.Content.Checksum || !digest.IsZero() && digest != sha256.Sum256(data) {
		c.why = errMismatch
		c.parts = nil
		return nil, nil
	}
	if c.Size == c.length() {
		return data, nil
	}
	stored := compressed.Compress(data)
	if int64(len(stored)) != c.Size || dfs.ChecksumOf(stored) != c.CRC32C {
		c.why = errCompression
		return nil, nil
	}
	return stored, nil
}
