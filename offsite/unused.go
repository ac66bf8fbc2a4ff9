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

// span is a part of a chunk that is stored or claimed, or that a file needs.
type span struct {
	from, to int32
	blob     int32 // 0 for a part that the file needs
}

// rest returns the blobs that complete the chunks of a file, and the gaps that no blob holds. The
// result does not depend on the order of the blobs in the index. The caller holds mu.
func (x *index) rest(extents []Extent) (blobs []chunkBlob, gaps []Extent) {
	var chunks []archive.Chunk
	needed := make(map[archive.Chunk][]span)
	for _, e := range extents {
		own := span{from: e.From, to: e.From + e.Size} // what the file needs: the extent, or the blob that holds it
		if i := x.find(e); i != 0 {
			own = span{from: x.blobs[i].from, to: x.blobs[i].from + x.blobs[i].bytes}
		}
		if own.to-own.from >= e.Chunk.Size {
			continue
		}
		if needed[e.Chunk] == nil {
			chunks = append(chunks, e.Chunk)
		}
		needed[e.Chunk] = append(needed[e.Chunk], own)
	}
	// needed now has the chunks that the file uses only in part.
	for _, chunk := range chunks {
		// The empty span at the end stops the sweep, so that spans is never empty.
		spans := append(needed[chunk], span{from: chunk.Size, to: chunk.Size})
		for i := x.chunks[chunk]; i != 0; i = x.blobs[i].next {
			if b := &x.blobs[i]; !x.packs[b.pack].unusable {
				spans = append(spans, span{b.from, b.from + b.bytes, i})
			}
		}
		slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
		// Sweep through the chunk. Of the spans that begin at or before at, own is the needed span that reaches
		// farthest, and other is the blob that does. Where neither covers at, there is a gap.
		var own, other span
		for at := int32(0); at < chunk.Size; {
			for ; spans[0].from <= at; spans = spans[1:] {
				if s := spans[0]; s.blob == 0 && s.to > own.to {
					own = s
				} else if s.blob != 0 && s.to > other.to {
					other = s
				}
			}
			switch {
			case own.to > at:
				at = own.to
			case other.to > at:
				blobs = append(blobs, chunkBlob{chunk, other.blob})
				at = other.to
			default:
				gaps = append(gaps, Extent{Chunk: chunk, From: at, Size: spans[0].from - at})
				at = spans[0].from
			}
		}
	}
	return blobs, gaps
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
	_, gaps := x.rest(extents)
	return gaps
}

// useRest returns the unused blobs of a file for the new point, as many as a line of a page can hold.
func (x *index) useRest(extents []Extent) (unused []archive.Blob) {
	x.mu.Lock()
	defer x.mu.Unlock()
	blobs, _ := x.rest(extents)
	for _, listed := range blobs[:min(len(blobs), dfs.MaxExtents)] {
		if b := &x.blobs[listed.blob]; b.pack != 0 {
			x.packs[b.pack].used = true
			unused = append(unused, x.blobOf(b, listed.chunk))
		}
	}
	return unused
}

// addUnused stores the gaps of a file. The file can be restored without them, so after one that cannot
// be read the others are left to the next run.
func (p *packer) addUnused(ctx context.Context, e *archive.Entry, file File, extents []Extent) error {
	type gap struct {
		Extent
		frame *archive.Frame
	}
	for g, err := range archive.Ahead(depthFor(e), p.index.gaps(extents), func(x Extent) (gap, error) {
		data := make([]byte, x.Size)
		if err := file.ReadChunk(data, x.Chunk, int64(x.From)); errors.Is(err, ErrCompacted) {
			return gap{}, nil
		} else if err != nil {
			return gap{}, err
		}
		frame, err := archive.Compress(x.Chunk, int64(x.From), bytes.NewReader(data), len(data))
		return gap{x, &frame}, err
	}) {
		if err != nil && ctx.Err() == nil {
			p.Warn(fmt.Sprintf("the overwritten bytes in the chunks of %.300q are left to the next run: %s", e.Label(), err))
		}
		if err != nil {
			return context.Cause(ctx)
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
