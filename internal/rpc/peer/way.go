package peer

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/transport"
)

// connPool is a pool of connections that share their security: plain, in-process, or TLS with one expected identity.
type connPool struct {
	transport *transport.Transport // owns the connections
	sender    http.RoundTripper    // sends requests: transport, perhaps inside a tlsSender and Config.Wrap
}

// transportConfig returns the configuration of a pool's transport. handshake begins TLS, and is nil for plain HTTP.
func (c *Client) transportConfig(handshake func(context.Context, net.Conn) (net.Conn, error)) transport.Config {
	config := transport.Config{
		DialTimeout: c.config.DialTimeout, IdleTimeout: idleTimeout, IdlePerHost: c.config.IdlePerHost,
		MaxHead: c.config.MaxHead, Handshake: handshake, Network: c.config.Network,
	}
	if c.config.RefuseLinkLocal {
		config.Control = RefuseLinkLocal
	}
	return config
}

func (c *Client) newPool(t *transport.Transport, sender http.RoundTripper) *connPool {
	if c.config.Wrap != nil {
		sender = c.config.Wrap(sender)
	}
	return &connPool{transport: t, sender: sender}
}

// alwaysTriesTLS tells whether a caller tries TLS even for an http:// URL. A caller with credentials does so with a
// NameNode, because a cluster that was secured while it ran still knows its NameNodes by http://.
func alwaysTriesTLS(caller *credential.TLSIdentity, server dfs.Role) bool {
	return server == dfs.RoleNameNode && !caller.Anonymous()
}

// poolFor returns the plain pool, or the TLS pool whose servers must prove the identity want.
func (c *Client) poolFor(scheme string, want credential.Identity) *connPool {
	tlsIdentity := c.config.TLSIdentity()
	if scheme == "http" && !alwaysTriesTLS(tlsIdentity, want.Role) {
		return c.plain
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if tlsIdentity != c.tlsIdentity || len(c.secured) >= maxCached { // new credentials, or too many pools: start again
		c.closeIdleTLS()
		c.tlsIdentity = tlsIdentity
		c.secured = make(map[credential.Identity]*connPool)
	}
	if c.secured[want] == nil {
		handshake := func(ctx context.Context, conn net.Conn) (net.Conn, error) {
			return tlsIdentity.Connect(ctx, conn, want)
		}
		s := &tlsSender{tlsIdentity: tlsIdentity, plain: c.plain.transport}
		s.tls = transport.New(c.transportConfig(handshake))
		if want.Role == dfs.RoleNameNode && len(tlsIdentity.Bearer) > 0 {
			s.authorization = []string{"Bearer " + tlsIdentity.Bearer}
		}
		c.secured[want] = c.newPool(s.tls, s)
	}
	return c.secured[want]
}

// inProcess is a network on which every address leads to the daemon in this process. Nobody listens on it.
type inProcess struct {
	network.Network
	connect func(context.Context) (net.Conn, error)
}

// Dial implements network.Network.
func (n inProcess) Dial(ctx context.Context, _ *net.Dialer, _ string) (net.Conn, error) {
	return n.connect(ctx)
}

// Verifies tells whether this client makes a NameNode on another machine prove its identity by TLS before it sends
// that NameNode anything.
func (c *Client) Verifies() bool {
	tlsIdentity := c.config.TLSIdentity()
	return !tlsIdentity.Anonymous() && tlsIdentity.Mode != dfs.ModeMixed
}

// closeIdleTLS closes the idle TLS connections. The caller holds mu.
func (c *Client) closeIdleTLS() {
	for _, pool := range c.secured {
		pool.transport.CloseIdleConnections()
	}
}

// tlsSender sends requests over TLS. It is the only place where a user's key is put into a request, so the key goes
// only to servers that have proved to be NameNodes.
type tlsSender struct {
	tlsIdentity   *credential.TLSIdentity
	authorization []string // the Authorization header; nil for none
	tls, plain    *transport.Transport
}

// RoundTrip implements http.RoundTripper. If the server has no TLS and mayGoPlain allows it, the request is sent in
// plain HTTP, without the key.
func (s *tlsSender) RoundTrip(request *http.Request) (*http.Response, error) {
	request.Header[protocol.HeaderAuthorization] = s.authorization
	response, err := s.tls.RoundTrip(request)
	delete(request.Header, protocol.HeaderAuthorization)
	if errors.Is(err, credential.ErrNoTLS) && s.mayGoPlain(request.URL) {
		// The body is still usable: the failed handshake did not read it, and bodies for NameNodes lie in memory.
		return s.plain.RoundTrip(request)
	}
	return response, err
}

// mayGoPlain tells whether a NameNode without TLS may be called in plain HTTP. A daemon may do so while the cluster
// is being secured (ModeMixed), and a user may do so on loopback.
func (s *tlsSender) mayGoPlain(to *url.URL) bool {
	if to.Scheme != "http" {
		return false
	}
	if isUser := s.tlsIdentity.Mode == ""; isUser {
		return dfs.IsLoopback(to.Host)
	}
	return s.tlsIdentity.Mode == dfs.ModeMixed
}

// RefuseLinkLocal is a net.Dialer.Control that refuses link-local addresses and those of cloud metadata services. It
// sees an address after name resolution, so a host name cannot hide one.
func RefuseLinkLocal(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	// The metadata services of AWS over IPv6 and of Alibaba Cloud are not link-local.
	ip := to.Addr().Unmap()
	if ip.IsLinkLocalUnicast() || ip.String() == "fd00:ec2::254" || ip.String() == "100.100.100.200" {
		return dfs.Errorf(dfs.Forbidden, "%s is a link-local or metadata address, which is allowed only with -allow-link-local", ip)
	}
	return nil
}
