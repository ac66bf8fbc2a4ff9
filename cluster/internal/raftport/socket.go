package raftport

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

// All connections between Raft ports begin here, whichever side opens them. If the cluster has a secret
// (-secret-file), they use TLS with the certificates of NameNodes, and the greeting follows inside TLS.

// Listen opens a Raft port at addr.
func Listen(ctx context.Context, addr string) (net.Listener, error) {
	return ListenOn(ctx, nil, addr)
}

// ListenOn is Listen on another network than TCP.
func ListenOn(ctx context.Context, over network.Network, addr string) (net.Listener, error) {
	listener, err := network.Listen(ctx, over, addr)
	if err != nil {
		return nil, dfs.Errorf(dfs.Unavailable, "cannot listen for other NameNodes on %q: %w", addr, err)
	}
	return listener, nil
}

// dialSocket opens a connection to the Raft port at addr.
func (p *Port) dialSocket(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := network.Dial(ctx, p.network, new(net.Dialer), addr)
	if err != nil {
		return nil, dfs.Errorf(dfs.Unavailable, "cannot reach the Raft port of a NameNode at %s: %w", addr, err)
	}
	return conn, nil
}

// connect opens a connection, with TLS when this node has a secret. While the cluster is
// being secured (dfs.ModeMixed), a node that speaks no TLS is dialled again without TLS.
func (p *Port) connect(ctx context.Context, addr string) (*trackedConn, error) {
	tlsIdentity := p.tlsIdentity()
	conn, err := p.connectPlain(ctx, addr)
	if err != nil || !tlsIdentity.Mode.HasSecret() {
		return conn, err
	}
	secured, err := tlsIdentity.Connect(ctx, conn.socket, credential.Identity{Role: dfs.RoleNameNode})
	if err == nil {
		conn.useTLS(secured)
		return conn, nil
	}
	conn.Close()
	hungUp := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) // as a node without TLS does
	switch {
	case hungUp && tlsIdentity.Mode == dfs.ModeMixed:
		return p.connectPlain(ctx, addr)
	case hungUp:
		return nil, dfs.Errorf(dfs.Unavailable, "%s closes the connection during the TLS handshake: it is shutting down, or it runs without -secret-file", addr)
	case dfs.CodeOf(err) == dfs.Unauthenticated:
		return nil, dfs.Errorf(dfs.Unauthenticated, "%s is not trusted: %w", addr, err)
	}
	return nil, dfs.Errorf(dfs.Unavailable, "the NameNode at %s does not respond: %w", addr, err)
}

func (p *Port) connectPlain(ctx context.Context, addr string) (*trackedConn, error) {
	socket, err := p.dialSocket(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn := p.connections.track(socket)
	if conn == nil {
		return nil, dfs.Errorf(dfs.Unavailable, "this NameNode is shutting down")
	}
	return conn, nil
}

// respondTLS performs the server's side of a TLS handshake, within the deadline of conn, if this node has a secret
// and the dialler begins one. Otherwise conn stays plain, and checkPeer decides later whether that is allowed.
func (p *Port) respondTLS(conn *trackedConn) error {
	if !p.tlsIdentity().Mode.HasSecret() {
		return nil
	}
	beginsTLS, err := edge.BeginsTLS(conn.socket)
	if err != nil {
		return err
	}
	if !beginsTLS {
		return nil
	}
	secured := tls.Server(conn.socket, credential.ServerConfig(p.tlsIdentity))
	if err := secured.Handshake(); err != nil {
		return err
	}
	conn.useTLS(secured)
	return nil
}

// checkPeer refuses the other side of a connection unless it may talk to this node as the
// NameNode id; "" is any NameNode.
func (p *Port) checkPeer(conn *trackedConn, id dfs.NodeID) error {
	tlsIdentity := p.tlsIdentity()
	switch {
	// In local mode, only processes of this machine may connect.
	case tlsIdentity.Mode == dfs.ModeLocal && !edge.SameMachine(conn.RemoteAddr().String(), conn.LocalAddr()):
		return edge.ErrNotLocal
	case conn.tls != nil: // the certificate must be that of the NameNode id
		_, err := tlsIdentity.Verify(conn.tls.PeerCertificates, credential.Identity{Role: dfs.RoleNameNode, ID: id})
		return err
	case tlsIdentity.Mode == dfs.ModeSecured: // the only mode that requires TLS
		return dfs.Errorf(dfs.Unauthenticated, "this Raft port takes only TLS: start every NameNode with the same -secret-file")
	}
	return nil
}

// CheckPeers closes the connections whose peers this node no longer trusts. It is called when the result of
// Config.TLSIdentity has changed.
func (p *Port) CheckPeers() {
	for _, conn := range p.connections.ofMembers() {
		if p.checkPeer(conn, "") != nil {
			conn.Close()
		}
	}
}
