package impostor

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
)

// impostor speaks raft with raft's own transport, after whatever greeting it likes.
type impostor struct {
	network  network.Network // nil is TCP
	greeting wire.Hello
	closed   chan struct{} // closed by Close; Accept waits for it
	once     sync.Once
}

// ErrUnwelcome is wrapped in the error of a connection whose greeting the Raft port has refused.
var ErrUnwelcome = errors.New("not welcome")

// Dial is part of raft.StreamLayer.
func (i *impostor) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	conn, err := network.Dial(context.Background(), i.network, &net.Dialer{Timeout: timeout}, string(address))
	if err != nil {
		return nil, err
	}
	w, err := Greet(conn, i.greeting)
	if err == nil && w.Status != wire.StatusOK {
		err = dfs.Errorf(w.Status.Code(), "%w: %s", ErrUnwelcome, w.Reason)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// Greet sends a greeting, and returns the response to it.
func Greet(conn net.Conn, h wire.Hello) (wire.Welcome, error) {
	if _, err := conn.Write(h.Marshal()); err != nil {
		return wire.Welcome{}, err
	}
	if err := conn.SetReadDeadline(time.Now().Add(responseTimeout)); err != nil {
		return wire.Welcome{}, err
	}
	body, err := wire.ReadFrame(conn)
	if err != nil {
		return wire.Welcome{}, err
	}
	w, err := wire.ParseWelcome(body)
	return w, errors.Join(err, conn.SetReadDeadline(time.Time{}))
}

// Accept only waits for Close: nobody connects to an impostor, so the address that Addr returns is a dummy.
func (i *impostor) Accept() (net.Conn, error) { <-i.closed; return nil, net.ErrClosed }

func (i *impostor) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func (i *impostor) Close() error { i.once.Do(func() { close(i.closed) }); return nil }

// New returns a raft transport that opens each of its connections with greeting. It is closed when the test ends.
func New(t testing.TB, greeting wire.Hello) *raft.NetworkTransport {
	t.Helper()
	return NewOn(t, nil, greeting)
}

// NewOn is New on another network than TCP.
func NewOn(t testing.TB, over network.Network, greeting wire.Hello) *raft.NetworkTransport {
	t.Helper()
	tr := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: &impostor{network: over, greeting: greeting, closed: make(chan struct{})}, MaxPool: 1, Timeout: responseTimeout, Logger: hclog.NewNullLogger(),
	})
	t.Cleanup(func() {
		tr.CloseStreams()
		tr.Close()
	})
	return tr
}

// responseTimeout is the timeout for a response that must come. It is long because a test machine may be slow.
const responseTimeout = 60 * time.Second

// Greeting returns a Hello that claims to be the member id, with a term, log and start count far ahead of a
// test's.
func Greeting(id dfs.NodeID, cluster dfs.ClusterID, addr string) wire.Hello {
	return wire.Hello{
		Kind: wire.KindRaft, Cluster: cluster, ID: id, Instance: "impostor", Term: 1 << 30, LastIndex: 1 << 30, Address: addr,
		Incarnation: member.Incarnation{Count: 1 << 30, Nonce: member.NewNonce()}, Levels: member.Levels{Min: 1, Max: 2}, Level: 1, LastTerm: 1 << 30, Ready: true,
	}
}

// Recorded calls send with a raft transport that reaches nobody, and returns the bytes that the transport wrote.
func Recorded(t testing.TB, send func(*raft.NetworkTransport)) []byte {
	t.Helper()
	layer := &recorder{closed: make(chan struct{})}
	tr := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: layer, MaxPool: 1, Logger: hclog.NewNullLogger()})
	defer tr.Close()
	send(tr)
	return layer.sent
}

// recorder is a raft.StreamLayer whose connections collect what is written to them, and never respond.
type recorder struct {
	impostor // for Accept, Addr and Close
	sent     []byte
}

func (r *recorder) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	here, there := net.Pipe() // only supplies the methods of net.Conn other than Read and Write
	there.Close()
	return recordingConn{here, r}, nil
}

type recordingConn struct {
	net.Conn
	to *recorder
}

func (c recordingConn) Write(p []byte) (int, error) {
	c.to.sent = append(c.to.sent, p...)
	return len(p), nil
}

func (c recordingConn) Read([]byte) (int, error) { return 0, io.EOF }
