package datanode

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/datanode/enrolment"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

var pipeAddress = &net.UnixAddr{Net: "pipe", Name: enrolment.InProcess}

// Connect returns a connection to this DataNode for a gateway in its process, which needs neither a socket
// nor TLS. It may be called after Open. Requests on it are authorized, verified and timed like any other.
// It has no buffer, so whoever sends a body must read the response meanwhile.
func (d *DataNode) Connect(ctx context.Context) (net.Conn, error) {
	clientEnd, serverEnd := net.Pipe()
	select {
	case d.pipes.offered <- servedPipe{serverEnd}:
		return clientEnd, nil
	case <-d.pipes.closed:
		return nil, dfs.Errorf(dfs.Unavailable, "DataNode %s is shutting down", d.config.ID)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// pipeListener accepts the connections of Connect.
type pipeListener struct {
	offered chan net.Conn
	closed  chan struct{}
	closing sync.Once
}

func newPipeListener() *pipeListener {
	return &pipeListener{offered: make(chan net.Conn), closed: make(chan struct{})}
}

// Accept implements net.Listener.
func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.offered:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *pipeListener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (*pipeListener) Addr() net.Addr { return pipeAddress }

// servedPipe is the DataNode's end of a connection of Connect.
type servedPipe struct{ net.Conn }

// RemoteAddr implements net.Conn.
func (servedPipe) RemoteAddr() net.Addr { return pipeAddress }

// SetReadDeadline implements net.Conn. A net.Pipe fails here once the other end is closed, but a socket does not.
// The error is dropped so that, as on a socket, the next read reports that the client is gone.
func (p servedPipe) SetReadDeadline(deadline time.Time) error {
	_ = p.Conn.SetReadDeadline(deadline) // fails only when either end is closed
	return nil
}
