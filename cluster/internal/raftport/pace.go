package raftport

import (
	"errors"
	"io"
	"net"
	"time"
)

// pacedReader reads from a connection, and times out a sender that is too slow. It waits without limit for a
// message to begin. Within a message, no pause may exceed messageIdle, and the whole must arrive within
// messageGrace plus the time that its bytes take at slowestPace.
type pacedReader struct {
	conn  net.Conn
	begun bool      // a message is being read
	since time.Time // of the first Read after begin; zero until then
	moved int64     // bytes read of this message
	armed bool      // conn has a read deadline
}

// pause is called between messages. Reads then have no deadline until begin is called.
func (p *pacedReader) pause() { p.begun, p.since, p.moved = false, time.Time{}, 0 }

// begin is called when the next message has begun.
func (p *pacedReader) begin() { p.begun = true }

// Read is part of io.Reader.
func (p *pacedReader) Read(b []byte) (int, error) {
	if err := p.arm(); err != nil {
		return 0, err
	}
	n, err := p.conn.Read(b)
	p.moved += int64(n)
	if errors.Is(err, net.ErrClosed) {
		err = io.EOF // this node has closed the connection, which is an ordinary end
	}
	return n, err
}

// arm sets the deadline for the next read, or clears it between messages.
func (p *pacedReader) arm() error {
	if !p.begun {
		if !p.armed {
			return nil
		}
		p.armed = false
		return p.conn.SetReadDeadline(time.Time{})
	}
	now := time.Now()
	if p.since.IsZero() {
		p.since = now
	}
	deadline := now.Add(messageIdle)
	transferTime := time.Duration(float64(p.moved) / slowestPace * float64(time.Second))
	last := p.since.Add(messageGrace + transferTime) // when the message as a whole becomes too slow
	if last.Before(deadline) {
		deadline = last
	}
	p.armed = true
	return p.conn.SetReadDeadline(deadline)
}
