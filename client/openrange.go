package client

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/clientcore/download"
	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// This file opens a large file for one range of bytes, without fetching the locations of all its chunks. A layout is
// the list of a file's extents (pieces of chunks) with their locations; a NameNode can return a window of it.

// OpenOptions are for Client.OpenWith and Bucket.OpenWith. The zero value opens the whole file.
type OpenOptions struct {
	// Range returns the bytes that the caller will read. It is called only for a file with many chunks.
	// Their locations are then fetched for that range alone, so opening costs no more in a larger file.
	// The File serves that range through ReadAt and WriteRange, and as a Part. Reading any other byte may
	// fail with ErrInvalid, and Layout and Data describe only a part of the file.
	Range func(Entry) Range
}

// OpenWith is Open for a caller who may need only a part of the file. The locations of that part are
// fetched before it returns, so the reader survives the replacement of the file as any other does.
func (c *Client) OpenWith(ctx context.Context, name string, options OpenOptions) (*File, error) {
	v, err := c.openVersion(ctx, name, options.Range)
	if err != nil {
		return nil, resultOf(err)
	}
	return newFile(ctx, v), nil
}

// chooseRange is OpenOptions.Range.
type chooseRange func(Entry) Range

// within returns the part of the chosen range that lies in the file.
func (choose chooseRange) within(e Entry) (offset, length int64) {
	chosen := choose(e)
	offset = min(max(chosen.Offset, 0), e.Size)
	return offset, min(max(chosen.Length, 0), e.Size-offset)
}

// openVersion opens the present version of a file for the chosen range, or for all its bytes if choose is nil. For a
// range it first fetches the start of the layout, which for most files is the whole layout.
func (c *Client) openVersion(ctx context.Context, name string, choose chooseRange) (*download.Version, error) {
	if choose == nil {
		return c.downloads.Open(ctx, name)
	}
	var path dfs.Path
	var file protocol.File
	err := c.names.At(ctx, name, namenodes.FollowLast, func(at dfs.Path) (err error) {
		path = at
		file, err = c.names.FileStart(ctx, at, download.WindowExtents)
		return err
	})
	if err == nil && !download.Covers(&file, 0, file.Size) {
		file, err = c.extendTo(ctx, path, file, choose)
	}
	if err != nil {
		return nil, err
	}
	return c.downloads.NewVersion(ctx, path, file)
}

// extendTo returns a layout that covers the chosen range, given the layout of the file's start. If the file has
// changed in between, it returns all of what is at the path now.
func (c *Client) extendTo(ctx context.Context, path dfs.Path, start protocol.File, choose chooseRange) (protocol.File, error) {
	offset, length := choose.within(entryOfFile(start))
	if download.Covers(&start, offset, offset+length) {
		return start, nil
	}
	if length < start.Size { // the range is only a part of the file
		guess := guessExtents(len(start.Chunks), start.Window.To, length)
		file, err := c.downloads.Describe(ctx, path, start.Inode, offset, offset+length, guess)
		if err == nil && file.Content() == start.Content() {
			return file, nil
		}
		fileChanged := err == nil || dfs.CodeOf(err) == dfs.NotFound || dfs.CodeOf(err) == dfs.Conflict
		if !fileChanged {
			return file, err
		}
	}
	const anyInode = 0 // whichever file is at the path
	return c.names.File(ctx, path, anyInode)
}

// describeObject fetches the layout of an object whose lookup did not include it. If choose is nil, it fetches the
// whole layout.
func (c *Client) describeObject(ctx context.Context, path dfs.Path, o *protocol.Object, choose chooseRange) (protocol.File, error) {
	if choose != nil {
		object := objectOf(o)
		object.MTime = object.LastModified() // as Bucket.OpenWith promises
		offset, length := choose.within(object.Entry)
		if length < o.Size {
			guess := guessExtents(o.Chunks, o.Size, length)
			return c.downloads.Describe(ctx, path, o.Inode, offset, offset+length, guess)
		}
	}
	return c.names.File(ctx, path, o.Inode)
}

// guessExtents estimates how many extents cover a range of the given length, from a sample of the file in which
// sampleExtents cover sampleBytes. It errs on the high side.
func guessExtents(sampleExtents int, sampleBytes, length int64) int {
	const slack = 1.25
	const partialExtents = 2 // one at each end of the range
	estimate := slack * float64(sampleExtents) * float64(length) / float64(max(sampleBytes, 1))
	return partialExtents + int(min(estimate, dfs.MaxExtents))
}
