package download

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
)

// holePiece is how many bytes of a hole are handed out at once.
const holePiece = dfs.DefaultChunkSize

// checkExtents refuses extents that are out of order, or do not lie within their chunks and the file.
func checkExtents(file protocol.File) error {
	if !extentsArePossible(&file) {
		return dfs.Errorf(dfs.Internal, "the NameNode reports extents of %s that are not possible", file.Path)
	}
	return nil
}

func extentsArePossible(file *protocol.File) bool {
	w := file.Window
	windowInFile := 0 <= w.From && w.From <= w.To && w.To <= file.Size
	withinLimits := file.Size <= dfs.MaxChunksPerFile*dfs.MaxChunkSize && len(file.Chunks) <= dfs.MaxExtents
	if !windowInFile || !withinLimits {
		return false
	}
	var previousEnd int64
	for _, c := range file.Chunks {
		e := c.Extent
		if e == nil || c.ID == 0 || c.Size > dfs.MaxChunkSize {
			return false
		}
		validLength := 0 < e.Length && e.Length <= c.Size
		inChunk := 0 <= e.Skip && e.Skip <= c.Size-e.Length
		inOrder := previousEnd <= e.Offset
		endsInWindow := e.Offset <= w.To-e.Length
		if !validLength || !inChunk || !inOrder || !endsInWindow {
			return false
		}
		previousEnd = e.Offset + e.Length
	}
	return true
}

// End returns up to where the version is described: its size, unless only a window was asked for.
func (v *Version) End() int64 {
	if w := v.File.Window; w != nil {
		return w.To
	}
	return v.File.Size
}

// Partial tells whether only a part of the version is described.
func (v *Version) Partial() bool { return !Covers(&v.File, 0, v.File.Size) }

// checkRange refuses bytes that are not described, which would else be taken for a hole or for the end.
func (v *Version) checkRange(from, to int64) error {
	if !Covers(&v.File, from, to) {
		return dfs.Errorf(dfs.Invalid, "%s was not opened for its bytes %d to %d", v.Path, from, to)
	}
	return nil
}

// extent returns which bytes of the file the i-th chunk has.
func (v *Version) extent(i int) protocol.Extent {
	c := &v.File.Chunks[i]
	if v.File.Window != nil {
		return *c.Extent
	}
	return protocol.Extent{Offset: v.Ends[i] - c.Size, Length: c.Size}
}

// RunAt tells whether an offset that is described has data, and where that extent or hole ends.
func (v *Version) RunAt(offset int64) (data bool, end int64) {
	i, _ := slices.BinarySearch(v.Ends, offset+1) // the first extent that ends after offset
	if i == len(v.Ends) {
		return false, v.End()
	}
	if start := v.extent(i).Offset; start > offset {
		return false, start
	}
	return true, v.Ends[i]
}

// Ranges cuts the bytes of the file from one offset to another along its chunks. A piece with the
// ID 0 is part of a hole.
func (v *Version) Ranges(from, to int64) []byterange.Range {
	to = min(to, v.End())
	i, _ := slices.BinarySearch(v.Ends, from+1) // the first extent that ends after from
	last, _ := slices.BinarySearch(v.Ends, to)
	pieces := make([]byterange.Range, 0, max(last-i+1, 0))
	for from < to {
		next := protocol.Extent{Offset: to} // after the last extent, a hole reaches to the end
		if i < len(v.Ends) {
			next = v.extent(i)
		}
		var p byterange.Range
		if inHole := from < next.Offset; inHole {
			holeEnd := min(next.Offset, to)
			size := min(holeEnd-from, holePiece)
			p = byterange.New(protocol.LocatedChunk{Size: size}, 0, size)
		} else {
			// These count from the start of the extent, which lies next.Skip bytes into its chunk.
			start, end := from-next.Offset, min(to-next.Offset, next.Length)
			p = byterange.New(v.File.Chunks[i], next.Skip+start, next.Skip+end)
			i++
		}
		p.At = from
		from += p.Length()
		pieces = append(pieces, p)
	}
	return pieces
}

// holdsBytesOf tells whether the file described by now still has all the bytes described by old, in whichever
// chunks. That is so if it is the same inode, and was at most compacted or appended to since.
func holdsBytesOf(now, old *protocol.File) bool {
	oldVersion, newVersion := old.Content(), now.Content()
	unchanged := newVersion == oldVersion // compaction keeps the content version
	onlyGrown := now.GrownFrom != 0 && now.GrownFrom <= oldVersion && oldVersion < newVersion
	return now.Inode == old.Inode && (unchanged || onlyGrown)
}

// successorFor returns the version from which to read the bytes of a chunk that compaction has removed from the
// file. It returns nil if the chunk is still part of the file, or no such version is known.
func (v *Version) successorFor(id dfs.ChunkID) *Version {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.gone[id] {
		return v.successor
	}
	return nil
}

// Fill reads the bytes from an offset on into p. After an error, p may hold bytes that were not verified.
func (v *Version) Fill(ctx context.Context, p []byte, offset int64) error {
	end := offset + int64(len(p))
	if end > v.File.Size { // v may be a successor, which should have all the bytes of the version before it
		return dfs.Errorf(dfs.Internal, "the NameNode reports that %s has only grown, and it is shorter", v.Path)
	}
	if err := v.checkRange(offset, end); err != nil {
		return err
	}
	parts := v.partsOf(offset, end)
	if len(parts) == 1 {
		return v.fetchPart(ctx, parts[0], p)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(v.d.Parallelism)
	for _, part := range parts {
		into := p[part.offset()-offset:][:part.length()]
		group.Go(func() error { return v.fetchPart(ctx, part, into) })
	}
	return group.Wait()
}

// FillFromChunk fills p from the chunk that holds the i-th extent, beginning at the offset from within that chunk.
// The bytes may lie outside the extent. It asks each replica once.
func (v *Version) FillFromChunk(ctx context.Context, p []byte, i int, from int64) error {
	piece := byterange.New(v.File.Chunks[i], from, from+int64(len(p)))
	v.locate([]byterange.Range{piece})
	_, err := v.tryReplicas(ctx, piece, p)
	return err
}
