package client

import (
	"context"
	"io"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ToTheEnd, as the length of a range, means all that follows its offset.
const ToTheEnd = -1

// ReadRange writes length bytes of the file path, from offset on, to w, and
// returns how many it has written: less without an error when the file ends
// before. It is like Download, also in that nothing is written that was not
// verified; of a chunk that is needed only in part, only that part is fetched.
//
// Errors are those of Download, and ErrInvalid when offset is negative or lies
// beyond the end, or length is negative and not ToTheEnd.
func (c *Client) ReadRange(ctx context.Context, name string, w io.Writer, offset, length int64) (int64, error) {
	validLength := length >= 0 || length == ToTheEnd
	if offset < 0 || !validLength {
		return 0, resultOf(dfs.Errorf(dfs.Invalid, "%d bytes from byte %d on are not a range: neither may be negative", length, offset))
	}
	var choose chooseRange // nil opens the whole file
	if offset > 0 || length != ToTheEnd {
		choose = func(e Entry) Range {
			if length == ToTheEnd {
				return Range{offset, e.Size} // openVersion cuts the range off at the end of the file
			}
			return Range{offset, length}
		}
	}
	v, err := c.openVersion(ctx, name, choose)
	if err != nil {
		return 0, resultOf(err)
	}
	defer v.Close()
	left := v.File.Size - offset
	if left < 0 {
		return 0, resultOf(dfs.Errorf(dfs.Invalid, "byte %d is beyond the end of %s, which has %d bytes", offset, v.Path, v.File.Size))
	}
	if length == ToTheEnd {
		length = left
	}
	var written int64
	err = v.Write(ctx, w, offset, offset+min(length, left), func(n int64) { written += n })
	return written, resultOf(err)
}
