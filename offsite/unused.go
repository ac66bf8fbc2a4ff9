package offsite

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// A file that is edited in place uses only parts of its chunks. But a lost chunk can be stored again
// under its ID only if all its bytes are known, and nothing else repairs snapshots and versions. So
// a point also keeps the unused parts, in blobs that archive.Entry.Unused lists.
//
// One blob for each whole chunk would be simpler. But a restore would then decompress a chunk for each
// page of a database, and an archive that has the used parts already would get them a second time.

// ErrCompacted is the error of File.ReadChunk for a chunk that the file no longer has.
var ErrCompacted = errors.New("the file has other chunks now")

// span is the bytes of a chunk between two offsets: either those of a blob, or bytes that a file needs.
type span struct {
	from, to int32
	blob     int32 // the number of the blob in the index; 0 for bytes that the file needs
}

// unusedParts looks at the parts of a file's chunks that the file does not use. It returns the blobs that hold such
// parts, and the gaps that no blob holds. The result does not depend on the order of the blobs in the index. The
// caller holds mu.
func (x *index) unusedParts(extents []Extent) (blobs []chunkBlob, gaps []Extent) {
	var chunks []archive.Chunk // those that the file uses only in part, in the order of the file
	needed := make(map[archive.Chunk][]span)
	for _, e := range extents {
		s := x.neededSpan(e)
		if s.to-s.from >= e.Chunk.Size {
			continue
		}
		if needed[e.Chunk] == nil {
			chunks = append(chunks, e.Chunk)
		}
		needed[e.Chunk] = append(needed[e.Chunk], s)
	}
	for _, chunk := range chunks {
		spans := x.sortedSpans(chunk, needed[chunk])
		// Sweep through the chunk. Of the spans that begin at or before offset, keep the needed span and the blob
		// that reach farthest. Where neither covers offset, there is a gap up to the next span.
		var farthestNeeded, farthestBlob span
		for offset := int32(0); offset < chunk.Size; {
			for ; spans[0].from <= offset; spans = spans[1:] {
				if s := spans[0]; s.blob == 0 && s.to > farthestNeeded.to {
					farthestNeeded = s
				} else if s.blob != 0 && s.to > farthestBlob.to {
					farthestBlob = s
				}
			}
			switch {
			case farthestNeeded.to > offset:
				offset = farthestNeeded.to
			case farthestBlob.to > offset:
				blobs = append(blobs, chunkBlob{chunk, farthestBlob.blob})
				offset = farthestBlob.to
			default:
				gaps = append(gaps, Extent{Chunk: chunk, From: offset, Size: spans[0].from - offset})
				offset = spans[0].from
			}
		}
	}
	return blobs, gaps
}

// neededSpan returns the bytes of its chunk that a point has because of an extent: the whole blob that holds the
// extent, or only the extent if there is no such blob yet.
func (x *index) neededSpan(e Extent) span {
	if i := x.find(e); i != 0 {
		return span{from: x.blobs[i].from, to: x.blobs[i].from + x.blobs[i].bytes}
	}
	return span{from: e.From, to: e.From + e.Size}
}

// sortedSpans returns the needed spans of a chunk together with the spans of its usable blobs, sorted by their
// beginnings. It adds an empty span at the end of the chunk, so that a sweep always has a next span.
func (x *index) sortedSpans(chunk archive.Chunk, needed []span) []span {
	spans := append(needed, span{from: chunk.Size, to: chunk.Size})
	for i := x.chunks[chunk]; i != 0; i = x.blobs[i].next {
		if b := &x.blobs[i]; !x.packs[b.pack].unusable {
			spans = append(spans, span{from: b.from, to: b.from + b.bytes, blob: i})
		}
	}
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	return spans
}

// chunkBlob is the number of a blob with the chunk that it is filed under.
type chunkBlob struct {
	chunk archive.Chunk
	blob  int32
}

// gaps returns the unused parts of a file's chunks that are neither stored nor claimed. They have no At.
func (x *index) gaps(extents []Extent) []Extent {
	x.mu.Lock()
	defer x.mu.Unlock()
	_, gaps := x.unusedParts(extents)
	return gaps
}

// useUnusedBlobs returns the unused blobs of a file for the new point, and marks their packs as used. It returns at
// most dfs.MaxExtents blobs, so that the file's entry fits into a page.
func (x *index) useUnusedBlobs(extents []Extent) (unused []archive.Blob) {
	x.mu.Lock()
	defer x.mu.Unlock()
	blobs, _ := x.unusedParts(extents)
	for _, listed := range blobs[:min(len(blobs), dfs.MaxExtents)] {
		if b := &x.blobs[listed.blob]; b.pack != 0 { // pack 0: claimed, but never stored
			x.packs[b.pack].used = true
			unused = append(unused, x.blobOf(b, listed.chunk))
		}
	}
	return unused
}

// addUnused stores the unused parts of a file's chunks that the archive lacks. The file can be restored without
// them. So if a part cannot be read, addUnused only warns, and leaves the remaining parts to the next run.
func (p *packer) addUnused(ctx context.Context, e *archive.Entry, file File, extents []Extent) error {
	type gap struct {
		Extent
		frame *archive.Frame // nil if compaction has removed the chunk
	}
	readGap := func(x Extent) (gap, error) {
		data := make([]byte, x.Size)
		if err := file.ReadChunk(data, x.Chunk, int64(x.From)); errors.Is(err, ErrCompacted) {
			return gap{}, nil
		} else if err != nil {
			return gap{}, err
		}
		frame, err := archive.Compress(x.Chunk, int64(x.From), bytes.NewReader(data), len(data))
		return gap{x, &frame}, err
	}
	for g, err := range archive.Ahead(readAheadDepth(e), p.index.gaps(extents), readGap) {
		if err != nil {
			if ctx.Err() == nil {
				p.Warn(fmt.Sprintf("the overwritten bytes in the chunks of %.300q are left to the next run: %s", e.Label(), err))
			}
			return context.Cause(ctx) // nil unless the run is ending
		}
		if g.frame == nil {
			continue
		}
		if claim := p.index.claim(g.Extent); claim != 0 {
			if err := p.add(ctx, claim, *g.frame); err != nil {
				return err
			}
		}
	}
	return nil
}
