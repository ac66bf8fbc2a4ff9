package network

import (
	"context"
	"net"
)

// Network is a replacement for TCP, as one node sees it. Its connections implement Conn.
type Network interface {
	// Dial connects to host:port. It honours the Timeout and the Control of the dialer.
	Dial(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error)
	// Listen opens host:port. Port 0 takes any free port.
	Listen(ctx context.Context, address string) (net.Listener, error)
}

// Conn is a connection that is not a socket. Its methods stand in for MSG_PEEK.
type Conn interface {
	net.Conn
	// PeekByte waits for the next byte, within the read deadline, and leaves it unread.
	PeekByte() (byte, error)
	// Quiet reports, without waiting, whether the connection is open and has nothing to read.
	Quiet() bool
}

// Dial connects to host:port over n, or over TCP if n is nil.
func Dial(ctx context.Context, n Network, dialer *net.Dialer, address string) (net.Conn, error) {
	if n == nil {
		return ServerNames.dial(ctx, dialer, address)
	}
	return n.Dial(ctx, dialer, address)
}

// Listen opens host:port on n, or on TCP if n is nil.
func Listen(ctx context.Context, n Network, address string) (net.Listener, error) {
	if n == nil {
		return new(net.ListenConfig).Listen(ctx, "tcp", address)
	}
	return n.Listen(ctx, address)
}

// DialFunc returns the DialContext of an http.Transport that dials over n.
func DialFunc(n Network, dialer *net.Dialer) func(ctx context.Context, _, address string) (net.Conn, error) {
	return func(ctx context.Context, _, address string) (net.Conn, error) {
		return Dial(ctx, n, dialer, address)
	}
}

type contextKey struct{}

// NewContext hands a Network to code that has no node's configuration: a run of the command line,
// a restore, a client of S3, the dashboard.
func NewContext(ctx context.Context, n Network) context.Context {
	return context.WithValue(ctx, contextKey{}, n)
}

// FromContext returns the Network of NewContext, or nil for TCP.
func FromContext(ctx context.Context) Network {
	n, _ := ctx.Value(contextKey{}).(Network)
	return n
}
