package download

import (
	"context"
	"io"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Read-ahead begins with firstRead bytes, since many readers only want to see how a file begins. It grows fourfold
// with each Stream while reads are sequential. When it reaches steadyRead, one Stream fetches all the rest.
const firstRead, steadyRead = 4 * dfs.BlockSize, 16 << 20

// Cursor reads a version in order, and reads ahead. It is for one goroutine at a time.
type Cursor struct {
	ctx       context.Context
	v         *Version
	end       int64 // of what it may read
	offset    int64
	readAhead int64    // size of the last read-ahead, in bytes; 0 after a jump
	stream    *Stream  // gives the bytes that follow rest; nil when nothing is fetched
	fetched   *Fetched // the piece that holds rest; nil when rest is empty
	rest      []byte   // the fetched bytes at offset, which Read returns next
}

// NewCursor returns a cursor for the bytes of a version before end. The caller must call Stop.
func NewCursor(ctx context.Context, v *Version, end int64) *Cursor {
	return &Cursor{ctx: ctx, v: v, end: end}
}

// Offset returns where the next Read begins.
func (c *Cursor) Offset() int64 { return c.offset }

// Enter switches the cursor to a window, unless it can already read all of it. What was fetched ahead is dropped,
// but the size of the read-ahead is kept.
func (c *Cursor) Enter(w Window) {
	if w.Version == c.v && w.To <= c.end {
		return
	}
	readAhead := c.readAhead
	c.Stop()
	c.readAhead = readAhead
	c.v, c.end = w.Version, w.To
}

// MoveTo sets the offset. It keeps what was fetched if the offset lies just ahead.
func (c *Cursor) MoveTo(offset int64) {
	if ahead := offset - c.offset; ahead >= 0 && ahead <= int64(len(c.rest)) {
		c.skip(int(ahead))
		return
	}
	c.Stop()
	c.offset = offset
}

// Read implements io.Reader.
func (c *Cursor) Read(p []byte) (int, error) {
	if err := c.fill(len(p)); err != nil {
		return 0, err
	}
	n := copy(p, c.rest)
	c.skip(n)
	return n, nil
}

// Peek returns the next n bytes without moving the offset, or nil if they do not lie in one fetched piece. The bytes
// stay valid until the next call of a method.
func (c *Cursor) Peek(n int) ([]byte, error) {
	if err := c.fill(n); err != nil {
		return nil, err
	}
	if len(c.rest) < n {
		return nil, nil
	}
	return c.rest[:n:n], nil
}

// Stop drops what was fetched, and waits until the fetching has ended. The cursor can be used again.
func (c *Cursor) Stop() {
	c.drop()
	if c.stream != nil {
		c.stream.Close()
		c.stream = nil
	}
	c.readAhead = 0
}

// fill fetches until rest is not empty, unless wanted is 0.
func (c *Cursor) fill(wanted int) error {
	for len(c.rest) == 0 && wanted > 0 {
		if c.offset >= c.end {
			return io.EOF
		}
		if c.stream == nil {
			streamEnd := c.growReadAhead(int64(wanted))
			c.stream = c.v.Stream(c.ctx, c.offset, streamEnd)
		}
		fetched, err := c.stream.Next()
		if err == nil {
			c.fetched, c.rest = fetched, fetched.Data
			continue
		}
		c.stream.Close()
		c.stream = nil
		if err != io.EOF { // io.EOF ends only this stream; the loop begins the next
			return err
		}
	}
	return nil
}

// growReadAhead grows the read-ahead for a read of wanted bytes, and returns the offset at which the next stream ends.
func (c *Cursor) growReadAhead(wanted int64) (end int64) {
	c.readAhead = max(wanted, firstRead, min(4*c.readAhead, steadyRead))
	// One large read does not show that the reader is sequential, so the read-ahead must have grown beyond it.
	if c.readAhead >= steadyRead && c.readAhead > wanted {
		return c.end
	}
	blockBoundary := (c.offset + c.readAhead) / dfs.BlockSize * dfs.BlockSize
	return min(c.end, max(c.offset+wanted, blockBoundary))
}

// skip advances the offset by n bytes, which rest must hold.
func (c *Cursor) skip(n int) {
	c.offset += int64(n)
	c.rest = c.rest[n:]
	if len(c.rest) == 0 {
		c.drop()
	}
}

// drop gives the current piece back to the stream.
func (c *Cursor) drop() {
	if c.fetched != nil {
		c.stream.Done(c.fetched)
	}
	c.fetched, c.rest = nil, nil
}
