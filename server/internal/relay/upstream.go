package relay

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

const (
	dialTimeout = 2 * time.Second // for each NameNode, with the handshake
	// responseTimeout is how long a NameNode may take to begin the response to a query.
	responseTimeout = 20 * time.Second
	idleTimeout     = 30 * time.Second // of a kept connection
)

// noLeader is the URL of the leader while none is known.
const noLeader = ""

// proxyMode selects how a reverse proxy forwards requests.
type proxyMode struct {
	dashboard  bool // requests stay with one NameNode; otherwise they are queries, which prefer the leader
	asOperator bool // the relay presents a client certificate with the role operator; otherwise it presents none
}

// newUpstream returns a reverse proxy to the NameNodes.
func (r *Relay) newUpstream(mode proxyMode) *httputil.ReverseProxy {
	// Each request gets a new connection, so that a NameNode that hangs fails the handshake and is skipped.
	anyMember := &http.Transport{DisableKeepAlives: true, DisableCompression: true}
	anyMember.DialTLSContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return r.dial(ctx, mode) }
	var transport http.RoundTripper = anyMember
	if !mode.dashboard {
		anyMember.ResponseHeaderTimeout = responseTimeout
		pool := &leaderPool{relay: r, mode: mode, fallback: anyMember}
		r.leaderPools = append(r.leaderPools, pool)
		transport = pool
	}
	return &httputil.ReverseProxy{
		Rewrite: func(request *httputil.ProxyRequest) {
			request.Out.URL.Scheme = "https"
			request.Out.URL.Host = "namenode" // dial chooses one
			// Name the true caller, or a NameNode on this machine would take the request for a local one. Only an
			// operator's query goes without these headers, since its certificate already gives it all rights.
			operatorQuery := mode.asOperator && !mode.dashboard
			if !operatorQuery {
				edge.DescribeForwarding(request.Out.Header, request.In)
			}
			if request.In.URL.Path == protocol.Metrics.Pattern {
				askForText(request.Out.Header)
			}
		},
		Transport: transport, ModifyResponse: r.modifyResponse, ErrorHandler: r.fail, ErrorLog: r.server.ErrorLog,
	}
}

// modifyResponse sees each response of a NameNode before the caller does. It filters the metrics, and steers later
// requests away from a NameNode that is unavailable.
func (r *Relay) modifyResponse(response *http.Response) error {
	if leader := r.config.Leader(); leader != noLeader && response.StatusCode == http.StatusServiceUnavailable {
		r.preferred.Store(&leader) // try the leader next: this NameNode may be loading, which takes minutes
	}
	if response.StatusCode != http.StatusOK {
		return nil
	}
	// The NameNode has accepted the request, so protect the caller's connection from eviction at maxConnections.
	admission.ConnectionOf(response.Request.Context()).Busy()
	if response.Request.URL.Path == protocol.Metrics.Pattern {
		return keepClusterGauges(response)
	}
	return nil
}

func (r *Relay) fail(w http.ResponseWriter, request *http.Request, err error) {
	r.config.Logger.Debug("a request was not passed on", "path", dfs.Printable(request.URL.Path), "error", err)
	unavailable(w)
}

// leaderPool keeps connections to the leader open, so that a client that polls costs the leader no handshakes.
// A request that fails on them is sent again through fallback, so the pool must carry only repeatable requests.
type leaderPool struct {
	relay    *Relay
	mode     proxyMode
	fallback http.RoundTripper // to any NameNode

	mu          sync.Mutex // guards what follows
	leader      string
	tlsIdentity *credential.TLSIdentity
	transport   *http.Transport // to that leader, as that TLS identity; may be nil
}

// RoundTrip implements http.RoundTripper.
func (p *leaderPool) RoundTrip(request *http.Request) (*http.Response, error) {
	if transport := p.switchTo(p.relay.config.Leader()); transport != nil {
		response, err := transport.RoundTrip(request)
		if err == nil || request.Context().Err() != nil {
			return response, err
		}
	}
	return p.fallback.RoundTrip(request)
}

// switchTo returns the transport to leader, or nil for noLeader. If the leader or the relay's TLS identity has
// changed since the last call, it closes the idle connections of the old transport and makes a new transport.
func (p *leaderPool) switchTo(leader string) *http.Transport {
	tlsIdentity := p.relay.config.TLSIdentity()
	p.mu.Lock()
	defer p.mu.Unlock()
	if leader == p.leader && tlsIdentity == p.tlsIdentity {
		return p.transport
	}
	if p.transport != nil {
		p.transport.CloseIdleConnections()
	}
	p.leader, p.tlsIdentity = leader, tlsIdentity
	p.transport = nil
	if leader != noLeader {
		p.transport = &http.Transport{DisableCompression: true, ResponseHeaderTimeout: responseTimeout, IdleConnTimeout: idleTimeout, MaxIdleConnsPerHost: 8}
		p.transport.DialTLSContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return p.relay.connect(ctx, p.mode, leader)
		}
	}
	return p.transport
}

// dial tries the members in turn, and returns the first connection that succeeds. It begins with r.preferred, so
// that requests stay with one NameNode: only that NameNode has the access tokens for the dashboard's downloads.
func (r *Relay) dial(ctx context.Context, mode proxyMode) (net.Conn, error) {
	members := r.config.Members()
	if i := slices.Index(members, *r.preferred.Load()); i > 0 {
		members = slices.Concat(members[i:], members[:i])
	}
	failures := errors.New("no NameNode responds")
	for _, member := range members {
		conn, err := r.connect(ctx, mode, member)
		if err == nil {
			r.preferred.Store(&member)
			return conn, nil
		}
		failures = errors.Join(failures, err)
	}
	return nil, failures
}

// connect opens a TLS connection to one NameNode. It presents a certificate only for mode.asOperator.
func (r *Relay) connect(ctx context.Context, mode proxyMode, baseURL string) (net.Conn, error) {
	tlsIdentity := r.config.TLSIdentity()
	if !mode.asOperator {
		tlsIdentity = &credential.TLSIdentity{Believed: tlsIdentity.Believed}
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	// An http.Transport lets a dial outlive its request, so cancel the dial when the relay closes.
	stop := context.AfterFunc(r.ctx, cancel)
	defer stop()
	_, address, _ := strings.Cut(baseURL, "://")
	conn, err := network.Dial(ctx, r.config.Network, new(net.Dialer), address)
	if err != nil {
		return nil, err
	}
	secured, err := tlsIdentity.Connect(ctx, conn, credential.Identity{Role: dfs.RoleNameNode})
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	remote, _ := credential.Claimed(secured.ConnectionState().PeerCertificates)
	if remote == identity { // it is a relay too, and the two would pass a request back and forth
		return nil, errors.Join(errors.New(baseURL+" has no NameNode either"), conn.Close())
	}
	return secured, nil
}
