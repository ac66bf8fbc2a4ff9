package malformed

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Watch records whether a handler has been given the current request of a connection. The zero value says no.
type Watch struct{ inside atomic.Bool }

// Watched is a connection that has a Watch, and passes everything that it writes through Watch.Instead.
type Watched interface{ Watch() *Watch }

// Instead returns the bytes to write in place of p. That is p itself, unless p is net/http's own error response.
func (w *Watch) Instead(p []byte) []byte {
	if w.inside.Load() {
		return p
	}
	return responseFor(p)
}

// Listener wraps each TCP connection that it accepts in a Watched connection.
type Listener struct{ net.Listener }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if tcp, ok := accepted.(*net.TCPConn); ok && err == nil {
		return &conn{TCPConn: tcp}, nil
	}
	return accepted, err
}

type conn struct {
	*net.TCPConn
	watch Watch
}

// Watch implements Watched.
func (c *conn) Watch() *Watch { return &c.watch }

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	n, err := c.TCPConn.Write(c.watch.Instead(p))
	// The count must refer to p, although a replacement may have another length.
	if err != nil {
		return min(n, len(p)), err
	}
	return len(p), nil
}

// watchKey is the context key for the Watch of a request's connection.
type watchKey struct{}

// Context is for http.Server.ConnContext. It stores the connection's Watch in the context, where Handler finds it.
func Context(ctx context.Context, c net.Conn) context.Context {
	if watched, ok := c.(Watched); ok {
		return context.WithValue(ctx, watchKey{}, watched.Watch())
	}
	return ctx
}

// State is for http.Server.ConnState. It resets the Watch when a connection becomes idle. By then the handler's
// response has been written to its last byte.
func State(c net.Conn, state http.ConnState) {
	if watched, ok := c.(Watched); ok && state == http.StateIdle {
		watched.Watch().inside.Store(false)
	}
}

// Handler wraps next, and tells the connection's Watch when a request has reached a handler.
func Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if watch, ok := r.Context().Value(watchKey{}).(*Watch); ok {
			watch.inside.Store(true)
		}
		next.ServeHTTP(w, r)
	})
}

// Paths passes requests with a clean absolute path to next, and all others to reject: "*", the address of a
// CONNECT, and paths such as /a/../b. An http.ServeMux would redirect those, or respond in plain text.
func Paths(next http.Handler, reject http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p := r.URL.EscapedPath()
		if r.Method == http.MethodConnect || !strings.HasPrefix(p, "/") || path.Clean(p) != p {
			reject(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// responseFor turns a plain-text error response of net/http into a JSON one. It returns other text unchanged.
func responseFor(text []byte) []byte {
	line, _, _ := bytes.Cut(text, []byte("\r\n"))
	version, statusText, _ := strings.Cut(string(line), " ")
	number, phrase, _ := strings.Cut(statusText, " ")
	status, err := strconv.Atoi(number)
	isErrorStatus := err == nil && status >= 400 && status <= 599
	if !isErrorStatus || !strings.HasPrefix(version, "HTTP/") {
		return text
	}
	_, reason, _ := strings.Cut(phrase, ": ") // net/http appends a reason to some statuses
	reply := protocol.ErrorReply{Error: protocol.BodyOf(rejection(status, reason))}
	body, err := json.Marshal(reply)
	if err != nil {
		return text
	}
	return fmt.Appendf(nil, "HTTP/1.1 %d %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s\n",
		status, http.StatusText(status), len(body)+1, body) // +1 for the final newline
}

func rejection(status int, reason string) error {
	switch status {
	case http.StatusRequestHeaderFieldsTooLarge:
		return dfs.Errorf(dfs.TooLarge, "the header of the request is too long")
	case http.StatusNotImplemented:
		return dfs.Errorf(dfs.Invalid, "this Transfer-Encoding is not known; send a Content-Length, or chunked")
	case http.StatusHTTPVersionNotSupported:
		return dfs.Errorf(dfs.Invalid, "this version of HTTP is not supported; use HTTP/1.1")
	case http.StatusExpectationFailed:
		return dfs.Errorf(dfs.Invalid, "this expectation is not known; 100-continue is")
	case http.StatusRequestTimeout:
		return dfs.Errorf(dfs.Timeout, "the request did not come in time")
	}
	if reason == "" {
		return dfs.Errorf(dfs.Invalid, "this is not a valid HTTP request")
	}
	return dfs.Errorf(dfs.Invalid, "this is not a valid HTTP request: %.100s", reason)
}
