package memnet

import (
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// bufferBytes is how much a writer can be ahead of its reader.
const bufferBytes = 256 << 10

// pipe is one direction of a connection. The mutex of its network guards it.
type pipe struct {
	link
	net      *Net
	wake     *sync.Cond
	segments []segment
	buffered int
	sending  time.Time // until when its last packet waits for a limited uplink

	writeClosed time.Time // when the reader learns of it; zero while it is open
	readClosed  time.Time // when the writer learns of it; zero while it is open
	reset       bool
}

type segment struct {
	data    []byte
	arrival time.Time
}

func (n *Net) newPipe(l link) *pipe {
	p := &pipe{link: l, net: n, wake: sync.NewCond(&n.mu)}
	n.pipes[p] = struct{}{}
	return p
}

func reached(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

// wait blocks until the pipe changes, or until the earliest of the times that is still to come.
func (p *pipe) wait(times ...time.Time) {
	var earliest time.Time
	for _, t := range times {
		if !t.IsZero() && !reached(t) && (earliest.IsZero() || t.Before(earliest)) {
			earliest = t
		}
	}
	if !earliest.IsZero() {
		timer := time.AfterFunc(time.Until(earliest), func() {
			p.net.mu.Lock()
			defer p.net.mu.Unlock()
			p.wake.Broadcast()
		})
		defer timer.Stop()
	}
	p.wake.Wait()
}

// next says what a read would get now: data, an error, or neither. In the last case, due is when
// that changes by itself, if it does.
func (p *pipe) next() (data []byte, due time.Time, err error) {
	switch {
	case p.net.isCut(p.link):
		return nil, time.Time{}, nil
	case p.reset:
		return nil, time.Time{}, os.NewSyscallError("read", syscall.ECONNRESET)
	case len(p.segments) > 0 && reached(p.segments[0].arrival):
		return p.segments[0].data, time.Time{}, nil
	case len(p.segments) > 0:
		return nil, p.segments[0].arrival, nil
	case reached(p.writeClosed):
		return nil, time.Time{}, io.EOF
	}
	return nil, p.writeClosed, nil
}

func (p *pipe) hasSpace() bool { return p.buffered < bufferBytes && !time.Now().Before(p.sending) }

// add sends as much as fits, and returns how much that is.
func (p *pipe) add(data []byte) int {
	n := min(len(data), bufferBytes-p.buffered)
	arrival := p.net.arrival(p.link)
	if uplink := p.net.uplinks[p.from]; uplink != nil {
		n = min(n, packetBytes)
		p.sending = uplink.send(n)
		arrival = arrival.Add(time.Until(p.sending))
	}
	p.segments = append(p.segments, segment{slices.Clone(data[:n]), arrival})
	p.buffered += n
	p.wake.Broadcast()
	return n
}

// consume drops bytes from the first segment.
func (p *pipe) consume(n int) {
	p.buffered -= n
	p.segments[0].data = p.segments[0].data[n:]
	if len(p.segments[0].data) == 0 {
		p.segments[0] = segment{}
		p.segments = p.segments[1:]
	}
	p.wake.Broadcast()
}

// broken reports whether the writer knows that nobody reads any more.
func (p *pipe) broken() bool {
	return (p.reset || reached(p.readClosed)) && !p.net.isCut(p.reverse())
}

// closeEnd notes when the other end learns that one is closed.
func (p *pipe) closeEnd(end *time.Time, way link) {
	if end.IsZero() {
		*end = p.net.arrival(way)
	}
	if !p.readClosed.IsZero() && !p.writeClosed.IsZero() {
		delete(p.net.pipes, p)
	}
	p.wake.Broadcast()
}

// conn is one end of a connection. It implements network.Conn.
type conn struct {
	in, out       *pipe
	local, remote netip.AddrPort

	// The mutex of the network guards these.
	readDeadline, writeDeadline time.Time
	writing                     bool // concurrent writes do not interleave
	closed                      bool
}

func (c *conn) lock()   { c.in.net.mu.Lock() }
func (c *conn) unlock() { c.in.net.mu.Unlock() }

func (c *conn) fail(op string, err error) error {
	if err == io.EOF {
		return err
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// awaitData returns the first bytes that have arrived, without consuming them.
func (c *conn) awaitData() ([]byte, error) {
	for {
		data, due, err := c.in.next()
		switch {
		case c.closed:
			return nil, c.fail("read", net.ErrClosed)
		case reached(c.readDeadline):
			return nil, c.fail("read", os.ErrDeadlineExceeded)
		case err != nil:
			return nil, c.fail("read", err)
		case data != nil:
			return data, nil
		}
		c.in.wait(due, c.readDeadline)
	}
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	c.lock()
	defer c.unlock()
	data, err := c.awaitData()
	total := 0
	for len(data) > 0 && total < len(p) {
		n := copy(p[total:], data)
		c.in.consume(n)
		total += n
		data, _, _ = c.in.next() // the next read meets an error again
	}
	return total, err
}

// PeekByte implements network.Conn.
func (c *conn) PeekByte() (byte, error) {
	c.lock()
	defer c.unlock()
	data, err := c.awaitData()
	if err != nil {
		return 0, err
	}
	return data[0], nil
}

// Quiet implements network.Conn.
func (c *conn) Quiet() bool {
	c.lock()
	defer c.unlock()
	data, _, err := c.in.next()
	return !c.closed && data == nil && err == nil
}

// awaitWrite waits until a write can go on and ready holds.
func (c *conn) awaitWrite(ready func() bool) error {
	for {
		switch {
		case c.closed:
			return c.fail("write", net.ErrClosed)
		case reached(c.writeDeadline):
			return c.fail("write", os.ErrDeadlineExceeded)
		case c.out.broken() || !c.out.writeClosed.IsZero():
			return c.fail("write", os.NewSyscallError("write", syscall.EPIPE))
		case ready():
			return nil
		}
		c.out.wait(c.writeDeadline, c.out.readClosed, c.out.sending)
	}
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	c.lock()
	defer c.unlock()
	if err := c.awaitWrite(func() bool { return !c.writing }); err != nil {
		return 0, err
	}
	c.writing = true
	defer c.out.wake.Broadcast()
	defer func() { c.writing = false }()
	total := 0
	for total < len(p) {
		if err := c.awaitWrite(c.out.hasSpace); err != nil {
			return total, err
		}
		total += c.out.add(p[total:])
	}
	return total, nil
}

// CloseWrite is that of net.TCPConn.
func (c *conn) CloseWrite() error {
	c.lock()
	defer c.unlock()
	if c.closed {
		return c.fail("close", net.ErrClosed)
	}
	c.out.closeEnd(&c.out.writeClosed, c.out.link)
	return nil
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.lock()
	defer c.unlock()
	if c.closed {
		return c.fail("close", net.ErrClosed)
	}
	c.close()
	return nil
}

func (c *conn) close() {
	c.closed = true
	c.out.closeEnd(&c.out.writeClosed, c.out.link)
	c.in.closeEnd(&c.in.readClosed, c.out.link)
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return net.TCPAddrFromAddrPort(c.local) }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	if err := c.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadline(&c.readDeadline, c.in, t) }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.writeDeadline, c.out, t) }

func (c *conn) setDeadline(deadline *time.Time, p *pipe, t time.Time) error {
	c.lock()
	defer c.unlock()
	if c.closed {
		return c.fail("set", net.ErrClosed)
	}
	*deadline = t
	p.wake.Broadcast()
	return nil
}
