package client

import (
	"context"
	"io"
)

// DownloadOptions say how a file is read. The zero value is fine.
type DownloadOptions struct {
	// Start is told the size of the file before the first byte is written.
	Start func(size int64)
	// Progress is called with the number of bytes of each write.
	Progress func(bytes int64)

	// The rest is for DownloadFile.
	// Preserve gives the local file the time and what is stored of mode, ACL and extended attributes; as root, the
	// owner too. A file that cannot get one of those is in its place all the same, and the error is ErrInvalid.
	Preserve          bool
	NoOwner, NoXattrs bool // leave those out of Preserve

	KeepPartial bool              // leave what has arrived when the download is interrupted
	Resumed     func(bytes int64) // is told, in place of Progress, of what an earlier download had left
}

// Download writes the content of the file path to w. Chunks are fetched ahead,
// several at once, and written in order; nothing is written that was not
// verified. Memory is bounded by the chunk size times the parallelism; from the
// fifth download at once on, they share four times that, down to two chunks each.
//
// The content is that of the moment when Download began, also when the file is
// replaced meanwhile. When ctx ends, Download returns without waiting for a
// Write to w that blocks. Errors: ErrNotFound when the file, or what a replaced
// file consisted of, is gone; ErrCorrupt or ErrUnavailable when no replica of a
// chunk could be read for Config.Timeout.
func (c *Client) Download(ctx context.Context, name string, w io.Writer, options DownloadOptions) (Layout, error) {
	v, err := c.downloads.Open(ctx, name)
	if err != nil {
		return Layout{}, resultOf(err)
	}
	defer v.Close()
	if options.Start != nil {
		options.Start(v.File.Size)
	}
	return layoutOf(v.File), resultOf(v.Write(ctx, w, 0, v.File.Size, options.Progress))
}
