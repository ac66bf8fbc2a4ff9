package memnet

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"
)

var loopback = netip.MustParseAddr("127.0.0.1")

// Host is the network as one node sees it. It implements network.Network.
type Host struct {
	net  *Net
	name string
}

// Host returns the view of the node with this name.
func (n *Net) Host(name string) *Host { return &Host{net: n, name: name} }

// resolve parses host:port. The only name that it knows is localhost.
func resolve(address string) (netip.AddrPort, error) {
	host, digits, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	port, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		return netip.AddrPort{}, &net.AddrError{Err: "invalid port", Addr: digits}
	}
	switch host {
	case "":
		host = "::"
	case "localhost":
		host = loopback.String()
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return netip.AddrPort{}, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return netip.AddrPortFrom(ip, uint16(port)), nil
}

// freePort returns a port that was never handed out, unless the numbers have wrapped around.
func (n *Net) freePort() uint16 {
	for {
		n.lastPort++
		if n.lastPort > 65535 {
			n.lastPort = firstPort
		}
		if n.listeners[n.lastPort] == nil {
			return uint16(n.lastPort)
		}
	}
}

// Addr returns an address at which nobody listens yet.
func (n *Net) Addr() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return netip.AddrPortFrom(loopback, n.freePort()).String()
}

// Listen implements network.Network.
func (h *Host) Listen(_ context.Context, address string) (net.Listener, error) {
	at, err := resolve(address)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if at.Port() == 0 {
		at = netip.AddrPortFrom(at.Addr(), n.freePort())
	}
	if n.listeners[int(at.Port())] != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: net.TCPAddrFromAddrPort(at), Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	}
	l := &listener{host: h, at: at, wake: sync.NewCond(&n.mu)}
	n.listeners[int(at.Port())] = l
	n.owners[int(at.Port())] = h.name
	return l, nil
}

// Dial implements network.Network.
func (h *Host) Dial(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error) {
	to, err := resolve(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	if to.Addr().IsUnspecified() {
		to = netip.AddrPortFrom(loopback, to.Port())
	}
	c, err := h.dial(ctx, dialer, to)
	if errors.Is(err, context.DeadlineExceeded) {
		err = dialTimeout{}
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err}
	}
	return c, nil
}

// dialTimeout is the error that package net gives.
type dialTimeout struct{}

func (dialTimeout) Error() string        { return "i/o timeout" }
func (dialTimeout) Timeout() bool        { return true }
func (dialTimeout) Is(target error) bool { return target == context.DeadlineExceeded }

func (h *Host) dial(ctx context.Context, dialer *net.Dialer, to netip.AddrPort) (*conn, error) {
	if dialer.Control != nil {
		if err := dialer.Control("tcp", to.String(), nil); err != nil {
			return nil, err
		}
	}
	if dialer.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, dialer.Timeout)
		defer cancel()
	}
	if err := h.roundTrip(ctx, int(to.Port())); err != nil {
		return nil, err
	}
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[int(to.Port())]
	if l == nil || !l.serves(to.Addr()) {
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	from := netip.AddrPortFrom(loopback, n.freePort())
	if local, ok := dialer.LocalAddr.(*net.TCPAddr); ok {
		from = netip.AddrPortFrom(local.AddrPort().Addr().Unmap(), from.Port())
	}
	out, in := n.newPipe(link{h.name, l.host.name}), n.newPipe(link{l.host.name, h.name})
	l.queue = append(l.queue, &conn{in: out, out: in, local: to, remote: from})
	l.wake.Signal()
	return &conn{in: in, out: out, local: from, remote: to}, nil
}

// roundTrip waits as long as the handshake with the host of a port takes. A host that is cut off
// does not refuse a connection either.
func (h *Host) roundTrip(ctx context.Context, port int) error {
	n := h.net
	for {
		n.mu.Lock()
		way := link{h.name, n.owners[port]}
		connects := n.connects(way)
		took := time.Until(n.arrival(way)) + time.Until(n.arrival(way.reverse()))
		changed := n.changed
		n.mu.Unlock()
		var responded <-chan time.Time
		if connects {
			responded = time.After(took)
		}
		select {
		case <-responded:
			return nil
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// DialContext is for an http.Transport.
func (h *Host) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	return h.Dial(ctx, new(net.Dialer), address)
}

// Client returns an HTTP client on this host, whose idle connections are closed when the test ends.
func (h *Host) Client(t testing.TB) *http.Client {
	transport := &http.Transport{DialContext: h.DialContext}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// Serve is httptest.NewServer on this host. The server is closed when the test ends.
func (h *Host) Serve(t testing.TB, handler http.Handler) *httptest.Server {
	t.Helper()
	listener, err := h.Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	server.Client().Transport.(*http.Transport).DialContext = h.DialContext
	t.Cleanup(server.Close)
	return server
}

type listener struct {
	host   *Host
	at     netip.AddrPort
	wake   *sync.Cond
	queue  []*conn // not accepted yet
	closed bool
}

func (l *listener) serves(ip netip.Addr) bool {
	return l.at.Addr() == ip || l.at.Addr().IsUnspecified() && ip.IsLoopback()
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	l.host.net.mu.Lock()
	defer l.host.net.mu.Unlock()
	for len(l.queue) == 0 {
		if l.closed {
			return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
		}
		l.wake.Wait()
	}
	c := l.queue[0]
	l.queue = l.queue[1:]
	return c, nil
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.host.net.mu.Lock()
	defer l.host.net.mu.Unlock()
	if l.closed {
		return &net.OpError{Op: "close", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
	l.closed = true
	delete(l.host.net.listeners, int(l.at.Port()))
	for _, c := range l.queue {
		c.out.reset = true
		c.close()
	}
	l.queue = nil
	l.wake.Broadcast()
	return nil
}
