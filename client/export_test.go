package client

import "github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"

// Result is the form of errors that programs get.
func Result(err error) error { return resultOf(err) }

// SetFanOut changes how long a chunk is at most that is sent to all its targets at
// once.
func (c *Client) SetFanOut(limit int) { c.uploads.FanOut = limit }

// Buffer returns the write buffer, which has the calls that only a mount makes.
func (d *Draft) Buffer() *writebuffer.Buffer { return d.buffer }

// WriteBufferOf wraps a write buffer that has the options of a mount.
func WriteBufferOf(buffer *writebuffer.Buffer) *Draft { return &Draft{buffer} }
