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

// way is a pool of connections that share their security: plain, in-process, or TLS with one expected identity.
type way struct {
	carrier *transport.Transport // owns the connections
	single  http.RoundTripper    // sends one request over them, and follows no redirects
}

func (c *Client) newCarrier(handshake func(context.Context, net.Conn) (net.Conn, error)) *transport.Transport {
	return transport.New(c.carrierConfig(handshake))
}

func (c *Client) carrierConfig(handshake func(context.Context, net.Conn) (net.Conn, error)) transport.Config {
	config := transport.Config{
		DialTimeout: c.config.DialTimeout, IdleTimeout: idleTimeout, IdlePerHost: c.config.IdlePerHost, MaxHead: c.config.MaxHead,
		Handshake: handshake, Network: c.config.Network,
	}
	if c.config.RefuseLinkLocal {
		config.Control = RefuseLinkLocal
	}
	return config
}

func (c *Client) newWay(under *transport.Transport, single http.RoundTripper) *way {
	if c.config.Wrap != nil {
		single = c.config.Wrap(single)
	}
	return &way{carrier: under, single: single}
}

// wayTo returns the pool for a daemon. The scheme decides between plain HTTP and TLS, except that a caller with
// credentials always tries TLS with a NameNode: a cluster that was secured while it ran still knows its NameNodes by
// http://.
func (c *Client) wayTo(scheme string, want credential.Identity) *way {
	tlsIdentity := c.config.TLSIdentity()
	if scheme == "http" && (want.Role != dfs.RoleNameNode || tlsIdentity.Anonymous()) {
		return c.plain
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if tlsIdentity != c.tlsIdentity || len(c.secured) >= maxParsed { // new credentials, or too many pools: start again
		c.hangUpSecured()
		c.tlsIdentity, c.secured = tlsIdentity, make(map[credential.Identity]*way)
	}
	if c.secured[want] == nil {
		s := &secured{tlsIdentity: tlsIdentity, plain: c.plain.carrier}
		s.tls = c.newCarrier(func(ctx context.Context, conn net.Conn) (net.Conn, error) {
			return tlsIdentity.Connect(ctx, conn, want)
		})
		if want.Role == dfs.RoleNameNode && len(tlsIdentity.Bearer) > 0 {
			s.authorization = []string{"Bearer " + tlsIdentity.Bearer}
		}
		c.secured[want] = c.newWay(s.tls, s)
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

// Verifies tells whether a NameNode on another machine has to prove that it is one before
// it is sent anything.
func (c *Client) Verifies() bool {
	tlsIdentity := c.config.TLSIdentity()
	return !tlsIdentity.Anonymous() && tlsIdentity.Mode != dfs.ModeMixed
}

// hangUpSecured closes the idle TLS connections. The caller holds mu.
func (c *Client) hangUpSecured() {
	for _, w := range c.secured {
		w.carrier.CloseIdleConnections()
	}
}

// secured carries requests over TLS. It is the only place where the key of a user gets
// into a request, so the key goes to nobody who has not proved to be a NameNode.
type secured struct {
	tlsIdentity   *credential.TLSIdentity
	authorization []string // nil for none
	tls, plain    *transport.Transport
}

// RoundTrip implements http.RoundTripper.
func (s *secured) RoundTrip(request *http.Request) (*http.Response, error) {
	request.Header[protocol.HeaderAuthorization] = s.authorization
	response, err := s.tls.RoundTrip(request)
	delete(request.Header, protocol.HeaderAuthorization)
	if errors.Is(err, credential.ErrNoTLS) && s.mayGoPlain(request.URL) {
		return s.plain.RoundTrip(request) // bodies for NameNodes lie in memory, and this one was not read
	}
	return response, err
}

// mayGoPlain tells whether a NameNode without TLS is called all the same, without credentials: by a daemon while the
// cluster is being secured (ModeMixed), and by a user, whose Mode is "", on loopback.
func (s *secured) mayGoPlain(to *url.URL) bool {
	return to.Scheme == "http" && (s.tlsIdentity.Mode == dfs.ModeMixed || s.tlsIdentity.Mode == "" && dfs.IsLoopback(to.Host))
}

// RefuseLinkLocal is a Control of a net.Dialer. It checks an address after its name was resolved,
// so that no name can hide it.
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
