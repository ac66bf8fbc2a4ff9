package download

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
)

const (
	maxJoined    = 1 << 20  // bytes of short extents that fill one buffer together
	maxGap       = 16 << 10 // bytes between two extents of a chunk that are cheaper than a second request
	spansAtATime = 8        // requests for one buffer
)

// part is pieces that follow each other in a file, and are handed to a reader in one buffer.
type part []byterange.Range

func (p part) offset() int64 { return p[0].At }

func (p part) length() int64 {
	last := p[len(p)-1]
	return last.At + last.Length() - p.offset()
}

// partsOf cuts a range into parts, and notes the locations of their chunks in v. It groups the short extents of an
// edited file; any other piece is a part by itself.
func (v *Version) partsOf(from, to int64) []part {
	ranges := v.Ranges(from, to)
	v.locate(ranges)
	var maxLength int64 // of a part with several pieces; 0 joins none
	if v.File.Window != nil {
		maxLength = min(v.File.ChunkSize, maxJoined)
	}
	var parts []part
	for len(ranges) > 0 {
		n := 1
		for n < len(ranges) && part(ranges[:n+1]).length() <= maxLength {
			n++
		}
		parts = append(parts, ranges[:n])
		ranges = ranges[n:]
	}
	return parts
}

// fetchPart fills buffer, which has the length of the part.
func (v *Version) fetchPart(ctx context.Context, p part, buffer []byte) error {
	if len(p) == 1 {
		return v.fetchSpan(ctx, byterange.Span{Range: p[0], Parts: p}, buffer, p.offset())
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(spansAtATime)
	for _, span := range byterange.Join(p, maxGap) {
		group.Go(func() error { return v.fetchSpan(ctx, span, buffer, p.offset()) })
	}
	return group.Wait()
}

// fetchSpan fetches a span, which is nearby pieces of one chunk, with one request. It copies the pieces to their
// places in dst, whose first byte is the file's byte at offset.
func (v *Version) fetchSpan(ctx context.Context, s byterange.Span, dst []byte, offset int64) error {
	placeOf := func(p byterange.Range) []byte { return dst[p.At-offset:][:p.Length()] }
	if s.ID == 0 { // a hole
		for _, hole := range s.Parts {
			clear(placeOf(hole))
		}
		return nil
	}
	if v.d.cache != nil {
		s.Range = s.Blocks() // the cache holds only whole blocks
	}
	var successor *Version
	var err error
	if only := s.Parts[0]; len(s.Parts) == 1 && only.Length() == s.Length() {
		successor, err = v.fetch(ctx, s.Range, placeOf(only)) // the span has no unwanted bytes, so no copy is needed
	} else {
		successor, err = v.fetchAndScatter(ctx, s, dst, offset)
	}
	if successor == nil {
		return err
	}
	for _, p := range s.Parts { // compaction has moved the bytes, and nothing was fetched yet
		if err := successor.Fill(ctx, placeOf(p), p.At); err != nil {
			return err
		}
	}
	return nil
}

// fetchAndScatter fetches a span into a temporary buffer, and copies its pieces to dst. Its results are as for fetch.
func (v *Version) fetchAndScatter(ctx context.Context, s byterange.Span, dst []byte, offset int64) (successor *Version, err error) {
	buffers := v.d.Buffers.Limit(1, s.Length())
	buffer, err := buffers.Get(ctx)
	if err != nil {
		return nil, err
	}
	defer buffers.Put(buffer)
	successor, err = v.fetch(ctx, s.Range, *buffer)
	if successor == nil && err == nil {
		s.Scatter(*buffer, dst, offset)
	}
	return successor, err
}
