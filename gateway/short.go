package gateway

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"net/http"
	"sync"

	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

// corkingListener lets sendWhole send a short response in one write.
type corkingListener struct{ net.Listener }

func (l corkingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if tcp, ok := conn.(*net.TCPConn); ok {
		return &edge.CorkedConn{TCPConn: tcp}, err
	}
	return conn, err
}

type connKey struct{}

// shortBodies are buffers for what is sent in one piece.
var shortBodies = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// putConnInContext lets sendWhole find the connection of a request.
func putConnInContext(server *http.Server) {
	earlier := server.ConnContext
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(earlier(ctx, conn), connKey{}, conn)
	}
}

// sendWhole responds with a short body, whose length the caller has put into the headers. On a connection without
// TLS, it holds the output back and sends headers and body in one write.
func (x *Exchange) sendWhole(status int, body []byte) error {
	conn, plainTCP := x.Context.Value(connKey{}).(*edge.CorkedConn)
	// While the request's body is unread, a goroutine that reads it may write "100 Continue" to the connection.
	corked := plainTCP && x.bodyDone.Load()
	if corked {
		const headerBytes = 1 << 10
		buffer := shortBodies.Get().(*bytes.Buffer)
		defer shortBodies.Put(buffer)
		buffer.Reset()
		buffer.Grow(len(body) + headerBytes)
		conn.Hold(buffer.AvailableBuffer())
	}
	x.WriteHeader(status)
	_, err := x.Write(body)
	if !corked {
		return err
	}
	flushErr := http.NewResponseController(x.w).Flush()
	releaseErr := conn.Release()
	return clientWriteError(cmp.Or(err, flushErr, releaseErr))
}
