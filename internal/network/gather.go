package network

import (
	"net"
	"sync"
	"sync/atomic"
)

// heldBytes is the size of a buffer for seven TLS records. An eighth record is sent with them, without being copied.
const heldBytes = 7 * (16<<10 + 64)

var heldBuffers = sync.Pool{New: func() any { return new([heldBytes]byte) }}

// Gatherer is a connection beneath TLS that sends the records of a long message several at a
// time. crypto/tls makes a system call and a packet for each 16 KiB, which costs twice as much
// as to encrypt them.
//
// It writes only when TLS does, so the locks and deadlines of TLS cover it.
type Gatherer struct {
	*net.TCPConn
	// Due counts down the bytes of the current message. The sender sets it to the number of bytes that it is about
	// to write to TLS without a pause. A sender that stops early sets it to 0, so that the next write flushes the
	// buffer.
	Due  atomic.Int64
	held []byte // the buffered records, in a buffer from heldBuffers; nil while there are none
}

// Write implements net.Conn. It buffers a record while more bytes are due. A TLS record is longer than its
// plaintext, so Due reaches 0 with the last record at the latest, and that record is never held back.
func (g *Gatherer) Write(record []byte) (int, error) {
	more := g.Due.Add(-int64(len(record))) > 0
	if more && len(g.held)+len(record) <= heldBytes {
		if g.held == nil {
			g.held = heldBuffers.Get().(*[heldBytes]byte)[:0]
		}
		g.held = append(g.held, record...)
		return len(record), nil
	}
	if g.held == nil {
		return g.TCPConn.Write(record)
	}
	held := g.held
	both := net.Buffers{held, record}
	n, err := both.WriteTo(g.TCPConn)
	g.held = nil
	heldBuffers.Put((*[heldBytes]byte)(held[:heldBytes]))
	return max(0, int(n)-len(held)), err // count only the bytes of record
}
