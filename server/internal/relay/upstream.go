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

// way selects how a reverse proxy forwards requests.
type way struct {
	dashboard bool // requests stay with one NameNode; otherwise they prefer the leader
	operator  bool // the connection uses the operator's certificate, which proves the cluster secret
}

// newUpstream returns a reverse proxy to the NameNodes.
func (r *Relay) newUpstream(w way) *httputil.ReverseProxy {
	// With a connection for each request, none is sent to a NameNode that hangs.
	anyMember := &http.Transport{DisableKeepAlives: true, DisableCompression: true}
	anyMember.DialTLSContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return r.dial(ctx, w) }
	var transport http.RoundTripper = anyMember
	if !w.dashboard {
		anyMember.ResponseHeaderTimeout = responseTimeout
		line := &leaderLine{relay: r, way: w, fallback: anyMember}
		r.lines = append(r.lines, line)
		transport = line
	}
	return &httputil.ReverseProxy{
		Rewrite: func(request *httputil.ProxyRequest) {
			request.Out.URL.Scheme = "https"
			request.Out.URL.Host = "namenode" // dial chooses one
			if w.dashboard || !w.operator {   // without these headers, a NameNode on this machine would take it for a local request
				edge.DescribeForwarding(request.Out.Header, request.In)
			}
			if request.In.URL.Path == protocol.Metrics.Pattern {
				askForText(request.Out.Header)
			}
		},
		Transport: transport, ModifyResponse: r.modifyResponse, ErrorHandler: r.fail, ErrorLog: r.server.ErrorLog,
	}
}

func (r *Relay) modifyResponse(response *http.Response) error {
	if leader := r.config.Leader(); leader != "" && response.StatusCode == http.StatusServiceUnavailable {
		r.responded.Store(&leader) // try the leader next: this NameNode may be loading, which takes minutes
	}
	if response.StatusCode != http.StatusOK {
		return nil
	}
	// The NameNode has accepted the request, so its connection is not closed to admit another.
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

// leaderLine keeps connections to the leader, so that a client that polls costs it no handshakes.
// It carries only requests that can be repeated.
type leaderLine struct {
	relay    *Relay
	way      way
	fallback http.RoundTripper // to any NameNode

	mu          sync.Mutex // guards what follows
	leader      string
	tlsIdentity *credential.TLSIdentity
	kept        *http.Transport // to that leader, as that TLS identity; may be nil
}

// RoundTrip implements http.RoundTripper.
func (l *leaderLine) RoundTrip(request *http.Request) (*http.Response, error) {
	if kept := l.to(l.relay.config.Leader()); kept != nil {
		response, err := kept.RoundTrip(request)
		if err == nil || request.Context().Err() != nil {
			return response, err
		}
	}
	return l.fallback.RoundTrip(request)
}

// to returns the connections to a leader, and closes those to an earlier one. For "" it returns nil.
func (l *leaderLine) to(leader string) *http.Transport {
	tlsIdentity := l.relay.config.TLSIdentity()
	l.mu.Lock()
	defer l.mu.Unlock()
	if leader == l.leader && tlsIdentity == l.tlsIdentity {
		return l.kept
	}
	if l.kept != nil {
		l.kept.CloseIdleConnections()
	}
	l.leader, l.tlsIdentity, l.kept = leader, tlsIdentity, nil
	if leader != "" {
		l.kept = &http.Transport{DisableCompression: true, ResponseHeaderTimeout: responseTimeout, IdleConnTimeout: idleTimeout, MaxIdleConnsPerHost: 8}
		l.kept.DialTLSContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return l.relay.connect(ctx, l.way, leader) }
	}
	return l.kept
}

// dial connects to the first NameNode that proves to be one. It begins with the one that did so
// last, which has the download access tokens of the dashboard.
func (r *Relay) dial(ctx context.Context, w way) (net.Conn, error) {
	members := r.config.Members()
	if i := slices.Index(members, *r.responded.Load()); i > 0 {
		members = slices.Concat(members[i:], members[:i])
	}
	failures := errors.New("no NameNode responds")
	for _, member := range members {
		conn, err := r.connect(ctx, w, member)
		if err == nil {
			r.responded.Store(&member)
			return conn, nil
		}
		failures = errors.Join(failures, err)
	}
	return nil, failures
}

// connect opens a TLS connection to one NameNode. It presents a certificate only for w.operator.
func (r *Relay) connect(ctx context.Context, w way, baseURL string) (net.Conn, error) {
	tlsIdentity := r.config.TLSIdentity()
	if !w.operator {
		tlsIdentity = &credential.TLSIdentity{Believed: tlsIdentity.Believed}
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)() // the transport lets a dial outlive its request
	_, address, _ := strings.Cut(baseURL, "://")
	conn, err := network.Dial(ctx, r.config.Network, new(net.Dialer), address)
	if err != nil {
		return nil, err
	}
	secured, err := tlsIdentity.Connect(ctx, conn, credential.Identity{Role: dfs.RoleNameNode})
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	if who, _ := credential.Claimed(secured.ConnectionState().PeerCertificates); who == identity { // two relays would pass a request back and forth
		return nil, errors.Join(errors.New(baseURL+" has no NameNode either"), conn.Close())
	}
	return secured, nil
}
