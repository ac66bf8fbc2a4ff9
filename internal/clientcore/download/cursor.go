package download

import (
	"context"
	"io"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Read-ahead begins with firstRead bytes, since many only want to see how a file begins. It grows
// fourfold while reads follow each other, and from steadyRead on it runs without a pause.
const firstRead, steadyRead = 4 * dfs.BlockSize, 16 << 20

// Cursor reads a version in order, and reads ahead. It is for one goroutine at a time.
type Cursor struct {
	ctx     context.Context
	v       *Version
	end     int64 // of what it may read
	offset  int64
	window  int64    // size of the last read-ahead, in bytes; 0 after a jump
	ahead   *Stream  // gives the bytes that follow rest; nil when nothing is fetched
	fetched *Fetched // the piece that holds rest; nil when rest is empty
	rest    []byte   // the fetched bytes at offset, which Read returns next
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
	window := c.window
	c.Stop()
	c.v, c.end, c.window = w.Version, w.To, window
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

// Peek returns what Read would give next, if that is n bytes in one piece, and else nil. They stay
// valid until the next call.
func (c *Cursor) Peek(n int) ([]byte, error) {
	if err := c.fill(n); err != nil || len(c.rest) < n {
		return nil, err
	}
	return c.rest[:n:n], nil
}

// Stop drops what was fetched, and waits until the fetching has ended. The cursor can be used again.
func (c *Cursor) Stop() {
	c.drop()
	if c.ahead != nil {
		c.ahead.Close()
		c.ahead = nil
	}
	c.window = 0
}

// fill fetches until rest is not empty, unless wanted is 0.
func (c *Cursor) fill(wanted int) error {
	for len(c.rest) == 0 && wanted > 0 {
		if c.offset >= c.end {
			return io.EOF
		}
		if c.ahead == nil {
			c.ahead = c.v.Stream(c.ctx, c.offset, c.widen(int64(wanted)))
		}
		fetched, err := c.ahead.Next()
		if err == nil {
			c.fetched, c.rest = fetched, fetched.Data
			continue
		}
		c.ahead.Close()
		c.ahead = nil
		if err != io.EOF { // io.EOF ends only this stream; the loop begins the next
			return err
		}
	}
	return nil
}

// widen grows the read-ahead, and returns the offset at which the next stream ends.
func (c *Cursor) widen(wanted int64) (end int64) {
	c.window = max(wanted, firstRead, min(4*c.window, steadyRead))
	if c.window >= steadyRead && c.window > wanted {
		return c.end
	}
	return min(c.end, max(c.offset+wanted, (c.offset+c.window)/dfs.BlockSize*dfs.BlockSize))
}

// skip goes on within rest.
func (c *Cursor) skip(n int) {
	c.offset += int64(n)
	if c.rest = c.rest[n:]; len(c.rest) == 0 {
		c.drop()
	}
}

func (c *Cursor) drop() {
	if c.fetched != nil {
		c.ahead.Done(c.fetched)
	}
	c.fetched, c.rest = nil, nil
}
