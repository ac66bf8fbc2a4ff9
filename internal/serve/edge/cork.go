package edge

import (
	"errors"
	"io"
	"net"
)

// CorkedConn is a TCP connection that can hold back what is written to it. From Hold to Release, only one
// goroutine may write.
//
// It lets a server send a short HTTP response in one write. net/http buffers 4 KiB, so it would
// send a body of that size and its headers in two packets, and wake the client twice.
type CorkedConn struct {
	*net.TCPConn
	held []byte // nil unless it is holding
}

// Hold collects the following writes in the capacity of buffer. A write that does not fit is sent
// together with those before it, and ends the holding. The caller must call Release.
func (c *CorkedConn) Hold(buffer []byte) { c.held = buffer[:0] }

// Holding tells whether the next write would be collected.
func (c *CorkedConn) Holding() bool { return c.held != nil }

// Release sends what is held. If that fails, half a response may be out, so it closes the connection.
func (c *CorkedConn) Release() error {
	held := c.held
	if held == nil {
		return nil
	}
	c.held = nil
	if len(held) == 0 {
		return nil
	}
	if _, err := c.TCPConn.Write(held); err != nil {
		return errors.Join(err, c.Close())
	}
	return nil
}

// Write implements net.Conn.
func (c *CorkedConn) Write(p []byte) (int, error) {
	held := c.held
	if held == nil {
		return c.TCPConn.Write(p)
	}
	if len(held)+len(p) <= cap(held) {
		c.held = append(held, p...)
		return len(p), nil
	}
	c.held = nil
	both := net.Buffers{held, p}
	n, err := both.WriteTo(c.TCPConn)
	return max(0, int(n)-len(held)), err
}

// ReadFrom implements io.ReaderFrom, so that the kernel can send a file. It first sends what is held.
func (c *CorkedConn) ReadFrom(source io.Reader) (int64, error) {
	if err := c.Release(); err != nil {
		return 0, err
	}
	return c.TCPConn.ReadFrom(source)
}
