package raftport

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cluster/internal/seat"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
)

const (
	handshakeTimeout = 5 * time.Second
	ProbeTimeout     = 2 * time.Second // to ask which node is at an address
	greetingTimeout  = 2 * time.Second // for the dialler's greeting, which comes in one packet
)

// Port is the raft.StreamLayer: TCP with a handshake, so that a node never
// talks raft with a stranger, with a member of another cluster or with whoever
// took over the address of a member.
type Port struct {
	network     network.Network
	listener    net.Listener
	tlsIdentity func() *credential.TLSIdentity
	address     advertisedAddr // Config.Address
	view        *View
	contact     func(dfs.ClusterID)            // Config.Contact
	outcast     func(error)                    // Config.Outcast
	learn       func(dfs.ClusterID)            // Config.Learn
	handOff     func(*trackedConn, wire.Hello) // takes over a connection that was welcomed for raft
	Seats       *seat.Table                    // which process may act as each member
	vouching    vouching                       // asks others about a dialler that is no known member
	logger      hclog.Logger

	accepted chan net.Conn   // welcomed, for Accept
	ctx      context.Context // ends with Close
	cancel   context.CancelFunc
	tasks    sync.WaitGroup // all goroutines; see Wait

	connections *connections
	addresses   *addresses // keeps RecordRejection from repeating itself
	moved       moved      // members that were found at other addresses
}

type advertisedAddr string

func (a advertisedAddr) Network() string { return "tcp" }

func (a advertisedAddr) String() string { return string(a) }

// Config is what a port needs. Listener, Address, View and Logger are required.
type Config struct {
	Network  network.Network // for dialling; nil is TCP
	Listener net.Listener
	Address  string // that peers dial
	View     *View
	Logger   hclog.Logger

	Contact func(dfs.ClusterID) // called when a cluster wants to talk raft to this node before it is ready
	Outcast func(error)         // called when this process turns out to have no right to act as its member
	Learn   func(dfs.ClusterID) // called with the cluster's ID, if this node has none and a dialled member names it

	// TLSIdentity returns this node's certificate and whom it trusts. Without it the port talks
	// to everybody, without TLS.
	TLSIdentity func() *credential.TLSIdentity
}

// New returns a Port. It can dial at once, and accepts connections after Serve.
func New(c Config) *Port {
	p := &Port{
		network:     c.Network,
		listener:    c.Listener,
		tlsIdentity: c.TLSIdentity,
		address:     advertisedAddr(c.Address),
		view:        c.View,
		contact:     c.Contact,
		outcast:     c.Outcast,
		learn:       c.Learn,
		logger:      c.Logger,
		accepted:    make(chan net.Conn),

		connections: newConnections(),
		addresses:   newAddresses(),
	}
	if p.tlsIdentity == nil {
		p.tlsIdentity = func() *credential.TLSIdentity { return &credential.TLSIdentity{Mode: dfs.ModeOpen} }
	}
	if p.contact == nil {
		p.contact = func(dfs.ClusterID) {}
	}
	if p.outcast == nil {
		p.outcast = func(error) {}
	}
	if p.learn == nil {
		p.learn = func(dfs.ClusterID) {}
	}
	p.handOff = p.offer // until NewTransport replaces it
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.Seats = seat.New(seat.Config{
		Address: c.View.AddressOf, Known: c.View.Known, TermLed: c.View.TermLed,
		Ask: p.whoIsAt, HangUp: p.connections.hangUp, Spawn: p.spawn,
		Ahead: func(other member.Info) bool { return c.View.Leader() == "" && isAhead(other, c.View.Self()) },
	})
	return p
}

// Serve begins to welcome connections. Until then they wait in the kernel.
func (p *Port) Serve() {
	p.tasks.Go(func() {
		delay := time.Duration(0)
		for {
			conn, err := p.listener.Accept()
			if p.ctx.Err() != nil {
				if conn != nil {
					conn.Close()
				}
				return
			}
			if err != nil { // out of file descriptors, most likely
				delay = min(max(2*delay, 5*time.Millisecond), time.Second)
				p.logger.Error("cannot accept a Raft connection", "error", err, "retry_in", delay)
				select {
				case <-time.After(delay):
				case <-p.ctx.Done():
				}
				continue
			}
			delay = 0
			p.admitConnection(conn)
		}
	})
}

// RecordRejection logs why the node at addr has refused a connection. Raft retries often, so the same rejection
// is logged only once in rejectionLogEvery.
func (p *Port) RecordRejection(addr string, err error) {
	if dfs.CodeOf(err) == dfs.Unavailable {
		return // the node is down, which raft logs itself
	}
	if p.addresses.isNews(addr, err.Error()) {
		p.logger.Warn("a member refuses the Raft connection", "error", err)
	}
}

// offer hands a welcomed connection to Accept.
func (p *Port) offer(conn *trackedConn, _ wire.Hello) {
	select {
	case p.accepted <- conn:
	case <-p.ctx.Done():
		conn.Close()
	}
}

// Accept returns the next connection that has passed the handshake. Once NewTransport was called, its receiver
// takes all those connections, and Accept only blocks until the port is closed.
func (p *Port) Accept() (net.Conn, error) {
	select {
	case conn := <-p.accepted:
		return conn, nil
	case <-p.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Addr returns the address that peers dial.
func (p *Port) Addr() net.Addr { return p.address }

// Close closes the listener and all connections, so that raft need not wait
// for a peer that hangs.
func (p *Port) Close() error {
	p.cancel()
	err := p.listener.Close()
	p.connections.close()
	return err
}

// spawn runs f in the background and returns true. If the port is closed, it only returns false.
func (p *Port) spawn(f func()) bool {
	return p.connections.unlessClosed(func() { p.tasks.Go(f) })
}

// Wait returns after Close when nothing runs in the background any more.
func (p *Port) Wait() { p.tasks.Wait() }
