package offsite

import (
	"crypto/sha256"
	"errors"
	"hash/maphash"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/compressed"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// This file serves the repair of lost chunks (mend.go): it joins pieces from the archive into the original chunk.

// Why a file stays damaged, besides damage of the archive. docs/reference/copies.md says what to do about each.
var (
	errNotArchived = errors.New("the archive lacks the lost bytes; they were written after its last point, left out, or pruned")
	errPartial     = errors.New("the archive has only a part of a lost chunk, as runs of 0.10.0 and earlier left it after an edit in place")
	errCompression = errors.New("this version compresses the archived bytes to another chunk than the lost one")
	errUnreported  = errors.New("a DataNode has taken the lost chunk, but the leader does not count that replica; see 'dfs fsck'")
	errInUse       = errors.New("it was written to while it was being repaired; stop its writer, and run this again")
)

// lostChunk collects what the archive has of a lost chunk. It is not safe for concurrent use.
type lostChunk struct {
	protocol.LostChunk
	parts   []part
	seen    map[partKey]bool // all parts that were ever added, including those that were dropped since
	changed bool             // a part was added since the last attempt to rebuild the chunk
	guessed bool             // an earlier state of a file was offered; see use.guess
	whyLost error            // why the chunk is still lost; nil once it is stored again
}

// isLost is true until the chunk is stored again, or a dry run would have stored it.
func (c *lostChunk) isLost() bool { return c.whyLost != nil }

// The values of the argument guess of cover and gather: whether parts that are not certain may be used.
const (
	certainOnly  = false
	allowGuesses = true
)

// part is a stretch of a lost chunk, between the offsets from and to, for which the archive has bytes.
type part struct {
	from, to int64
	ranges   []archive.Range // their At is an offset in the chunk; gaps are zeros
	// certain says that the blob was filed under the ID, the size and the checksum of the chunk. Any other part is
	// a guess, which only the checksum of the whole rebuilt chunk can confirm.
	certain bool
}

// partKey identifies a part, so that none is tried twice.
type partKey struct {
	from, to int64
	places   uint64 // a hash of the locations of the ranges' blobs
	certain  bool
}

func (p *part) key() partKey {
	key := partKey{from: p.from, to: p.to, certain: p.certain}
	for i := range p.ranges {
		key.places = maphash.Comparable(hashSeed, [2]uint64{key.places, locationOf(&p.ranges[i]).hash()})
	}
	return key
}

func newLostChunk(c protocol.LostChunk) *lostChunk {
	return &lostChunk{LostChunk: c, seen: make(map[partKey]bool), whyLost: errNotArchived}
}

func (c *lostChunk) length() int64 { return int64(c.Content.Length) }

// add takes a part, unless the chunk is stored again already, or the part was seen before.
func (c *lostChunk) add(p part) {
	if !c.isLost() {
		return
	}
	key := p.key()
	if c.seen[key] {
		return
	}
	c.seen[key] = true
	c.parts = append(c.parts, p)
	c.changed = true
	if c.whyLost == errNotArchived && p.certain {
		c.whyLost = errPartial // the better explanation, should the parts never add up to the chunk
	}
}

// addBlob adds a blob that was filed under the ID of the chunk, unless it is known to be of another chunk that had
// the same ID before a rollback.
func (c *lostChunk) addBlob(b *archive.Blob) {
	certain := b.ChunkBytes == c.length() && b.ChunkCRC32C == c.Content.Checksum
	if certain || b.ChunkBytes == 0 { // 0: an old blob, which knows only the ID of its chunk
		whole := archive.Range{At: b.From, Size: b.Bytes, Blob: *b}
		c.add(part{from: b.From, to: b.From + b.Bytes, ranges: []archive.Range{whole}, certain: certain})
	}
}

// addExtent adds, as a guess, the bytes that the archived file e has at the extent x of the damaged file. The extent
// begins at x.Offset in the file, and at x.Skip in the chunk.
func (c *lostChunk) addExtent(e *archive.Entry, x protocol.Extent) {
	end := min(x.Offset+x.Length, e.Size)
	if end <= x.Offset {
		return
	}
	ranges := clip(e.Content, x.Offset, end)
	for i := range ranges {
		ranges[i].At += x.Skip - x.Offset // from offsets in the file to offsets in the chunk
	}
	c.add(part{from: x.Skip, to: x.Skip + end - x.Offset, ranges: ranges})
}

// addAround is like addExtent, but widens x to the whole chunk, which the file may have used in full before an edit.
func (c *lostChunk) addAround(e *archive.Entry, x protocol.Extent) {
	if x.Offset >= x.Skip {
		c.addExtent(e, protocol.Extent{Offset: x.Offset - x.Skip, Length: c.length()})
	}
}

// clip returns the pieces of sorted ranges that lie between the offsets from and to.
func clip(ranges []archive.Range, from, to int64) (within []archive.Range) {
	// Find the first range that ends after from.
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

// cover returns archived ranges that hold the chunk's bytes between two offsets; whole is false if there is a
// gap. It prefers certain parts, and uses uncertain parts only if guess is set. guesses lists the uncertain parts
// used.
func (c *lostChunk) cover(from, to int64, guess bool) (ranges []archive.Range, guesses []partKey, whole bool) {
	for at := from; at < to; {
		best := c.bestPartAt(at, guess)
		if best == nil {
			return nil, nil, false
		}
		if !best.certain {
			guesses = append(guesses, best.key())
		}
		ranges = append(ranges, clip(best.ranges, at, min(best.to, to))...)
		at = best.to
	}
	return ranges, guesses, true
}

// bestPartAt returns the part to take the chunk's bytes from at an offset, or nil if no part has that offset. It
// prefers a certain part, and then the part that reaches farthest.
func (c *lostChunk) bestPartAt(at int64, guess bool) (best *part) {
	for i := range c.parts {
		p := &c.parts[i]
		hasOffset := p.from <= at && at < p.to
		allowed := p.certain || guess
		if !hasOffset || !allowed {
			continue
		}
		switch {
		case best == nil,
			p.certain && !best.certain,
			p.certain == best.certain && p.to > best.to:
			best = p
		}
	}
	return best
}

// rangeReader reads a range from the archive.
type rangeReader func(archive.Range) ([]byte, error)

// gather returns the chunk's bytes between two offsets, or nil and no error if the archive lacks some. If a blob is
// damaged, gather drops the parts that use it and starts over, since another point may have the same bytes in
// another pack.
func (c *lostChunk) gather(read rangeReader, from, to int64, guess bool) ([]byte, error) {
	ranges, _, whole := c.cover(from, to, guess)
	if !whole {
		return nil, nil
	}
	data := make([]byte, to-from)
	for _, r := range ranges {
		piece, err := read(r)
		if archive.IsDamage(err) {
			c.whyLost = err
			c.parts = slices.DeleteFunc(c.parts, func(p part) bool {
				return slices.ContainsFunc(p.ranges, func(other archive.Range) bool { return locationOf(&other) == locationOf(&r) })
			})
			return c.gather(read, from, to, guess)
		} else if err != nil {
			return nil, err
		}
		copy(data[r.At-from:], piece)
	}
	return data, nil
}

// rebuild returns the chunk as it was stored, or nil if the parts do not add up to it. If the checksum is wrong,
// rebuild drops the uncertain parts that it has used, and tries again with the others.
func (c *lostChunk) rebuild(read rangeReader) ([]byte, error) {
	data, err := c.gather(read, 0, c.length(), allowGuesses)
	if data == nil {
		return nil, err
	}
	if !c.hasContent(data) {
		_, guesses, _ := c.cover(0, c.length(), allowGuesses)
		if len(guesses) == 0 { // even the certain parts are wrong
			c.whyLost = errNotArchived
			c.parts = nil
			return nil, nil
		}
		c.parts = slices.DeleteFunc(c.parts, func(p part) bool { return slices.Contains(guesses, p.key()) })
		return c.rebuild(read)
	}
	if c.Size == c.length() { // it was stored uncompressed
		return data, nil
	}
	stored := compressed.Compress(data)
	if int64(len(stored)) != c.Size || dfs.ChecksumOf(stored) != c.CRC32C {
		c.whyLost = errCompression
		return nil, nil
	}
	return stored, nil
}

// hasContent tells whether data has the checksum of the chunk's content, and its digest if the chunk has one.
func (c *lostChunk) hasContent(data []byte) bool {
	if dfs.ChecksumOf(data) != c.Content.Checksum {
		return false
	}
	return c.Content.Digest.IsZero() || c.Content.Digest == sha256.Sum256(data)
}
