package raftport

import (
	"errors"
	"io"
	"net"
	"time"
)

// pacedReader reads from a connection. For a message to begin it waits as long as
// the connection lives; one that has begun has to go on, and to come to its end.
type pacedReader struct {
	conn  net.Conn
	begun bool
	since time.Time // of the first read within the message; zero when all of it has come at once
	moved int64     // bytes since
	armed bool
}

// pause waits for the next message from now on.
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
		err = io.EOF // by this node: the end of the connection, and no error
	}
	return n, err
}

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
	if last := p.since.Add(messageGrace + time.Duration(float64(p.moved)/slowestPace*float64(time.Second))); last.Before(deadline) {
		deadline = last
	}
	p.armed = true
	return p.conn.SetReadDeadline(deadline)
}
