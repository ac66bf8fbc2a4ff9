package network

import (
	"net"
	"sync"
	"sync/atomic"
)

// heldBytes is room for seven TLS records. An eighth goes out with them, without a copy.
const heldBytes = 7 * (16<<10 + 64)

var heldBuffers = sync.Pool{New: func() any { return new([heldBytes]byte) }}

// Gatherer is a connection beneath TLS that sends the records of a long message several at a
// time. crypto/tls makes a system call and a packet for each 16 KiB, which costs twice as much
// as to encrypt them.
//
// It writes only when TLS does, so the locks and deadlines of TLS cover it.
type Gatherer struct {
	*net.TCPConn
	// Due is set to the bytes that are about to be written to TLS, without a pause. Whoever gives up
	// early sets it to 0: the next write then sends what was kept back.
	Due  atomic.Int64
	held []byte // of heldBuffers; nil while nothing is kept back
}

// Write implements net.Conn. Records are longer than what is in them, so the last one that
// is due is never kept back.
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
	return max(0, int(n)-len(held)), err
}
