package datanode

import (
	"context"
	"net"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/serve/edge"
	"github.com/dfs-go/dfs-go/internal/serve/malformed"
)

// heldBytes is how much of a response a connection keeps back at most.
const heldBytes = 8 << 10

// corked is a server connection that can buffer its output, like TCP_CORK, so that a chunk of 4 KiB and its
// header go out in one write. It also replaces net/http's responses to malformed requests with JSON (package
// malformed).
type corked struct {
	edge.CorkedConn
	watch  malformed.Watch
	buffer []byte
}

// corkedListener makes every connection a corked one.
type corkedListener struct{ net.Listener }

// Accept implements net.Listener.
func (l corkedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if tcp, ok := conn.(*net.TCPConn); ok && err == nil {
		return &corked{TCPConn: tcp}, nil
	}
	return conn, err
}

// corkKey is the key of a connection in the context of its requests.
type corkKey struct{}

// withCork is for http.Server.ConnContext.
func withCork(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(malformed.Context(ctx, conn), corkKey{}, conn)
}

// connOf returns the connection that withCork has put into the context of a request, or nil.
func connOf(r *http.Request) net.Conn {
	c, _ := r.Context().Value(corkKey{}).(net.Conn)
	return c
}

// corkOf returns the connection of a request, nil when it cannot be corked.
func corkOf(r *http.Request) *corked {
	c, _ := connOf(r).(*corked)
	return c
}

// Watch implements malformed.Watched.
func (c *corked) Watch() *malformed.Watch { return &c.watch }

// hold begins to buffer the output. The caller must call release. Both do nothing on a nil connection.
func (c *corked) hold() {
	if c == nil || c.Holding() {
		return
	}
	if c.buffer == nil {
		c.buffer = make([]byte, 0, heldBytes)
	}
	c.Hold(c.buffer)
}

// release sends what is kept back.
func (c *corked) release() error {
	if c == nil {
		return nil
	}
	return c.Release()
}

// Write implements net.Conn. Only a handler's response is ever held. Any other output may be an error response of
// net/http itself, which watch replaces with JSON.
func (c *corked) Write(p []byte) (int, error) {
	if c.Holding() {
		return c.CorkedConn.Write(p)
	}
	n, err := c.CorkedConn.Write(c.watch.Instead(p))
	// The count that is returned must refer to p, and a replacement may have another length.
	if err != nil {
		return min(n, len(p)), err
	}
	return len(p), nil
}
