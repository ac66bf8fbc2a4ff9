package port

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// Addr returns host:port on the loopback interface. Connections to it are refused until
// the test listens there, which it may do again and again. On Linux nobody else is given
// the port before the test ends.
func Addr(t testing.TB) string {
	t.Helper()
	if virtual.Active(t) {
		return memnet.For(t).Addr()
	}
	addr, release, err := Reserve()
	if err != nil {
		t.Fatalf("reserve a port: %v", err)
	}
	t.Cleanup(func() {
		if err := release(); err != nil {
			t.Errorf("release %s: %v", addr, err)
		}
	})
	return addr
}

// Listen listens at a new Addr. The caller closes the listener.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	listener, err := network.Listen(t.Context(), Network(t), Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	return listener
}

// Network returns the test's own host of the network in memory, or nil for TCP in real time.
func Network(t testing.TB) network.Network {
	if !virtual.Active(t) {
		return nil
	}
	return memnet.For(t).Host("test")
}

// Context returns the test's context with Network, for a run of the command line or a client of S3.
func Context(t testing.TB) context.Context { return network.NewContext(t.Context(), Network(t)) }

// Conn is a connection that can be half closed.
type Conn interface {
	net.Conn
	CloseWrite() error
}

// Dial returns a connection that is closed when the test ends.
func Dial(t testing.TB, address string) Conn {
	t.Helper()
	conn, err := network.Dial(t.Context(), Network(t), new(net.Dialer), address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() }) // the test may have closed it
	return conn.(Conn)
}

// Transport returns one that adds nothing to requests. Its idle connections are closed when the test ends.
func Transport(t testing.TB) *http.Transport {
	transport := &http.Transport{DialContext: network.DialFunc(Network(t), new(net.Dialer)), MaxIdleConnsPerHost: 128, DisableCompression: true}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// Serve is httptest.NewServer, whose Client dials on the same network. The server is closed when the test ends.
func Serve(t testing.TB, handler http.Handler) *httptest.Server {
	t.Helper()
	server := &httptest.Server{Listener: Listen(t), Config: &http.Server{Handler: handler}}
	server.Start()
	server.Client().Transport.(*http.Transport).DialContext = network.DialFunc(Network(t), new(net.Dialer))
	t.Cleanup(server.Close)
	return server
}
